"""Tests of a primary that is upgraded while its replica runs a release before 1.4."""

from __future__ import annotations

import pytest

from starling.cluster.node.replication import admission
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
