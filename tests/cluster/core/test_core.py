from __future__ import annotations

import copy
import random

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from starling.cluster.core.admin_commands import AddSlots, BumpEpoch, SaveConfig, SetSlotMigrating
from starling.cluster.core.core import Core, Settings
from starling.cluster.core.effects import Address, Persist, RoleChanged, Send
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.member_list import SharedView
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.codec import encode
from starling.protocol.gossip.identity import IdCheck, IdStatus
from tests.cluster.core.recorded import formed
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    execute,
    fail,
    make_core,
    node_id,
    save_config,
    saves_before_sending,
    sent,
)
from tests.protocol.gossip.strategies import messages

pytestmark = pytest.mark.slow

NON_MEMBER = Address("10.9.9.9", 17999)


@settings(max_examples=200)
@given(messages)
def test_a_non_member_changes_nothing_unless_it_sends_meet(message: bus.Message) -> None:
    core = make_core()
    add_member(core, 1, slots=range(100), epoch=3)
    assume(message.sender not in core.peers)

    def view() -> tuple[object, ...]:
        return core.members.view_hash, core.queries.nodes_text(), core.current_epoch, core.epochs.last_vote

    before = view()
    core.receive(core.now_ms, NON_MEMBER, message)
    if not isinstance(message, bus.Meet):
        assert view() == before
        # A node that starts may ask whether its id is in use, from any address.
        allowed = IdStatus if isinstance(message, IdCheck) else ()
        sends = [effect for effect in core.take_effects() if isinstance(effect, Send)]
        assert all(isinstance(each.message, allowed) for each in sends)


@settings(max_examples=200, deadline=None)
@given(st.lists(messages, max_size=4), st.booleans())
def test_the_core_survives_arbitrary_messages_from_members(
    received: list[bus.Message], about_us: bool
) -> None:
    core = make_core(slots=range(50))
    add_member(core, 1, slots=range(100, 200), epoch=3)
    add_member(core, 2, of=1)
    for number, message in enumerate(received):
        fields = {name: getattr(message, name) for name in message.__dataclass_fields__ if name != "kind"}
        fields["sender"] = node_id(1 + number % 2)
        if about_us and isinstance(message, bus.Update):
            fields["claim"] = bus.ClaimFact(core.me.node_id, 1 << 40, 5, "", 0)
        deliver(core, 1, type(message)(**fields))
    for _ in range(20):
        core.tick(core.deadline_ms())
    assert core.me.node_id in core.peers
    assert core.serving.count(1) in (0, core.me.owned.bit_count())


def test_a_claim_is_saved_before_it_is_sent() -> None:
    core = make_core(members=1)
    effects = execute(core, AddSlots((1,)))
    assert saves_before_sending(effects)
    saved = next(effect for effect in effects if isinstance(effect, Persist))
    assert make_core(saved=saved.text).me.incarnation > core.me.incarnation


def test_inputs_whose_effects_are_taken_together_share_a_write() -> None:
    core = make_core(members=1)
    core.execute(core.now_ms, AddSlots((1,)))
    core.execute(core.now_ms, SetSlotMigrating((1,), node_id(1)))
    effects = execute(core, BumpEpoch())
    (saved,) = [effect for effect in effects if isinstance(effect, Persist)]
    assert saved.durable
    assert "currentEpoch 1 " in saved.text
    assert f"[1->-{node_id(1)}]" in saved.text
    assert saves_before_sending(effects)
    assert any(isinstance(effect, Persist) for effect in execute(core, SaveConfig()))


def test_a_run_is_determined_by_its_seed() -> None:
    def history(seed: int) -> list[str]:
        cluster = formed(3, 1, seed=seed, loss=0.05)
        cluster.kill("n1")
        cluster.run(4000)
        return [
            f"{at} {source} {target} {encode(message).hex()}" for at, source, target, message in cluster.sent
        ]

    assert history(5) == history(5)
    assert history(5) != history(6)


def test_messages_are_counted_by_kind() -> None:
    core = make_core(members=1)
    before = core.outbox.messages_sent.get("pong", 0)
    effects = deliver(core, 1, bus.Probe(node_id(1), 0, 1, 0, 0, 0))
    assert sent(effects, bus.Ack)
    assert core.outbox.messages_sent["pong"] == before + 1
    assert core.messages_received["ping"] == 1


def test_a_restarted_node_has_a_higher_incarnation() -> None:
    core = make_core(members=1)
    saved = save_config(core)
    again = make_core(saved=saved)
    assert again.me.node_id == core.me.node_id
    assert again.me.incarnation > core.me.incarnation
    assert node_id(1) in again.peers


def test_changed_settings_are_announced() -> None:
    core = make_core(members=1)
    core.settings.announce_hostname = "one.example.org"
    core.settings_changed(core.now_ms)
    sends = sent(core.take_effects(), bus.Rumors)
    facts = [rumor.fact for send in sends for rumor in send.message.rumors]
    assert any(isinstance(fact, bus.MemberFact) and fact.hostname == "one.example.org" for fact in facts)
    assert "one.example.org" in core.queries.node_line(core.me.node_id)


def test_only_changes_that_must_survive_a_power_loss_are_fsynced_at_once() -> None:
    core = make_core(members=1)
    execute(core, AddSlots((1,)))
    core.execute(core.now_ms, SetSlotMigrating((1,), node_id(1)))
    assert [effect.durable for effect in core.take_effects() if isinstance(effect, Persist)] == [False]
    assert [effect.durable for effect in execute(core, BumpEpoch()) if isinstance(effect, Persist)] == [True]


def test_a_node_can_start_in_the_middle_of_a_formed_cluster() -> None:
    primary = Peer(node_id(1), "10.0.0.1", 7001, 17001, incarnation=1, claim_version=1, reachable=True)
    primary.claims = primary.owned = (1 << 16384) - 1
    replica = Peer(node_id(2), "10.0.0.1", 7002, 17002, incarnation=1, claim_version=1, reachable=True)
    replica.is_replica, replica.primary_id = True, primary.node_id
    base = SharedView((primary, replica), current_epoch=3)
    cores = [
        Core.formed(Settings(), random.Random(number), 1_000_000, copy.copy(peer), base)
        for number, peer in enumerate((primary, replica))
    ]
    assert [core.is_ok for core in cores] == [True, True]
    assert [all(core.serving) for core in cores] == [True, False]
    assert cores[0].members.view_hash == cores[1].members.view_hash == base.view.whole
    assert [core.current_epoch for core in cores] == [3, 3]
    assert [peer.node_id for peer in cores[1].members.others] == [primary.node_id]
    assert RoleChanged(primary.node_id, primary.host, primary.port) in cores[1].take_effects()


def test_a_fail_flag_in_nodes_conf_is_dropped_at_startup() -> None:
    """Other nodes accept a FAIL only with the list of primaries that reported it, which nodes.conf does not
    store.
    """
    core = make_core()
    add_member(core, 1, slots=range(10), epoch=2)
    fail(core, 1)
    saved = save_config(core)
    assert "fail" in saved
    again = make_core(saved=saved)
    assert not again.peers[node_id(1)].failed
    assert not again.members.failing
