"""Tests that elections complete, even if they follow each other quickly or compete."""

from __future__ import annotations

import random

import pytest

from starling.protocol.gossip.messages import Vote
from tests.cluster.node.replication.shard import AOF, TIMEOUT_MS, Shard

pytestmark = pytest.mark.slow


def fail_over(shard, host, *mode):
    assert host.call("CLUSTER", "FAILOVER", *mode) == b"OK"
    shard.until(lambda: shard.owner() is host, 2000)
    shard.settle()


@pytest.mark.parametrize("acks", ["0", "1"])
def test_manual_failovers_in_quick_succession_lose_nothing(acks):
    shard = Shard(replicas=2, cluster_write_acks=acks, cluster_node_timeout="15000")
    a, (b, c) = shard.primary, shard.replicas
    for host in (b, a, c, a, b):
        shard.write()
        fail_over(shard, host)
    shard.assert_nothing_lost()


def test_all_shards_can_fail_over_manually_at_the_same_time():
    shard = Shard(cluster_write_acks="1")
    shard.run(1000)
    replicas = shard.hosts[3:]
    for host in replicas:
        shard.send(host.host, "CLUSTER", "FAILOVER")
    shard.until(lambda: all(host.node.core.me.owned for host in replicas), 4000)


@pytest.mark.parametrize("candidate_restarts", [False, True])
def test_an_unfinished_election_does_not_block_the_failover_of_another_shard(monkeypatch, candidate_restarts):
    shard = Shard(cluster_write_acks="1")
    shard.run(1000)
    shard.write()
    candidate = shard.hosts[4]
    core = candidate.node.core
    receive = core.receive
    monkeypatch.setattr(core, "receive", lambda *args: isinstance(args[-1], Vote) or receive(*args))
    assert candidate.call("CLUSTER", "FAILOVER", "FORCE") == b"OK"
    shard.run(50)
    shard.primary.crash()
    if candidate_restarts:
        shard.restart(candidate)
    shard.until(lambda: shard.replica.node.core.me.owned, 3 * TIMEOUT_MS)


@pytest.mark.parametrize("seed", range(4))
def test_replicas_are_elected_when_all_primaries_restart_on_a_lossy_network(seed):
    shard = Shard(seed=seed, cluster_write_acks="1", cluster_node_timeout="15000")
    for key in "abc":
        shard.set(key, key)
    shard.network.conditions.loss = 0.1
    epoch, rng = shard.replica.node.core.current_epoch, random.Random(seed)
    for host in shard.hosts[:3]:
        shard.restart(host)
        shard.run(rng.choice((0, 0, 30)))
    shard.until(lambda: all(host.node.core.me.owned for host in shard.hosts[3:]), 10_000)
    assert shard.replica.node.core.current_epoch - epoch < 30


def test_a_voter_that_missed_the_last_in_sync_record_still_votes():
    shard = Shard(cluster_write_acks="1")
    voter, primary_id = shard.hosts[1], shard.primary.node.core.me.node_id
    shard.replica.crash()
    shard.primary.call("RPUSH", "{06S}unacknowledged", "x")
    shard.run(2 * TIMEOUT_MS)
    assert shard.primary.call("LLEN", "{06S}unacknowledged") == 1  # This read removes the dead replica.
    shard.until(lambda: voter.node.core.votes.records[primary_id].members == (primary_id,), 30_000)
    shard.network.cut([shard.primary.host], [voter.host])
    shard.replica.start()
    replica_id = shard.replica.node.core.me.node_id
    shard.until(lambda: shard.primary.node.core.agreed_in_sync == (replica_id,), 30_000)
    shard.primary.crash()
    shard.until(lambda: shard.replica.node.core.me.owned != 0, 30_000)


def test_a_replica_that_has_just_caught_up_is_elected():
    shard = Shard()
    shard.write()
    shard.restart(shard.replica)
    replication = shard.replica.node.replication
    shard.until(lambda: shard.replica.node.server.replica_side.link_up and not replication.is_stale, 30_000)
    shard.primary.crash()
    shard.until(lambda: shard.replica.node.core.me.owned != 0, 30_000)


def test_a_new_replica_is_still_a_replica_after_a_power_cut():
    shard = Shard(**AOF)
    shard.replica.crash()
    shard.replica.disk.cut_power(shard.simulation.random)
    shard.replica.start()
    assert shard.replica.node.core.me.is_replica


@pytest.mark.parametrize("is_written_to", [False, True])
@pytest.mark.parametrize(("stall_ms", "is_elected"), [(3000, True), (12_000, False)])
def test_data_age_counts_from_the_last_byte_before_a_stall(is_written_to, stall_ms, is_elected):
    shard = Shard(
        cluster_node_timeout="1000", cluster_replica_validity_factor="5", repl_ping_replica_period="1"
    )
    shard.write()
    shard.replica.world.pause()
    if is_written_to:
        shard.write()  # This write waits in the replica's socket buffer.
    shard.primary.crash()
    shard.run(stall_ms)
    shard.replica.world.resume()
    shard.run(5000)
    assert bool(shard.replica.node.core.me.owned) is is_elected


def test_a_promoted_replica_reports_a_failure_that_it_detected_as_a_replica():
    shard = Shard(cluster_node_timeout="1000")
    dead, other, its_replica = shard.hosts[1], shard.hosts[2], shard.hosts[5]
    other.crash()
    dead.crash()
    shard.run(3000)  # No majority is left to declare either of them failed.
    assert its_replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    shard.until(lambda: shard.hosts[4].node.core.me.owned, 10_000)


@pytest.mark.parametrize("shards", [1, 2])
def test_a_primary_that_voted_for_its_replica_serves_again_if_the_replica_loses_its_data(monkeypatch, shards):
    shard = Shard(shards, cluster_write_acks="1")
    shard.write()
    core = shard.replica.node.core
    receive = core.receive
    monkeypatch.setattr(core, "receive", lambda *args: isinstance(args[-1], Vote) or receive(*args))
    shard.restart(shard.primary)
    shard.run(4000)
    assert shard.primary.node.core.epochs.last_vote
    shard.restart(shard.replica, files={})
    shard.settle()
    assert shard.primary.call("SET", "{06S}key", "x") == b"OK"
