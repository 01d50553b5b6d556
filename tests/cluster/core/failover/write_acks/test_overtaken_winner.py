"""Tests a primary whose re-election overtakes a replica that has won unnoticed."""

from __future__ import annotations

import pytest

from tests.cluster.node.replication.outages import shut_down
from tests.cluster.node.replication.shard import AOF, KEY, TIMEOUT_MS, Shard
from tests.cluster.node.simulated import config_set, is_error

pytestmark = pytest.mark.slow


def hide_a_win(**settings):
    """Returns a shard whose first replica wins an election, of which no other node hears."""
    settings |= {"cluster_allow_replica_migration": "no", "cluster_write_acks_timeout_ms": "5000"}
    shard = Shard(replicas=2, cluster_write_acks="1", repl_ping_replica_period="1", **settings)
    winner = shard.replica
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
    return shard


def mislead(shard):
    """Makes the second replica acknowledge a write, and lose it to the winner. Returns the write's reply."""
    winner, misled = shard.replicas
    client = shard.client(shard.primary.host)
    client.send("RPUSH", KEY, "late")
    shard.run(50)
    shard.network.heal()
    shard.isolate(winner, misled)
    shard.run(5500)  # The winner's pings make its data look newer.
    assert misled.node.replication.id == winner.node.replication.id != shard.primary.node.replication.id
    assert shard.owner() is shard.primary
    return client.reply()


def test_an_ack_from_before_the_re_election_does_not_count():
    shard = hide_a_win()
    assert is_error(mislead(shard), b"UNCERTAIN")
    assert is_error(shard.held_by(shard.primary), b"NOREPLICAS")
    shard.restart(shard.primary)
    shard.network.heal()
    shard.assert_nothing_lost()


def test_a_replica_that_acknowledges_a_write_no_longer_follows_the_winner(monkeypatch):
    shard = hide_a_win()
    winner, replica = shard.replicas
    with monkeypatch.context() as patch:
        patch.setattr(replica.node.cluster.driver, "receive", lambda *_: None)
        shard.write(1)
        shard.primary.crash()
        shard.network.heal()
        shard.isolate(winner, replica)
        shard.run(50)
    shard.run(2 * TIMEOUT_MS)
    shard.primary.start()
    shard.network.heal()
    shard.run(TIMEOUT_MS)
    shard.assert_nothing_lost()


@pytest.mark.parametrize("appendfsync", ["always", "everysec"])
def test_a_restarted_primary_does_not_yield_to_a_copy_from_the_winner(appendfsync):
    shard = hide_a_win(**AOF | {"appendfsync": appendfsync})
    winner, misled = shard.replicas
    mislead(shard)
    shard.written.append(b"late")
    shard.network.heal()
    shard.isolate(misled)
    shard.until(lambda: shard.primary.core.agreed_in_sync == (winner.node_id,), 10_000)
    shard.write()
    shut_down(shard, shard.primary)
    shard.network.heal()
    shard.isolate(winner)
    shard.primary.start()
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


def test_being_told_the_epoch_does_not_make_a_replica_newer():
    shard = Shard(cluster_replica_no_failover="yes")
    shard.write()
    for host in (shard.hosts[1], shard.primary):
        host.call("CLUSTER", "BUMPEPOCH")
        shard.run(1000)
    shard.primary.call("SAVE")
    config_set(shard.hosts, "cluster-write-acks", "1")
    shard.changed = {"cluster-write-acks": "1"}
    shard.until(lambda: shard.primary.core.agreed_in_sync == (shard.replica.node_id,), TIMEOUT_MS)
    assert shard.primary.node.server.primary_side.replicas[0].told_epoch
    shard.restart(shard.primary)
    shard.assert_nothing_lost()


def test_a_value_read_after_a_restart_is_not_undone_by_a_winner_that_reports_late():
    shard = hide_a_win(**AOF)
    primary = shard.primary
    mislead(shard)
    shard.written.append(b"late")
    shard.restart(primary)
    shard.until(lambda: shard.held_by(primary) == shard.written, 30_000)
    shard.network.heal()
    shard.run(2 * TIMEOUT_MS)
    shard.assert_nothing_lost()
