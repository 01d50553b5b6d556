"""Tests clusters with the default settings whose disks are full or fail, on simulated nodes."""

import pytest

from starling.cluster.durability import aof_queue
from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.lifecycle.durable import OTHER, assert_recovers, await_writable, is_in_sync, running
from tests.cluster.node.lifecycle.sickness import fail_saves, health
from tests.cluster.node.replication.shard import KEY
from tests.cluster.node.simulated import config_set, is_error, set_fault

pytestmark = pytest.mark.slow
FAULTS = ["full", "read-only", "fsync-errors"]


def fail_write(cluster):
    """The write stays applied, and is stored later."""
    value = b"%d" % len(cluster.written)
    assert is_error(cluster.primary.call("RPUSH", KEY, value), b"UNCERTAIN The write could not be stored")
    cluster.written.append(value)


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("replicas", [1, 2])
def test_a_primary_hands_over(fault, replicas):
    cluster = running(replicas=replicas)
    cluster.primary.disk.fault = fault
    fail_write(cluster)
    cluster.until(lambda: cluster.owner() is not cluster.primary, 2500)
    await_writable(cluster, 500)
    assert health(cluster.primary) == "aof-failed"
    assert not is_in_sync(cluster, cluster.primary)
    assert_recovers(cluster)


@pytest.mark.parametrize("shards", [1, 2])
def test_a_primary_with_a_full_disk_can_vote_for_its_successor(shards):
    cluster = running(shards)
    cluster.primary.disk.fault = "full"
    fail_write(cluster)
    cluster.until(lambda: cluster.owner() is cluster.replica, 2500)
    await_writable(cluster, 5000)
    assert_recovers(cluster)


def test_a_primary_that_refuses_writes_after_a_failed_snapshot_hands_over():
    cluster = running()
    fail_saves(cluster, cluster.primary)
    cluster.until(lambda: cluster.owner() is cluster.replica, 2500)


@pytest.mark.parametrize("fault", FAULTS)
def test_a_replica_leaves_the_in_sync_set(fault):
    cluster = running()
    cluster.replica.disk.fault = fault
    cluster.write()
    assert not is_in_sync(cluster, cluster.replica)
    cluster.run(5000)
    cluster.write()
    assert not is_in_sync(cluster, cluster.replica)
    assert_recovers(cluster)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_replica_keeps_a_bounded_buffer(restarts, monkeypatch):
    monkeypatch.setattr(aof_queue, "UNWRITTEN_BYTES_MAX", 20_000)
    cluster = running()
    cluster.replica.disk.fault = "full"
    for _ in range(80):
        assert cluster.primary.call("SET", OTHER, "v" * 5000) == b"OK"
        cluster.run(100)
        assert len(cluster.replica.node.server.aof_buffer.pending) < 40_000
    assert not is_in_sync(cluster, cluster.replica)
    if restarts:
        cluster.send(cluster.replica.host, "SHUTDOWN")
        cluster.until(lambda: not cluster.replica.world.alive, 2000)
        cluster.replica.start()
    assert_recovers(cluster)


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("settings", [{}, {"cluster_write_acks": "1"}, {"cluster_write_acks": "0"}])
def test_a_shard_serves_safe_reads_while_all_disks_fail(fault, settings):
    cluster = running(**settings)
    set_fault(cluster.hosts, fault)
    fail_write(cluster)
    for _ in range(4):
        cluster.run(3000)
        assert cluster.owner() is cluster.primary
        assert is_error(cluster.primary.call("SET", OTHER, "2"), b"MISCONF")
        assert cluster.primary.call("GET", OTHER) == b"1"
        assert is_error(cluster.held_by(cluster.primary), b"MISCONF")
    set_fault(cluster.hosts, None)
    await_writable(cluster, 5000)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize("fault", FAULTS)
def test_a_write_times_out_if_no_voter_can_remove_the_failed_replica(fault):
    cluster = running()
    set_fault([each for each in cluster.hosts if each is not cluster.primary], fault)
    reply = cluster.primary.call("RPUSH", KEY, b"3")
    cluster.written.append(b"3")
    # On a full disk, nodes.conf has reserved space.
    assert reply == 4 if fault == "full" else is_error(reply, b"UNCERTAIN")
    assert_recovers(cluster)


def test_the_replica_takes_over_if_only_its_disk_is_freed():
    cluster = running()
    set_fault(cluster.hosts, "full")
    fail_write(cluster)
    cluster.run(10_000)
    cluster.replica.disk.fault = None
    cluster.until(lambda: cluster.owner() is cluster.replica, 5000)
    await_writable(cluster, 500)
    assert_recovers(cluster)


def test_all_nodes_can_restart_on_full_disks():
    cluster = running()
    set_fault(cluster.hosts, "full")
    fail_write(cluster)
    cluster.written.pop()
    cluster.run(3000)
    cluster.restart(*cluster.hosts)
    cluster.run(8000)
    assert cluster.owner().call("GET", OTHER) == b"1"
    assert_recovers(cluster)


def test_the_aof_can_be_turned_off_on_full_disks():
    cluster = running()
    set_fault(cluster.hosts, "full")
    fail_write(cluster)
    cluster.run(3000)
    config_set(cluster.hosts, "appendonly", "no", "stop-writes-on-bgsave-error", "no")
    await_writable(cluster, 1000)
    set_fault(cluster.hosts, None)
    config_set(cluster.hosts, "appendonly", "yes")
    cluster.run(3000)
    assert_recovers(cluster)


def test_a_successor_does_not_leave_a_predecessor_electable_that_lacks_its_data():
    cluster = running(cluster_write_acks="1")
    cluster.primary.disk.fault = "full"
    fail_write(cluster)
    cluster.until(lambda: cluster.owner() is cluster.replica, 2500)
    cluster.until(lambda: cluster.replica.core.agreed_in_sync, 10_000)
    assert not is_in_sync(cluster, cluster.primary)
    assert_recovers(cluster)


def test_a_key_that_the_target_could_not_store_stays_on_the_source():
    cluster = running()
    source, target = cluster.primary, cluster.hosts[1]
    target.call_ok("CLUSTER", "SETSLOT", "0", "IMPORTING", source.node_id)
    source.call_ok("CLUSTER", "SETSLOT", "0", "MIGRATING", target.node_id)
    target.disk.fault = "full"
    assert isinstance(source.call("MIGRATE", target.host, str(target.port), OTHER, "0", "2000"), ErrorReply)
    assert source.call("DEL", OTHER) == 1
    assert source.call("GET", OTHER) is None  # A redirect would lead to the target's copy.
