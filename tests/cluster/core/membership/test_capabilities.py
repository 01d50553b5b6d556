"""Tests how nodes learn which optional cluster bus features the others support."""

from __future__ import annotations

from collections import Counter

import pytest

from starling.cluster.core.membership.capabilities import BATCH, BATCH_PERIOD_MS
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES
from tests.cluster.core.recorded import formed, loaded
from tests.cluster.core.single_core import deliver, make_core, node_id, rumor, sent

pytestmark = pytest.mark.slow


def seen(cluster, name):
    """Returns the distinct values that the other nodes have recorded as the supported features of node
    `name`.
    """
    others = (node for node in cluster.running() if node.name != name)
    return {getattr(node.core.peers.get(cluster.id(name)), "capabilities", None) for node in others}


def all_known(cluster):
    return all(seen(cluster, name) == {ALL_CAPABILITIES} for name in cluster.nodes)


def queries(cluster):
    return [each for each in cluster.sent if isinstance(each[3], bus.Rumors) and not each[3].rumors]


@pytest.mark.parametrize(("loss", "limit_ms"), [(0, 20), (0.2, 2000)])
def test_capabilities_are_known_soon_after_a_meet_and_a_restart(loss, limit_ms):
    cluster = formed(3, 1, loss=loss)
    cluster.until(lambda: all_known(cluster), limit_ms)
    cluster.run(100)
    cluster.restart("n2")
    cluster.until(lambda: all_known(cluster), limit_ms)


def test_a_formed_cluster_sends_no_queries():
    cluster = loaded(3, 1)
    assert all_known(cluster)
    cluster.run(5000)
    assert not queries(cluster)


def test_queries_after_a_restart_are_paced_and_start_with_the_own_shard():
    cluster = loaded(100, 1, run_ms=1000)
    # A query that overtakes an answer costs two more. This jitter swaps a quarter of such pairs.
    cluster.network.conditions.jitter_us = 2
    cluster.keeps_disks = True
    cluster.core("n1").outbox.save(now=True)
    cluster.run(1000)
    core = cluster.restart("n1").core
    cluster.until(lambda: core.peers[cluster.id("n101")].capabilities is not None, 10)
    cluster.until(lambda: all(peer.capabilities for peer in core.members.others), 400)
    by_period = Counter(
        at_ms // BATCH_PERIOD_MS for at_ms, source, _, _ in queries(cluster) if source == "n1"
    )
    assert max(by_period.values()) <= 2 * BATCH + 1
    assert len(queries(cluster)) <= 3 * 199


def test_a_restart_with_other_capabilities_is_noticed():
    cluster = formed(3, 1)
    later = cluster.restart("n4").core.me.capabilities = ALL_CAPABILITIES | 1 << 63
    cluster.until(lambda: seen(cluster, "n4") == {later}, 20)
    assert not cluster.core("n1").queries.refused_addresses()


def test_capabilities_stay_known_while_a_node_raises_its_incarnation():
    cluster = formed(3, run_ms=100)
    for _ in range(3):
        core = cluster.core("n1")
        core._components.announcer.member(above=core.members.saved_incarnation)
        for _ in range(300):
            cluster.run(1)
            assert all_known(cluster)


def test_an_unreachable_member_is_asked_a_few_times_and_again_when_it_returns():
    cluster = formed(3, 1)
    cluster.split({"n6"})
    cluster.restart("n5")
    cluster.run(5000)
    assert cluster.core("n5").peers[cluster.id("n6")].capabilities is None
    cluster.sent.clear()
    cluster.run(5000)
    assert not queries(cluster)
    cluster.heal()
    cluster.until(lambda: all_known(cluster), 3000)


def test_an_unknown_fact_is_acked_and_known_facts_in_the_same_message_are_merged():
    core = make_core(members=1)
    unknown = bus.UnknownFact(99, b"later")
    members = [bus.MemberFact(node_id(number), 1, "10.0.0.1", 7000, 17000) for number in (2, 3)]
    (answer,) = sent(deliver(core, 1, rumor(1, unknown, members[0])), bus.RumorAcks)
    assert answer.message.acks[0] == bus.RumorAck(True, 0)
    deliver(core, 1, bus.View(node_id(1), 0, (unknown, members[1]), 1, (0,), False, False))
    assert len(core.members.others) == 3
