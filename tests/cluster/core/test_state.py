from __future__ import annotations

from starling.cluster.core.effects import Address, Persist
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.outbox import SAVE_DELAY_MS
from starling.protocol.gossip.messages import COUNTER_MAX, EPOCH_STEP_MAX, VERSION_MAX, ViewRequest
from tests.cluster.core.single_core import add_member, make_core, node_id, tick


def test_member_order_and_view_hash_do_not_depend_on_arrival_order() -> None:
    one, other = make_core(), make_core()
    for number in (3, 1, 2):
        add_member(one, number)
    for number in (2, 3, 1):
        add_member(other, number)
    assert [peer.node_id for peer in one.members.others] == [node_id(1), node_id(2), node_id(3)]
    assert one.members.view_hash == other.members.view_hash
    one.members.remove(one.peers[node_id(2)])
    assert one.members.view_hash != other.members.view_hash
    other.members.remove(other.peers[node_id(2)])
    assert one.members.view_hash == other.members.view_hash


def test_a_handshake_is_not_a_member_and_not_in_the_view_hash() -> None:
    core = make_core()
    before = core.members.view_hash
    core.members.add(Peer(node_id(1), "10.0.0.9", 1, 2, handshake=True))
    assert not core.members.others
    assert core.members.get(node_id(1)) is None
    assert core.members.view_hash == before


def test_non_critical_changes_share_a_delayed_write() -> None:
    core = make_core()
    tick(core, 100)
    for epoch in (5, 6, 7):
        core.epochs.see(epoch)
    core._settle()
    assert not [effect for effect in core.take_effects() if isinstance(effect, Persist)]
    (saved,) = [effect for effect in tick(core, SAVE_DELAY_MS) if isinstance(effect, Persist)]
    assert "currentEpoch 7 " in saved.text


def test_an_implausibly_large_epoch_is_adopted_only_in_small_steps() -> None:
    core = make_core()
    for _ in range(3):
        core.epochs.see(VERSION_MAX - 1)
    assert core.current_epoch == COUNTER_MAX + 2 * EPOCH_STEP_MAX


def test_nothing_is_sent_to_an_empty_address() -> None:
    core = make_core()
    core.take_effects()
    core.outbox.send(Address("", 17001), ViewRequest(core.me.node_id, 0, (0,), False))
    assert core.take_effects() == []
