"""Tests of a primary that is upgraded while its replica runs a release before 1.4."""

from __future__ import annotations

import pytest

from starling.cluster.node.replication import admission, replicas
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES
from starling.protocol.psync import DATA_FEATURES
from tests.cluster.node.replication.shard import AOF, KEY, TIMEOUT_MS, Shard, is_down

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("acks", ["0", "1"])]


def upgrade_primary_alone(shard, monkeypatch):
    """The primary is the only voter, so that no partition keeps it from serving."""
    shard.replica.node.core.me.capabilities = ALL_CAPABILITIES & ~DATA_FEATURES
    monkeypatch.setattr(admission, "DATA_FEATURES", DATA_FEATURES << 1)
    shard.restart(shard.primary)


@pytest.mark.parametrize("reports_data", [True, False])
def test_it_waits_for_a_refused_replica_that_may_have_newer_data(acks, reports_data, monkeypatch):
    shard = Shard(1, cluster_write_acks=acks)
    shard.write()
    upgrade_primary_alone(shard, monkeypatch)
    if not reports_data:
        monkeypatch.setattr(admission, "older_data", lambda *_: b"")
    shard.run(5 * TIMEOUT_MS)
    assert is_down(shard.primary.call("RPUSH", KEY, "lost"))
    info = shard.primary.call("CLUSTER", "INFO")
    assert b"cluster_failover_blocked:waiting-for-replica\r\n" in info
    assert b"cluster_nodes_refused:10.0.0.2.7000\r\n" in info

    monkeypatch.undo()
    shard.replica.call("SAVE")
    shard.replica.crash()
    shard.run(5 * TIMEOUT_MS)
    assert is_down(shard.primary.call("RPUSH", KEY, "lost"))
    shard.replica.start()
    for _ in range(500):  # The bus shows the upgrade a moment before the replica reports its data.
        shard.primary.call("SET", f"{KEY}:other", "a client that retries")
        shard.run(2)
    shard.assert_nothing_lost()


def test_it_serves_if_it_has_all_data_but_does_not_sync_the_replica(acks, monkeypatch):
    shard = Shard(1, cluster_write_acks=acks, **AOF)
    shard.write()
    upgrade_primary_alone(shard, monkeypatch)
    shard.until(lambda: shard.is_ok(shard.primary), TIMEOUT_MS)
    shard.run(TIMEOUT_MS)
    assert shard.held_by(shard.primary) == shard.written
    assert not shard.replica.node.server.replica_side.link_up
    assert shard.replica.call("DBSIZE") == 1

    monkeypatch.undo()
    shard.restart(shard.replica)
    shard.settle()
    shard.write()
    shard.assert_nothing_lost()


def test_a_takeover_ends_the_wait(acks, monkeypatch):
    shard = Shard(1, cluster_write_acks=acks)
    shard.write()
    upgrade_primary_alone(shard, monkeypatch)
    shard.run(2 * TIMEOUT_MS)
    assert is_down(shard.primary.call("LLEN", KEY))
    shard.primary.call("CLUSTER", "FAILOVER", "TAKEOVER")
    shard.until(lambda: shard.primary.call("LLEN", KEY) == 0, TIMEOUT_MS)


def refuse(replica, monkeypatch, *, reports_data):
    """Makes one of several replicas old from its primary's next start."""
    replica.node.core.me.capabilities = ALL_CAPABILITIES & ~DATA_FEATURES
    node_id, check = replica.node.core.me.node_id, admission.unsupported_release

    def unsupported(host, asking, *rest):
        if asking.node_id != node_id:
            return b""
        asking.features = 0
        return check(host, asking, *rest) if reports_data else b"NOMASTERLINK"

    monkeypatch.setattr(replicas, "unsupported_release", unsupported)


def test_a_primary_with_proven_data_does_not_wait_for_a_silent_refused_replica(acks, monkeypatch):
    shard = Shard(1, 2, cluster_write_acks=acks, **AOF)
    shard.write()
    refuse(shard.replica, monkeypatch, reports_data=False)
    shard.restart(shard.primary)
    shard.until(lambda: shard.primary.call("LLEN", KEY) == len(shard.written), 10 * TIMEOUT_MS)


@pytest.mark.parametrize("reports_data", [True, False])
@pytest.mark.parametrize("old", [0, 1])
def test_a_supported_replica_with_all_data_takes_over_beside_a_refused_one(
    acks, reports_data, old, monkeypatch
):
    shard = Shard(1, 2, cluster_write_acks=acks)
    shard.write()
    refuse(shard.replicas[old], monkeypatch, reports_data=reports_data)
    shard.restart(shard.primary)
    successor = shard.replicas[1 - old]
    shard.until(lambda: successor.call("LLEN", KEY) == len(shard.written), 10 * TIMEOUT_MS)


def stop(shard, host):
    host.call("SAVE")
    host.crash()
    shard.run(4 * TIMEOUT_MS)


def test_no_stale_replica_takes_over_while_the_refused_one_is_upgraded(acks, monkeypatch):
    shard = Shard(1, 2, cluster_write_acks=acks, **AOF)
    shard.write()
    old, stale = shard.replicas
    stop(shard, stale)
    shard.write()
    shard.run(500)
    refuse(old, monkeypatch, reports_data=True)
    shard.restart(shard.primary, files={})
    stale.start()
    shard.run(3 * TIMEOUT_MS)
    stop(shard, old)
    monkeypatch.undo()
    old.start()
    shard.assert_nothing_lost()


@pytest.mark.parametrize("old", [0, 1])
def test_a_supported_replica_wins_a_tie_between_restarted_ones(acks, old, monkeypatch):
    shard = Shard(1, 2, cluster_write_acks=acks, appendonly="yes")
    shard.write()
    shard.run(2000)
    shard.restart(shard.primary, *shard.replicas, files={})
    refuse(shard.replicas[old], monkeypatch, reports_data=True)
    successor = shard.replicas[1 - old]
    shard.until(lambda: successor.call("LLEN", KEY) == len(shard.written), 10 * TIMEOUT_MS)


def test_the_wait_ends_when_the_refused_replica_has_left_the_shard(acks, monkeypatch):
    shard = Shard(3, cluster_write_acks=acks)
    shard.write()
    refuse(shard.replica, monkeypatch, reports_data=True)
    shard.restart(shard.primary)
    shard.run(3 * TIMEOUT_MS)
    shard.replica.call("CLUSTER", "REPLICATE", shard.hosts[1].node.core.me.node_id)
    monkeypatch.undo()
    shard.restart(shard.replica)
    shard.until(lambda: not is_down(shard.primary.call("LLEN", KEY)), 10 * TIMEOUT_MS)
