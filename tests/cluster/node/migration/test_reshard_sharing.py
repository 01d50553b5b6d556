"""Tests that the slots of redis-cli's reshard share their rumors, view exchanges and saves."""

import pytest

from starling.cluster.core.gossip.claim_bursts import BUSY_CLAIMS, HOLD_MS
from starling.cluster.core.gossip.dissemination import PERIOD_MS
from starling.cluster.core.state.outbox import SLOT_SAVE_DELAY_MS
from starling.protocol.gossip.messages import ViewRequest
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import OK
from tests.cluster.node.simulated import formed_cluster

SPREAD_MS = 30


@pytest.fixture
def cluster():
    cluster = formed_cluster(6, primaries=3, cluster_node_timeout="3000", repl_diskless_sync_delay="0")
    cluster.run(2000)
    return cluster


def move(cluster, count, pause_ms=0):
    """Moves the first slots from the first primary to the second, with redis-cli's commands."""
    source, target, other = cluster.hosts[:3]
    for slot in map(str, range(count)):
        cluster.run(pause_ms)
        assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == OK
        assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == OK
        for host in (target, source, other):
            assert host.call("CLUSTER", "SETSLOT", slot, "NODE", target.node_id) == OK


def owners(cluster, slot):
    return {host.core.owners.id_of(slot) for host in cluster.alive()}


def counts(cluster):
    bystander = cluster.hosts[5]
    pulls = sum(host.core.outbox.messages_sent.get(ViewRequest.kind, 0) for host in cluster.hosts)
    saves = bystander.node.cluster.driver._files.writer.written
    return bystander.world.now_ms(), bystander.core.stats.rumors, pulls, saves


@pytest.mark.slow
def test_only_the_rumors_of_the_target_grow_with_the_slots(cluster):
    before = counts(cluster)
    move(cluster, 100, pause_ms=10)
    took_ms, rumors, pulls, saves = (new - old for old, new in zip(before, counts(cluster), strict=True))
    # The source and the target each gossip a claim and a member fact.
    assert rumors <= 2 * (100 + BUSY_CLAIMS + 2 + took_ms // HOLD_MS)
    assert pulls <= len(cluster.hosts)
    assert saves <= 2 + took_ms // SLOT_SAVE_DELAY_MS


@pytest.mark.slow
def test_with_write_acks_no_rumors_grow_with_the_slots():
    cluster = formed_cluster(6, primaries=3, real_defaults=True, repl_diskless_sync_delay="0")
    cluster.run(2000)
    before = counts(cluster)
    move(cluster, 100, pause_ms=10)
    took_ms, rumors, *_ = (new - old for old, new in zip(before, counts(cluster), strict=True))
    assert rumors <= 4 * (BUSY_CLAIMS + 2 + took_ms // PERIOD_MS) < 200
    cluster.run(PERIOD_MS + SPREAD_MS)
    assert owners(cluster, 99) == {cluster.hosts[1].node_id}


@pytest.mark.parametrize(("count", "held_ms"), [(1, 0), (12, PERIOD_MS)])
def test_the_first_slot_spreads_at_once_and_the_last_within_a_period(cluster, count, held_ms):
    move(cluster, count)
    cluster.run(held_ms + SPREAD_MS)
    assert owners(cluster, count - 1) == {cluster.hosts[1].node_id}


def test_all_nodes_agree_once_a_tool_has_listed_their_views(cluster):
    def sees_old_claim():
        return [host.core.peers[cluster.hosts[0].node_id].claims >> 11 & 1 for host in cluster.hosts]

    move(cluster, 12)
    assert any(sees_old_claim())
    for host in cluster.hosts:
        host.call("CLUSTER", "NODES")
    assert not any(sees_old_claim())
    assert owners(cluster, 11) == {cluster.hosts[1].node_id}


def test_a_takeover_in_a_burst_spreads_within_a_period(cluster):
    move(cluster, 12)
    cluster.hosts[4].call("CLUSTER", "FAILOVER", "TAKEOVER")
    cluster.run(PERIOD_MS + SPREAD_MS)
    assert owners(cluster, 11) == {cluster.hosts[4].node_id}


def test_a_new_epoch_ends_the_burst(cluster):
    move(cluster, 12)
    for host in (cluster.hosts[2], cluster.hosts[1]):
        assert host.call("CLUSTER", "BUMPEPOCH").startswith(b"BUMPED")
        cluster.run(SPREAD_MS)
    assert owners(cluster, 11) == {cluster.hosts[1].node_id}


@pytest.mark.slow
@pytest.mark.parametrize("killed", [[0], [1], [0, 1], range(6)], ids=str)
@pytest.mark.parametrize("down_ms", [0, 7000])
def test_held_slots_survive_a_kill(cluster, killed, down_ms):
    move(cluster, 12)
    for index in killed:
        cluster.hosts[index].crash()
    cluster.run(down_ms)
    for index in killed:
        cluster.hosts[index].start()
    cluster.run(3000)
    cluster.until(lambda: cluster.agree() and all(map(cluster.is_ok, cluster.hosts)), 30_000)
    for slot in range(12):
        assert owners(cluster, slot) in ({cluster.hosts[1].node_id}, {cluster.hosts[4].node_id})


@pytest.mark.slow
@pytest.mark.parametrize("killed", [[1], [0, 1], [0], range(6)], ids=str)
def test_with_write_acks_a_write_to_a_held_slot_survives_a_kill(killed):
    cluster = formed_cluster(6, primaries=3, real_defaults=True, repl_diskless_sync_delay="0")
    cluster.run(2000)
    key = next(key for key in (b"k%d" % number for number in range(1_000_000)) if key_slot(key) == 11)
    move(cluster, 12)
    assert cluster.hosts[1].call("SET", key, "new") == OK
    assert cluster.hosts[1].core._components.bursts.is_held
    for index in killed:
        cluster.hosts[index].crash()
    cluster.run(20_000)
    for index in killed:
        cluster.hosts[index].start()
    cluster.until(lambda: cluster.agree() and all(map(cluster.is_ok, cluster.hosts)), 30_000)
    assert cluster.ask("GET", key) == b"new"
