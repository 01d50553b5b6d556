from __future__ import annotations

import pytest

from starling.cluster.core.effects import Effect
from starling.cluster.core.membership.probe import SAMPLE
from starling.cluster.core.nodes_format import saved_text
from starling.protocol.gossip import messages as bus
from tests.cluster.core.recorded import formed, loaded
from tests.cluster.core.single_core import ack_of, add_member, deliver, make_core, node_id, run, sent, tick

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("primaries", "node_timeout_ms"), [(8, 1000), (8, 15_000), (2, 1000)])
def test_every_member_is_probed_each_period_within_the_idle_traffic_budget(
    primaries: int, node_timeout_ms: int
) -> None:
    cluster = formed(primaries, 1, node_timeout_ms=node_timeout_ms, run_ms=2000)
    nodes, begin, before = 2 * primaries, cluster.now_ms, len(cluster.sent)
    cluster.run(8000)
    last = dict.fromkeys(cluster.nodes, begin)
    pairs = set()
    for at, source, target, message in cluster.sent[before:]:
        if isinstance(message, bus.Probe):
            assert at - last[target] <= min(1000, node_timeout_ms // 2)
            last[target] = at
            pairs.add((source, target))
    probes = sum(isinstance(message, bus.Probe) for _, _, _, message in cluster.sent[before:])
    assert probes / nodes / 8 <= min(nodes - 1, 3) * 2.2
    assert len(pairs) >= 0.7 * nodes * (nodes - 1)


@pytest.mark.parametrize(("primaries", "name"), [(100, "n1"), (100, "n200"), (20, "n40")])
def test_an_isolated_node_detects_its_minority_in_a_cluster_of_any_size(primaries: int, name: str) -> None:
    cluster = loaded(primaries, 1, run_ms=1500)
    core = cluster.core(name)
    assert core.is_ok
    cluster.split({name}, set(cluster.nodes) - {name})
    assert cluster.until(lambda: not core.is_ok, 2000) >= 1000


@pytest.mark.parametrize(("silent", "probes_all"), [(0, False), (8, False), (16, True), (32, True)])
def test_all_primaries_are_probed_only_if_many_in_the_sample_are_silent(
    silent: int, probes_all: bool
) -> None:
    core = make_core()
    for number in range(1, 101):
        add_member(core, number, slots=range(10 * number, 10 * number + 10), epoch=number)
    effects: list[Effect] = []
    while len(sent(effects, bus.Probe)) < SAMPLE:
        core.tick(core.deadline_ms() or 0)
        effects = core.take_effects()
    for send in sent(effects, bus.Probe)[-SAMPLE:][silent:]:
        deliver(core, send.to.port - 17100, ack_of(core, send))
    end_ms, probed = core.now_ms + 300, set[int]()
    while (deadline_ms := core.deadline_ms() or 0) <= end_ms:
        core.tick(deadline_ms)
        probed |= {send.to.port for send in sent(core.take_effects(), bus.Probe)}
    assert (len(probed) > 60) is probes_all


def test_a_node_in_a_large_cluster_sends_fanout_probes_per_period() -> None:
    core = make_core(members=100)
    assert 60 <= len(sent(run(core, 10_000, silent=0), bus.Probe)) <= 66


def test_one_broken_path_causes_no_suspicion() -> None:
    cluster = formed(4, run_ms=1000)
    cluster.cut("n1", "n2")
    cluster.cut("n2", "n1")
    cluster.run(10_000)
    assert not any(
        peer.suspected or peer.failed for node in cluster.running() for peer in node.core.members.others
    )


def test_an_indirect_ack_is_sent_only_after_the_target_has_acked() -> None:
    core = make_core(members=2)
    effects = deliver(core, 1, bus.ProbeRequest(node_id(1), 0, node_id(2)))
    (probe,) = sent(effects, bus.Probe)
    assert probe.to.port == 17102
    assert not sent(effects, bus.IndirectAck)
    answer = bus.Ack(node_id(2), 0, probe.message.number, 0, 0, 0, False)
    (indirect_ack,) = sent(deliver(core, 2, answer), bus.IndirectAck)
    assert indirect_ack.to.port == 17101
    assert not sent(deliver(core, 2, answer), bus.IndirectAck)


def test_pending_indirect_probe_requests_are_bounded() -> None:
    core = make_core(members=1)
    for number in range(2, 30):
        add_member(core, number)
    for _ in range(200):
        for number in range(2, 30):
            deliver(core, 1, bus.ProbeRequest(node_id(1), 0, node_id(number)))
            deliver(core, 1, bus.ProbeRequest(node_id(1), 0, node_id(9999)))
    assert len(core._components.prober._indirect_requests) <= 28


def test_an_ack_updates_the_offset_and_the_pong_time() -> None:
    core = make_core(members=1)
    peer = core.peers[node_id(1)]
    peer.ping_sent_ms = core.now_ms
    deliver(core, 1, bus.Ack(node_id(1), 0, 1, 0, 4711, 0, False))
    assert (peer.replication_offset, peer.pong_received_ms, peer.ping_sent_ms) == (4711, core.now_ms, 0)


def test_unanswered_probes_lead_to_indirect_probes_and_a_gossiped_suspicion() -> None:
    core = make_core(members=4)
    core._components.prober.probe(core.members.others[0], indirect=True)
    effects = run(core, 899)
    assert len(sent(effects, bus.ProbeRequest)) >= 3
    facts = [send.message.rumors[0].fact for send in sent(effects, bus.Rumors)]
    assert sum(isinstance(fact, bus.SuspectFact) for fact in facts) >= 3
    assert not core.members.others[0].suspected


def test_an_indirect_probe_does_not_trigger_further_indirect_probes() -> None:
    core = make_core(members=4)
    core._components.prober._next_ms = core.now_ms + 100_000
    deliver(core, 1, bus.ProbeRequest(node_id(1), 0, node_id(2)))
    for _ in range(90):
        assert not sent(tick(core, 10), bus.ProbeRequest)


def test_a_restarted_node_sends_its_address_to_a_suspect_it_never_heard_from() -> None:
    saved = make_core(members=2)
    core = make_core(saved=saved_text(saved.state))
    notified: set[int] = set()
    until_ms = core.now_ms + 2500
    while (deadline_ms := core.deadline_ms() or 0) < until_ms:
        core.tick(deadline_ms)
        effects = core.take_effects()
        for send in sent(effects, bus.Probe):
            if send.to.port == 17102:
                deliver(core, 2, ack_of(core, send))
        for send in sent(effects, bus.Rumors):
            if bus.Rumor(core.me.member_fact()) in send.message.rumors:
                notified.add(send.to.port)
                assert core.peers[node_id(1)].suspected
    assert notified == {17101}
