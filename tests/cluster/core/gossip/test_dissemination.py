from __future__ import annotations

import math
from collections import Counter

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from starling.cluster.core.admin_commands import BumpEpoch, Forget
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address, Send
from starling.cluster.core.gossip.delegation import Arc, Names
from starling.cluster.core.gossip.dissemination import (
    ALL,
    BITMAP_MEMBERS,
    PERIOD_MS,
    PERIODS_MIN,
    SENDS_MAX,
    Spreading,
)
from starling.protocol.gossip.codec import DATAGRAM_BYTES_MAX, encode
from starling.protocol.gossip.messages import (
    ClaimFact,
    FactKey,
    FailFact,
    IndirectAck,
    MemberFact,
    Message,
    Rumor,
    RumorAck,
    RumorAcks,
    Rumors,
    fact_key,
)
from starling.tools.sim.cores.nodes import SimNode
from tests.cluster.core.recorded import RecordedCluster, formed, loaded
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    make_core,
    node_id,
    pass_time,
    rumor,
    sent,
    tick,
    with_id,
)

pytestmark = pytest.mark.slow


class RumorTracker:
    """Watches gossip traffic and records each update that a node sends to a member known to have it already.

    A node knows that a member has an update if the member sent or acked it, or if the member was marked as
    notified in an ack or in the first copy that the node received. Like the nodes, the tracker forgets an
    update when it expires.
    """

    def __init__(self, cluster: RecordedCluster) -> None:
        self.sends = 0
        self.violations: list[str] = []
        self._cluster = cluster
        self._known: dict[tuple[str, FactKey, int], set[str]] = {}
        self._times: dict[tuple[str, FactKey, int], Counter[str]] = {}
        self._begun_ms: dict[tuple[str, FactKey, int], int] = {}
        self._in_flight: dict[tuple[str, str, int], tuple[Rumor, ...]] = {}
        cluster.on_send = self._check
        for node in cluster.running():
            self._watch(node)

    def _watch(self, node: SimNode) -> None:
        receive = node.core.receive

        def received(now_ms: int, source: Address, message: Message) -> None:
            self._on_receive(node, message)
            receive(now_ms, source, message)

        node.core.receive = received  # type: ignore[method-assign]

    def _on_receive(self, node: SimNode, message: Message) -> None:
        if isinstance(message, Rumors):
            for each in message.rumors:
                is_first = not self._of(node, each) and not self._times.get(_key(node, each))
                self._learn(node, each, message.sender, each.notified if is_first else 0)
        elif isinstance(message, RumorAcks):
            in_flight = self._in_flight.get((node.name, message.sender, message.number), ())
            for each, ack in zip(in_flight, message.acks, strict=False):
                if ack.has_fact:
                    self._learn(node, each, message.sender, ack.notified)

    def _learn(self, node: SimNode, rumor: Rumor, member_id: str, notified: int) -> None:
        member_ids = node.core.members.ids
        has = {node_id for index, node_id in enumerate(member_ids) if notified >> index & 1}
        self._of(node, rumor).update(has, (member_id,))

    def _of(self, node: SimNode, rumor: Rumor) -> set[str]:
        key = _key(node, rumor)
        periods = max(PERIODS_MIN, 2 * math.ceil(math.log2(len(node.core.members.ids))))
        if self._cluster.now_ms - self._begun_ms.setdefault(key, self._cluster.now_ms) >= periods * PERIOD_MS:
            self._begun_ms[key] = self._cluster.now_ms
            self._known.pop(key, None)
            self._times.pop(key, None)
        return self._known.setdefault(key, set())

    def _check(self, node: SimNode, send: Send) -> None:
        if not isinstance(message := send.message, Rumors):
            return
        forwarder = self._cluster.by_address[send.to]
        self._in_flight[node.name, forwarder.core.me.node_id, message.number] = message.rumors
        self.sends += len(message.rumors)
        for each in message.rumors:
            if forwarder.core.me.node_id in self._of(node, each):
                self.violations.append(f"{node.name} sends {forwarder.name} {each.fact}")
            times = self._times.setdefault(_key(node, each), Counter())
            times[forwarder.name] += 1
            if times[forwarder.name] > SENDS_MAX:
                self.violations.append(
                    f"{node.name} sends {forwarder.name} {times[forwarder.name]} times {each.fact}"
                )


def _key(node: SimNode, rumor: Rumor) -> tuple[str, FactKey, int]:
    return node.name, fact_key(rumor.fact), rumor.fact.version


def is_idle(core: Core) -> bool:
    """Returns whether a node has no gossip left to send and no ack to wait for."""
    return not core._components.gossip._open and not core._components.gossip._batches


@settings(max_examples=8, phases=[Phase.generate])  # Shrinking would take many minutes.
@given(
    seed=st.integers(0, 1000),
    size=st.sampled_from([4, 7, 16, 33, BITMAP_MEMBERS]),
    dead=st.integers(0, 6),
    loss=st.sampled_from([0.0, 0.05, 0.3]),
)
def test_no_rumor_is_sent_to_a_member_known_to_have_it_and_every_rumor_ends(
    seed: int, size: int, dead: int, loss: float
) -> None:
    cluster = loaded(size, seed=seed)
    for number in range(3, 3 + min(dead, size - 3)):
        cluster.kill(f"n{number}")
    tracker = RumorTracker(cluster)
    cluster.network.conditions.loss = loss
    for name in ("n1", "n2", "n1"):
        cluster.run_admin(name, BumpEpoch())
        cluster.run(3)
    # Heavy loss keeps causing new DOUBT rumors, so the nodes may never be idle all at once.
    for node in cluster.running():
        cluster.until(lambda core=node.core: is_idle(core), 5000)
    assert tracker.sends >= len(cluster.running()) - 1
    assert tracker.violations == []


def test_the_tracker_detects_redundant_sends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Spreading, "open_names", lambda _, duty: duty)
    cluster = loaded(8)
    tracker = RumorTracker(cluster)
    cluster.run_admin("n1", BumpEpoch())
    cluster.run(20)
    assert tracker.violations


@pytest.mark.parametrize("size", [8, 32, BITMAP_MEMBERS, BITMAP_MEMBERS + 1, 200])
def test_a_rumor_costs_about_one_message_per_node(size: int) -> None:
    cluster = loaded(size, seed=3, run_ms=1000)
    cluster.sent.clear()
    cluster.run_admin("n1", BumpEpoch())
    took_ms = cluster.until(lambda: len(cluster.views) == 1, 1000)
    cluster.until_all(is_idle, 500)
    rumors = cluster.messages(Rumors)
    assert size - 1 <= len(rumors) <= 1.1 * size
    assert took_ms < 20


@pytest.mark.parametrize("size", [5, 12, 40, BITMAP_MEMBERS, BITMAP_MEMBERS + 1])
def test_nodes_that_start_the_same_rumor_do_not_rely_on_each_other_in_a_cycle(size: int) -> None:
    for seed in range(12):
        cluster = loaded(size, seed=seed)
        dead = cluster.nodes[f"n{size}"]
        cluster.kill(dead.name)
        fact = FailFact(dead.core.me.node_id, 1, size, 1, (1 << size) - 1)
        originators = cluster.rng.sample(cluster.running(), min(size - 1, 2 + seed % 6))
        by_rumor = Rumors(fact.node_id, 0, 0, (Rumor(fact),))
        for node in originators:
            cluster.receive(node.name, dead.address, by_rumor)
        # This is too short for a retry or anti-entropy to help.
        cluster.run(20)
        assert all(fact.node_id in node.core.members.failing for node in cluster.running())


def test_dead_forwarders_are_bypassed() -> None:
    cluster = loaded(80, seed=4, run_ms=1000)
    for number in range(2, 80, 8):
        cluster.kill(f"n{number}")
    cluster.run_admin("n1", BumpEpoch())
    assert cluster.until(lambda: len(cluster.views) == 1, 500) < 300


def test_the_duty_of_a_forgotten_forwarder_is_reassigned() -> None:
    cluster = loaded(80, seed=4, run_ms=1000)
    cluster.run_admin("n1", BumpEpoch())
    forwarder = next(name for _, source, name, message in cluster.sent[::-1] if isinstance(message, Rumors))
    cluster.kill(forwarder)
    cluster.run_admin("n1", Forget(cluster.id(forwarder)))
    me, epoch = cluster.id("n1"), cluster.core("n1").me.config_epoch
    took_ms = cluster.until_all(lambda core: core.peers[me].config_epoch == epoch, 2000)
    assert took_ms < 120


def test_an_idle_cluster_spreads_nothing() -> None:
    cluster = formed(3, 1, seed=3, run_ms=5000)
    cluster.sent.clear()
    cluster.run(5000)
    assert not cluster.messages(Rumors)


def test_a_newer_version_replaces_the_older_in_flight() -> None:
    core = make_core(members=2)
    gossip = core._components.gossip
    for version in (5, 7, 6):
        gossip.spread(MemberFact(node_id(1), version, "10.0.0.1", 1, 2))
    assert [spreading.fact.version for spreading in gossip._spreading.values()] == [7]
    gossip.flush()
    core.take_effects()
    gossip.spread(MemberFact(node_id(1), 9, "10.0.0.1", 1, 2))
    versions = set()
    for _ in range(100):
        core.state.env.now_ms += 10
        gossip.flush()
        for send in sent(core.take_effects(), Rumors):
            versions |= {each.fact.version for each in send.message.rumors}
    assert versions == {9}


def spreading_own_fact(**options: int) -> Core:
    core = make_core(**options)
    core._components.gossip.spread(core.me.member_fact())
    return core


def test_an_unacked_rumor_is_resent_and_then_given_up() -> None:
    core = spreading_own_fact(members=1)
    sends = 0
    for _ in range(100):
        core.state.env.now_ms += 10
        core._components.gossip.tick()
        core._components.gossip.flush()
        sends += len(sent(core.take_effects(), Rumors))
    assert sends == SENDS_MAX
    assert is_idle(core)


def test_a_stalled_node_reads_waiting_acks_before_it_resends() -> None:
    core = spreading_own_fact(members=1)
    core._components.gossip.flush()
    (first,) = sent(core.take_effects(), Rumors)
    core.state.env.now_ms += PERIOD_MS
    assert not sent(deliver(core, 1, IndirectAck(node_id(1), 0, node_id(2))), Rumors)
    deliver(core, 1, RumorAcks(node_id(1), 0, first.message.number, 0, (RumorAck(True, ALL),)))
    assert not sent(tick(core), Rumors)


def test_a_stalled_node_resends_less_often() -> None:
    def sends(late_ms: int) -> int:
        core = make_core(node_timeout_ms=5000, members=1)
        core.tick(core.deadline_ms() + late_ms)
        core.take_effects()
        core._components.gossip.spread(core.me.member_fact())
        return len(sent(pass_time(core, 200), Rumors))

    assert sends(0) > sends(600) >= 1


def test_an_acknowledged_rumor_is_not_sent_again() -> None:
    core = make_core(members=1)
    before = core.stats.rumors
    core._components.gossip.spread(core.me.member_fact())
    core._components.gossip.flush()
    (send,) = sent(core.take_effects(), Rumors)
    assert (core.open_rumors, core.stats.rumors) == (1, before + 1)
    deliver(core, 1, RumorAcks(node_id(1), 0, send.message.number, 0, (RumorAck(True, ALL),)))
    assert core.open_rumors == 0
    assert is_idle(core)
    assert core._components.gossip.deadline_ms() is None


def test_acks_that_match_no_sent_batch_are_ignored() -> None:
    core = spreading_own_fact(members=2)
    core._components.gossip.flush()
    rumors = [send.message for send in sent(core.take_effects(), Rumors)]
    numbers = [message.number for message in rumors]  # type: ignore[attr-defined]
    deliver(core, 1, RumorAcks(node_id(1), 0, 99, 0, (RumorAck(True, ALL),)))
    deliver(core, 1, RumorAcks(node_id(1), 0, numbers[0], 0, ()))
    deliver(core, 1, RumorAcks(node_id(1), 0, numbers[1], 0, (RumorAck(True, ALL),)))
    assert not is_idle(core)


def test_the_sender_covers_a_duty_that_the_forwarder_declines() -> None:
    core = spreading_own_fact(gossip_fanout=1, members=3)
    core._components.gossip.flush()
    notified = []
    for _ in range(3):
        (send,) = sent(core.take_effects(), Rumors)
        number = send.to.port - 17100
        notified.append(number)
        ack = RumorAcks(node_id(number), 0, send.message.number, 4711, (RumorAck(True, 0),))
        core.receive(core.now_ms, send.to, ack)
    assert sorted(notified) == [1, 2, 3]
    assert is_idle(core)


def test_a_duplicate_rumor_is_acked_again_but_forwarded_once() -> None:
    core = make_core(members=2)
    fact = MemberFact(node_id(1), 9, "10.0.0.1", 7101, 17101)
    first = deliver(core, 1, rumor(1, fact))
    again = deliver(core, 1, rumor(1, fact))
    assert len(sent(first, RumorAcks)) == len(sent(again, RumorAcks)) == 1
    assert [send.to.port for send in sent(first, Rumors)] == [17102]
    assert not sent(again, Rumors)


def test_a_bitmap_over_a_different_member_list_is_not_used() -> None:
    core = make_core(members=2)
    fact = MemberFact(node_id(1), 9, "10.0.0.1", 7101, 17101)
    effects = deliver(core, 1, Rumors(node_id(1), 0, 5, (Rumor(fact, 4711, 1),)))
    (answer,) = sent(effects, RumorAcks)
    assert (answer.message.number, answer.message.acks) == (5, (RumorAck(True, 0),))
    assert not sent(effects, Rumors)


def test_a_ring_range_is_forwarded_only_once() -> None:
    core = make_core(members=4)
    mine = core.me.node_id
    around = sorted([mine, *(node_id(number) for number in range(1, 5))])
    until = around[(around.index(mine) + 2) % 5]
    fact = MemberFact(node_id(1), 9, "10.0.0.1", 7101, 17101)
    message = Rumors(node_id(1), 0, 5, (Rumor(fact, until=until),))
    assert len(sent(deliver(core, 1, message), Rumors)) == 2
    assert not sent(deliver(core, 1, message), Rumors)


def test_a_forwarder_that_acked_one_range_is_not_resent_another() -> None:
    core = make_core(gossip_fanout=1, members=4)
    mine = core.me.node_id
    around = sorted([mine, *(node_id(number) for number in range(1, 5))])
    forwarder, second, third, fourth = [*around[around.index(mine) + 1 :], *around[: around.index(mine)]]
    fact = MemberFact(third, 9, "10.0.0.1", 7101, 17101)
    sends = []
    for source, until in ((third, second), (fourth, fourth)):
        message = Rumors(source, 0, 5, (Rumor(fact, until=until),))
        sends += sent(deliver(core, int(source, 16), message), Rumors)
    assert [send.to for send in sends] == [sends[0].to] * 2
    first = sends[0].message
    deliver(core, int(forwarder, 16), RumorAcks(forwarder, 0, first.number, 0, (RumorAck(True, ALL),)))
    core.state.env.now_ms += PERIOD_MS * PERIODS_MIN // 2
    core._components.gossip.tick()
    core._components.gossip.flush()
    assert [send.to.port for send in sent(core.take_effects(), Rumors)] == [17100 + int(second, 16)]


def test_an_old_version_is_acknowledged_and_harmless() -> None:
    core = make_core(members=2)
    core.peers[node_id(1)].incarnation = 9
    effects = deliver(core, 1, rumor(1, MemberFact(node_id(1), 3, "10.6.6.6", 1, 2)))
    assert sent(effects, RumorAcks)
    assert not sent(effects, Rumors)
    assert core.peers[node_id(1)].host == "10.0.0.1"


def test_a_fact_about_an_unknown_node_is_rejected_until_its_member_fact_arrives() -> None:
    core = make_core(members=1)
    claim = ClaimFact(node_id(77), 3, 1, "", 1)
    (answer,) = sent(deliver(core, 1, rumor(1, claim)), RumorAcks)
    assert answer.message.acks == (RumorAck(False, 0),)  # type: ignore[attr-defined]
    member = MemberFact(node_id(77), 1, "10.0.0.1", 7177, 17177)
    (answer,) = sent(deliver(core, 1, rumor(1, claim, member)), RumorAcks)
    assert [ack.has_fact for ack in answer.message.acks] == [True, True]  # type: ignore[attr-defined]


def test_a_rejected_rumor_is_resent() -> None:
    core = spreading_own_fact(members=1)
    sends = 0
    for _ in range(100):
        core.state.env.now_ms += 10
        for send in sent(tick(core), Rumors):
            sends += 1
            deliver(core, 1, RumorAcks(node_id(1), 0, send.message.number, 0, (RumorAck(False, 0),)))
    assert sends == SENDS_MAX


@pytest.mark.parametrize("count", [5, 80])
def test_several_rumors_share_datagrams_that_are_not_too_long(count: int) -> None:
    core = make_core(members=1)
    for number in range(count):
        core._components.gossip.spread(MemberFact(node_id(100 + number), 1, "10.0.0.1", 1, 2))
    core._components.gossip.flush()
    messages = [send.message for send in sent(core.take_effects(), Rumors)]
    assert all(len(encode(message)) <= DATAGRAM_BYTES_MAX for message in messages)
    assert len(messages) < count / 4 + 1


def test_a_rumor_expires_even_if_members_remain() -> None:
    core = spreading_own_fact(gossip_fanout=1, members=100)
    for _ in range(2000):
        core.state.env.now_ms += 1
        core._components.gossip.tick()
        core._components.gossip.flush()
        core.take_effects()
    assert is_idle(core)


def test_expired_rumors_are_dropped() -> None:
    core = make_core(members=1)
    for _ in range(100):
        core.execute(core.now_ms + 1000, BumpEpoch())
        core._components.announcer.member()
        core._components.gossip.spread(MemberFact(node_id(1), core.now_ms, "10.0.0.1", 1, 2))
    assert len(core._components.gossip._spreading) <= 4


@pytest.mark.parametrize("number", [0, 5, 10])
def test_the_ack_of_a_duplicate_covers_only_members_between_receiver_and_sender(number: int) -> None:
    core = with_id(make_core(), node_id(number))
    for other in range(1, 10):
        if other != number:
            add_member(core, other)
    at = core.members.ids.index(core.me.node_id)
    around = [int(node_id, 16) for node_id in core.members.ids[at:] + core.members.ids[:at]]
    fact = FailFact(node_id(around[4]), 1, 9, 1, (1 << 9) - 1)
    deliver(core, around[-1], rumor(around[-1], fact))
    for index in range(1, len(around) - 1):
        sender = around[index]
        again = Rumors(node_id(sender), 0, 5, (Rumor(fact, core._components.gossip._members_hash(), 1),))
        (answer,) = sent(deliver(core, sender, again), RumorAcks)
        (ack,) = answer.message.acks
        notified = {int(one, 16) for bit, one in enumerate(core.members.ids) if ack.notified >> bit & 1}
        assert notified == set(around[:index])


def spreading_to_all_but(*has: str) -> Spreading:
    return Spreading(MemberFact("a" * 40, 1, "10.0.0.1", 1, 2), 1000, set(has))


def test_only_new_members_of_a_duty_are_accepted() -> None:
    one = spreading_to_all_but("a")
    assert one.accept_duty(Names(("a", "b", "c"))) == Names(("b", "c"))
    assert one.accept_duty(Names(("c", "b", "a"))) is None
    assert one.accept_duty(Names(("c", "d"))) == Names(("d",))
    assert one.names == {"b", "c", "d"}


def test_a_range_inside_an_accepted_range_is_not_accepted_again() -> None:
    one = spreading_to_all_but()
    assert one.accept_duty(Arc("b", "f")) == Arc("b", "f")
    assert one.accept_duty(Arc("c", "e")) is None
    assert one.accept_duty(Arc("c", "g")) == Arc("c", "g")


def test_members_that_have_the_fact_are_left_out() -> None:
    one = spreading_to_all_but("b")
    assert one.open_names(Names(("a", "b", "c"))) == Names(("a", "c"))
