"""Tests for what waits for a slow or failing save of nodes.conf, on simulated nodes."""

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.replication.shard import AOF, KEY, TIMEOUT_MS, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import config_set, set_fault

pytestmark = pytest.mark.slow


def sharded(**settings):
    return Shard(replicas=2, **{"cluster_write_acks": "1"} | settings)


def has_successor(cluster):
    nodes = (host.node for host in cluster.replicas)
    return any(each.core.me.owned and not each.server.lacks_in_sync_replicas for each in nodes)


@pytest.mark.parametrize("kind", [Unsharded, sharded])
@pytest.mark.parametrize("fault", ["hanging", "read-only"])
def test_service_goes_on_while_no_node_can_save(kind, fault):
    cluster = kind(cluster_sick_failover="yes")
    cluster.run(2000)
    subscriber = cluster.client(cluster.replica.host)
    subscriber.call("SUBSCRIBE", "news")
    set_fault(cluster.hosts, fault)
    for host in cluster.hosts:
        cluster.send(host.host, "CLUSTER", "SAVECONFIG")
    for _ in range(6):
        cluster.run(TIMEOUT_MS // 2)
        cluster.write(1)
        assert cluster.held_by(cluster.primary) == cluster.written
        assert not any(host.node.core.members.failing for host in cluster.hosts)
    cluster.primary.call("PUBLISH", "news", "hello")
    assert subscriber.reply()[2] == b"hello"


@pytest.mark.parametrize("fault", ["hanging", "read-only"])
@pytest.mark.parametrize("policy", ["everysec", "always"])
def test_the_aof_can_be_turned_off_on_disks_that_take_no_write(policy, fault):
    cluster = Shard(cluster_write_acks="0", cluster_sick_failover="no", appendonly="yes", appendfsync=policy)
    cluster.write()
    cluster.run(11_000)  # A PING advances the replication offset.
    set_fault(cluster.hosts, fault)
    config_set(cluster.hosts, "appendonly", "no")
    cluster.run(2 * TIMEOUT_MS)
    cluster.write()


def test_a_vote_is_sent_only_after_its_fsync():
    cluster = Shard()
    voter = cluster.hosts[1]
    voter.disk.fault = "hanging-fsync"
    cluster.primary.crash()
    cluster.until(lambda: voter.node.core.epochs.last_vote, 5 * TIMEOUT_MS)
    cluster.run(1000)
    assert not has_successor(cluster)
    assert voter.call("PING") == b"PONG"
    voter.disk.fault = None
    cluster.until(lambda: has_successor(cluster), 1000)


@pytest.mark.parametrize(("kind", "acks"), [(Unsharded, "0"), (Unsharded, "1"), (sharded, "1")])
def test_an_election_completes_although_each_save_outlasts_its_timeout(kind, acks):
    cluster = kind(cluster_write_acks=acks, cluster_node_timeout="1000")
    cluster.write()
    cluster.run(2000)
    set_fault(cluster.hosts, "slow", 1000)
    cluster.primary.crash()
    cluster.until(lambda: has_successor(cluster), 60_000)
    cluster.write()


def test_only_the_best_replica_runs_for_election_on_disks_that_have_just_become_slow():
    cluster = Unsharded(cluster_fast_failover="yes")
    cluster.run(2000)
    set_fault(cluster.hosts, "slow", 1000)
    cluster.primary.crash()
    cluster.until(lambda: has_successor(cluster), 60_000)
    lines = [line for host in cluster.replicas for line in host.world.lines]
    assert sum("Starting a failover election" in line for line in lines) == 1


@pytest.mark.parametrize("kind", [Unsharded, sharded])
def test_a_forced_failover_waits_for_slow_disks(kind):
    cluster = kind(cluster_replica_no_failover="yes")
    cluster.run(2000)
    set_fault(cluster.hosts, "slow", 3000)
    cluster.primary.crash()
    cluster.replica.call("CLUSTER", "FAILOVER", "FORCE")
    cluster.until(lambda: cluster.replica.node.core.me.owned, 30_000)


def test_a_repeated_forced_failover_waits_for_the_voters_that_were_late():
    cluster = Shard(cluster_replica_no_failover="yes")
    set_fault(cluster.hosts[1:3], "slow", 3000)
    cluster.primary.crash()
    for _ in range(2):
        cluster.replica.call("CLUSTER", "FAILOVER", "FORCE")
        cluster.run(15_000)
    assert has_successor(cluster)


def test_a_request_for_votes_does_not_queue_behind_the_save_of_the_failure():
    cluster = Shard(cluster_fast_failover="no")
    cluster.run(2000)
    set_fault(cluster.hosts, "slow", 3000)
    cluster.primary.crash()
    core = cluster.replica.node.core
    epoch = core.current_epoch
    cluster.until(lambda: core.current_epoch > epoch, 5 * TIMEOUT_MS)
    cluster.until(lambda: cluster.hosts[1].node.core.epochs.last_vote > epoch, 7000)


def test_a_winner_waits_for_the_replicas_from_which_its_slow_save_hides_the_promotion():
    cluster = Unsharded()
    cluster.run(2000)
    set_fault(cluster.hosts, "slow", 3000)
    cluster.primary.crash()
    cluster.until(lambda: has_successor(cluster), 90_000)
    assert sum("Agreed in-sync set" in line for host in cluster.replicas for line in host.world.lines) == 1


def test_a_candidate_learns_to_wait_for_slow_voters():
    cluster = Shard()
    set_fault(cluster.hosts[1:3], "slow", 4000)
    cluster.primary.crash()
    cluster.until(lambda: has_successor(cluster), 90_000)


@pytest.mark.parametrize("kind", [Unsharded, sharded])
def test_a_primary_whose_fsync_hangs_becomes_a_replica_and_can_be_stopped(kind):
    cluster = kind()
    cluster.run(2000)
    old = cluster.primary
    old.disk.fault = "hanging-fsync"
    cluster.replica.call("CLUSTER", "FAILOVER")
    cluster.until(lambda: has_successor(cluster), TIMEOUT_MS)
    cluster.write()
    cluster.assert_nothing_lost()
    assert cluster.replica.node.core.peers[old.node.core.me.node_id].is_replica
    cluster.send(old.host, "SHUTDOWN", "NOSAVE")
    cluster.until(lambda: not old.world.alive, 10_000)


@pytest.mark.parametrize("acks", ["0", "1"])
def test_a_failover_that_a_power_cut_erases_on_one_side_needs_no_operator(acks):
    for index in (0, 1):
        cluster = Shard(cluster_write_acks=acks, **AOF)
        cluster.write()
        cluster.run(2000)
        victim = (cluster.primary, cluster.replica)[index]
        core, files = victim.node.core, victim.disk.contents
        cluster.replica.call("CLUSTER", "FAILOVER")
        cluster.until(lambda: "auth-req" in cluster.hosts[1].node.core.messages_received, 2000)  # noqa: B023
        before = files["nodes.conf"]
        victim.disk.fault = "hanging-fsync"
        cluster.run(800)
        assert core.me.is_replica == (victim is cluster.primary)
        victim.crash()
        victim.disk.fault, files["nodes.conf"], files["nodes.conf.recent"] = None, before, b""
        victim.start()
        cluster.run(1000)
        cluster.assert_nothing_lost()
        cluster.write()


def test_writes_resume_as_soon_as_the_replicas_have_withdrawn_their_proofs():
    cluster = Unsharded(**AOF)
    cluster.write()
    cluster.run(1000)
    set_fault(cluster.replicas, "slow", 100)
    config_set(cluster.replicas, "appendfsync", "no")
    cluster.write()


def test_no_write_without_fsync_is_acknowledged_while_the_disk_has_a_proof():
    cluster = Unsharded(**AOF)
    cluster.write()
    cluster.run(2000)
    primary = cluster.primary
    primary.disk.fault = "hanging-fsync"
    assert primary.call("CONFIG", "SET", "appendfsync", "no") == b"OK"
    assert isinstance(primary.call("SET", KEY + "2", "v"), ErrorReply)
    assert b"savedData growing" in primary.disk.contents["nodes.conf"]
    primary.disk.fault = None
    cluster.run(500)
    cluster.write()
    assert b"savedData" not in primary.disk.contents["nodes.conf"]


@pytest.mark.parametrize("is_alone", [True, False])
def test_a_primary_that_survives_a_failed_save_hands_over_if_the_others_can_save(is_alone):
    cluster = Shard(
        cluster_write_acks="0", cluster_sick_failover="no", appendonly="yes", appendfsync="always"
    )
    cluster.write()
    cluster.run(2000)
    set_fault([cluster.primary] if is_alone else cluster.hosts, "read-only")
    assert cluster.primary.call("CONFIG", "SET", "appendonly", "no") == b"OK"
    cluster.run(2 * TIMEOUT_MS)
    assert cluster.alive() == cluster.hosts
    assert cluster.owner() is (cluster.replica if is_alone else cluster.primary)


def test_forget_is_acknowledged_only_once_it_is_on_disk():
    cluster = sharded(cluster_sick_failover="yes")
    host, gone = cluster.replicas
    client, request = cluster.client(host.host), ("CLUSTER", "FORGET", gone.node_id)
    set_fault([host], "read-only")
    assert client.call(*request).startswith(b"UNCERTAIN ")
    set_fault([host], "")
    cluster.run(3000)
    assert client.call(*request) == b"OK"
    assert f"forgotten {gone.node_id}:1:".encode() in host.disk.contents["nodes.conf"]
