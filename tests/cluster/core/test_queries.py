from __future__ import annotations

from starling.cluster.core.admin_commands import AddSlots
from tests.cluster.core.single_core import add_member, make_core, node_id


def test_slots_are_counted_by_their_owners_state() -> None:
    core = make_core()
    core.execute(core.now_ms, AddSlots(tuple(range(10))))
    add_member(core, 1, slots=range(100, 120), epoch=1)
    add_member(core, 2, slots=range(200, 230), epoch=2)
    add_member(core, 3, of=2)
    core.peers[node_id(1)].suspected = True
    core.peers[node_id(2)].failed = True
    assert (core.slots_assigned(), core.slots_ok(), core.slots_pfail(), core.slots_fail()) == (60, 10, 20, 30)
    assert core.size() == 3
    for number in (1, 2):
        core.failure_flags_changed(core.peers[node_id(number)])
    assert (core.members_pfail(), core.members_fail()) == (1, 1)
    assert core.slot_ranges(node_id(1)) == [(100, 119)]
    assert core.slot_ranges(node_id(9)) == []
    assert [peer.node_id for peer in core.replicas_of(node_id(2))] == [node_id(3)]
