"""Tests a primary that restarts after an in-sync replica has synced from a winner that it has overtaken."""

from __future__ import annotations

import pytest

from tests.cluster.node.replication.shard import AOF, KEY, TIMEOUT_MS, Shard

pytestmark = pytest.mark.slow


def overtake(ping_s="1", **settings):
    """Returns a shard whose second replica is cut off, and has lost an acknowledged write to the first."""
    settings |= {"cluster_allow_replica_migration": "no", "cluster_write_acks_timeout_ms": "5000"}
    shard = Shard(replicas=2, cluster_write_acks="1", repl_ping_replica_period=ping_s, **settings)
    winner, misled = shard.replicas
    shard.until(lambda: len(shard.primary.node.core.agreed_in_sync) == 2, 10_000)
    shard.run(2000)
    shard.write()
    votes = []
    shard.on_log = lambda host, line: votes.append(host) if "Failover auth granted" in line else None
    shard.send(winner.host, "CLUSTER", "FAILOVER", "FORCE")
    shard.until(lambda: len(votes) == 2, 5000)
    # The votes still arrive, but nobody hears of the win.
    shard.network.reject([winner.host], [each.host for each in shard.hosts])
    shard.network.cut([winner.host], [shard.primary.host])
    client = shard.client(shard.primary.host)
    client.send("RPUSH", KEY, "late")
    shard.written.append(b"late")
    shard.run(50)
    shard.network.heal()
    shard.isolate(winner, misled)
    assert client.reply() == len(shard.written)
    shard.run(1500)  # The winner's pings make its data look newer.
    assert misled.node.replication.id == winner.node.replication.id != shard.primary.node.replication.id
    return shard


@pytest.mark.parametrize("appendfsync", ["always", "everysec"])
def test_the_primary_keeps_its_own_data(appendfsync):
    shard = overtake(**AOF | {"appendfsync": appendfsync})
    shard.restart(shard.primary)
    shard.network.heal()
    shard.run(TIMEOUT_MS)
    shard.assert_nothing_lost()


@pytest.mark.parametrize("ping_s", ["1", "10"])
def test_a_primary_without_files_waits_for_the_other_in_sync_replica(ping_s):
    shard = overtake(ping_s)
    winner, misled = shard.replicas
    shard.network.heal()
    shard.isolate(misled)
    shard.until(lambda: len(shard.primary.node.core.agreed_in_sync) == 2, 10_000)
    shard.restart(shard.primary)
    shard.network.heal()
    shard.isolate(winner)
    shard.run(3 * TIMEOUT_MS)
    shard.network.heal()
    shard.assert_nothing_lost()


def test_a_branch_that_the_primary_has_made_itself_still_counts():
    shard = Shard(cluster_write_acks="1", repl_ping_replica_period="1")
    shard.run(2500)
    shard.primary.call("SAVE")
    shard.primary.crash()
    backup = dict(shard.primary.disk.contents)
    shard.primary.start()
    shard.settle()
    shard.write()
    shard.primary.crash()
    shard.primary.disk.contents = backup
    shard.primary.start()
    shard.run(TIMEOUT_MS)
    shard.assert_nothing_lost()
