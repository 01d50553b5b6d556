from __future__ import annotations

from tests.cluster.core.single_core import add_member, make_core, node_id


def test_slots_are_counted_by_their_owners_state() -> None:
    core = make_core(slots=range(10))
    add_member(core, 1, slots=range(100, 120), epoch=1)
    add_member(core, 2, slots=range(200, 230), epoch=2)
    add_member(core, 3, of=2)
    core.peers[node_id(1)].suspected = True
    core.peers[node_id(2)].failed = True
    assert (
        core.queries.slots_assigned(),
        core.queries.slots_ok(),
        core.queries.slots_pfail(),
        core.queries.slots_fail(),
    ) == (60, 10, 20, 30)
    assert core.queries.size() == 3
    for number in (1, 2):
        core.members.failure_flags_changed(core.peers[node_id(number)])
    assert (core.queries.members_pfail(), core.queries.members_fail()) == (1, 1)
    assert core.queries.slot_ranges(node_id(1)) == [(100, 119)]
    assert core.queries.slot_ranges(node_id(9)) == []
    assert [peer.node_id for peer in core.members.replicas_of(node_id(2))] == [node_id(3)]
