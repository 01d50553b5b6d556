"""Tests for the failover of sick nodes and for replica-priority, on simulated nodes."""

import pytest

from starling.cluster.core.admin_commands import PlannedFailover
from starling.cluster.node.monitoring.readiness import why_not_ready
from tests.cluster.node.lifecycle.sickness import (
    await_owner,
    fail_saves,
    health,
    repair,
    set_priority,
    sharded,
)
from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import set_fault

pytestmark = pytest.mark.slow


def by_id(cluster):
    """The replicas in the order in which they stand for election if all else is equal."""
    return sorted(cluster.replicas, key=lambda host: host.node.core.me.node_id)


@pytest.mark.parametrize("kind", [Unsharded, sharded])
@pytest.mark.parametrize("acks", ["0", "1"])
def test_a_primary_whose_bgsave_fails_hands_over_to_the_healthy_replica(kind, acks):
    cluster = kind(cluster_write_acks=acks)
    sick, healthy = by_id(cluster)
    cluster.write()
    fail_saves(cluster, cluster.primary, sick)
    await_owner(cluster, [healthy], 2000)
    cluster.assert_nothing_lost()
    assert "BGSAVE failed (Input/output error)" in why_not_ready(cluster.primary.node.server)


@pytest.mark.parametrize(
    ("fault", "policy"),
    [("full", "no"), ("read-only", "everysec"), ("fsync-errors", "everysec"), ("hanging-fsync", "everysec")],
)
def test_a_primary_with_a_failed_disk_hands_over_and_later_recovers(fault, policy):
    cluster = Unsharded(appendonly="yes", appendfsync=policy)
    cluster.run(1000)
    cluster.primary.disk.fault = fault
    cluster.write(1)
    await_owner(cluster, cluster.replicas, 8000)
    repair(cluster.primary)
    cluster.until(lambda: not why_not_ready(cluster.primary.node.server), 5000)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize("setting", [("stop-writes-on-bgsave-error", "no"), ("save", "")])
def test_a_setting_cures_a_primary_before_the_next_cron(setting):
    cluster = Unsharded()
    fail_saves(cluster, cluster.primary, *cluster.replicas)
    assert cluster.primary.node.core.me.health.is_sick
    cluster.primary.call("CONFIG", "SET", *setting)
    cluster.run(1)
    assert not cluster.primary.node.core.me.health.is_sick


def test_a_primary_that_cannot_save_its_config_hands_over_without_voting():
    cluster = Unsharded()
    cluster.write()
    cluster.primary.disk.fault = "read-only"
    cluster.primary.call("CLUSTER", "SAVECONFIG")
    await_owner(cluster, cluster.replicas, 2000)
    assert health(cluster.primary) == "config-unsaved"
    assert cluster.owner().node.core.messages_received["auth-ack"] == 1


def test_a_child_that_hangs_makes_its_node_sick(monkeypatch):
    monkeypatch.setattr("starling.cluster.node.lifecycle.health.CHILD_STALL_MIN_MS", 0)
    cluster = Unsharded(cluster_sick_failover="no")
    cluster.run(2000)
    cluster.replica.disk.fault = "hanging-fsync"
    cluster.replica.call("BGSAVE")
    cluster.run(3500)
    assert health(cluster.replica) == "disk-stalled"


def test_a_manual_cluster_keeps_a_sick_primary_until_the_directive_is_set():
    cluster = Shard()
    fail_saves(cluster, cluster.primary)
    cluster.run(5000)
    assert (cluster.owner(), health(cluster.primary)) == (cluster.primary, "save-failed")
    cluster.primary.call("CONFIG", "SET", "cluster-sick-failover", "yes")
    await_owner(cluster, cluster.replicas, 1000)


def test_nothing_moves_while_all_nodes_are_sick_and_the_first_to_recover_takes_over():
    cluster = Unsharded()
    epoch = cluster.primary.node.core.current_epoch
    fail_saves(cluster, *cluster.hosts)
    cluster.run(15_000)
    assert cluster.primary.node.core.current_epoch == epoch
    repair(cluster.replica)
    await_owner(cluster, [cluster.replica], 7000)


def test_a_fault_that_follows_the_primary_causes_ever_fewer_failovers():
    cluster = Unsharded()
    times_s = []
    while len(times_s) < 7:
        owner = cluster.owner()
        fail_saves(cluster, owner)
        cluster.until(lambda owner=owner: owner.node.core.me.is_replica, 60_000)
        repair(owner)
        times_s.append(cluster.simulation.now_us / 1e6)
    assert times_s[3] - times_s[0] > 10
    assert times_s[6] - times_s[3] > 20


@pytest.mark.parametrize("kind", [Unsharded, sharded])
@pytest.mark.parametrize("index", [0, 1])
def test_a_sick_replica_loses_the_election(kind, index):
    cluster = kind()
    sick = cluster.replicas[index]
    epoch = sick.node.core.me.config_epoch
    fail_saves(cluster, sick)
    cluster.primary.crash()
    await_owner(cluster, [cluster.replicas[1 - index]], 6000)
    assert sick.node.core.me.config_epoch == epoch


@pytest.mark.parametrize("acks", ["0", "1"])
@pytest.mark.parametrize("flaw", [fail_saves, lambda cluster, host: set_priority(cluster, host, 200)])
def test_the_only_replica_with_all_writes_wins_and_then_hands_over(flaw, acks):
    cluster = Unsharded(cluster_write_acks=acks)
    ahead, behind = cluster.replicas
    flaw(cluster, ahead)
    cluster.network.cut([cluster.primary.host], [behind.host])
    cluster.write()
    cluster.primary.crash()
    await_owner(cluster, [behind], 15_000)
    assert cluster.held_by(behind) == cluster.written


def crash(cluster):
    cluster.primary.crash()


def shut_down(cluster):
    cluster.primary.node.shutdown(save=False, now=False, force=False, failover=True)


def sicken(cluster):
    fail_saves(cluster, cluster.primary)


def plan(cluster):
    node = cluster.primary.node
    node.core.execute(node.world.now_ms(), PlannedFailover())
    node.after_requests()


@pytest.mark.parametrize("event", [crash, shut_down, sicken, plan])
@pytest.mark.parametrize("index", [0, 1])
def test_the_replica_with_the_lower_priority_succeeds(event, index):
    cluster = Unsharded()
    set_priority(cluster, cluster.replicas[index], 10)
    event(cluster)
    await_owner(cluster, [cluster.replicas[index]], 2000)


def test_priority_0_is_not_promoted_until_it_is_changed():
    cluster = Unsharded()
    for replica in cluster.replicas:
        set_priority(cluster, replica, 0)
    cluster.primary.crash()
    cluster.run(10_000)
    assert all(each.node.core.me.is_replica for each in cluster.replicas)
    set_priority(cluster, cluster.replica, 1)
    await_owner(cluster, [cluster.replica], 2000)


def test_a_sharded_cluster_ignores_the_priority():
    cluster = Shard(replica_priority="0")
    cluster.primary.crash()
    await_owner(cluster, cluster.replicas, 6000)


@pytest.mark.parametrize("index", [0, 1])
def test_a_shutdown_passes_over_a_sick_replica(index):
    cluster = Unsharded(cluster_sick_failover="no")
    fail_saves(cluster, cluster.replicas[index])
    shut_down(cluster)
    await_owner(cluster, [cluster.replicas[1 - index]], 1000)


def test_a_shutdown_passes_over_a_preferred_replica_that_does_not_answer():
    cluster = Unsharded(cluster_write_acks="0")
    silent, other = cluster.replicas
    set_priority(cluster, silent, 1)
    cluster.isolate(silent)
    shut_down(cluster)
    cluster.until(lambda: other.node.core.me.owned, 1000)
    assert cluster.primary.world.alive


def test_the_autopilot_drains_a_primary_only_to_a_healthy_replica():
    cluster = Unsharded(count=4, cluster_sick_failover="no")
    fail_saves(cluster, *(each for each in cluster.hosts if each is not cluster.primary))
    cluster.primary.call("CLUSTER", "DRAIN", cluster.primary.node.core.me.node_id)
    cluster.run(4000)
    assert cluster.owner() is cluster.primary
    repair(cluster.replica)
    cluster.replica.call("BGSAVE")
    await_owner(cluster, [cluster.replica], 5000)


def test_a_node_without_a_first_aof_recovers_soon_after_its_disk():
    shard = Unsharded()
    host = shard.replica
    host.disk.errors.fail("ENOSPC", ["child"])
    host.call("CONFIG", "SET", "appendonly", "yes")
    shard.run(1000)
    assert host.node.server.health.label == "aof-failed"
    host.disk.errors.clear()
    shard.until(lambda: host.node.server.health.label == "ok", 6000)


@pytest.mark.parametrize("kind", [Unsharded, sharded])
def test_no_client_is_paused_for_an_election_that_the_voters_could_not_save(kind):
    cluster = kind(appendonly="yes")
    cluster.run(1000)
    cluster.primary.disk.fault = "hanging-fsync"
    cluster.write(1)
    cluster.until(lambda: cluster.primary.node.server.sickness, 8000)
    others = [each for each in cluster.hosts if each not in (cluster.primary, cluster.replica)]
    set_fault(others, "hanging-fsync")
    assert not cluster.simulation.run_until(lambda: cluster.primary.node.server.paused(writes=True), 2500)
    for host in others:
        repair(host)
    await_owner(cluster, cluster.replicas, 8000)
