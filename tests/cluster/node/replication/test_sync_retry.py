"""Tests that failing full syncs cost the primary few forks, and resume soon after their cause is gone."""

import pytest

from tests.cluster.node.simulated import config_set, logged, restart, standalone, synced_pair

SETTINGS = {"save": "", "repl_diskless_sync_delay": "0"}


def forks(primary):
    return logged(primary, "Starting BGSAVE for SYNC")


def fail_syncs(cluster, primary):
    """Lets the syncs fail until one of the longest waits has just begun."""
    before = forks(primary)
    cluster.run(25_000)
    count = forks(primary)
    assert 3 <= count - before <= 6
    cluster.until(lambda: forks(primary) > count, 17_000)
    cluster.run(2000)


def replicate(replica, primary):
    assert replica.call("REPLICAOF", primary.host, str(primary.port)) == b"OK"


@pytest.mark.parametrize("fault", ["full", "read-only", "fsync-errors"])
@pytest.mark.parametrize("channel", ["yes", "no"])
def test_a_replica_syncs_as_soon_as_its_disk_works_again(fault, channel):
    cluster, (primary, replica) = standalone(2, repl_rdb_channel=channel, **SETTINGS)
    replica.disk.fault = fault
    replicate(replica, primary)
    fail_syncs(cluster, primary)
    replica.disk.fault = None
    cluster.until(lambda: replica.node.server.replica_side.link_up, 1500)
    assert not any(name.startswith("temp") for name in replica.disk.contents)


def test_a_change_of_repl_diskless_load_ends_the_wait():
    cluster, (primary, replica) = standalone(2, **SETTINGS)
    replica.disk.fault = "full"
    replicate(replica, primary)
    fail_syncs(cluster, primary)
    config_set([replica], "repl-diskless-load", "swapdb")
    cluster.until(lambda: replica.node.server.replica_side.link_up, 1500)


def test_syncs_that_fail_on_the_primary_back_off_too():
    cluster, (primary, replica) = standalone(2, repl_diskless_sync="no", **SETTINGS)
    primary.disk.fault = "full"
    replicate(replica, primary)
    fail_syncs(cluster, primary)
    primary.disk.fault = None
    cluster.until(lambda: replica.node.server.replica_side.link_up, 16_000)


def test_a_promotion_ends_the_retries():
    cluster, (primary, replica) = standalone(2, **SETTINGS)
    replica.disk.fault = "full"
    replicate(replica, primary)
    fail_syncs(cluster, primary)
    assert replica.call("REPLICAOF", "NO", "ONE") == b"OK"
    replica.disk.fault, count = None, forks(primary)
    cluster.run(17_000)
    assert forks(primary) == count


@pytest.mark.slow
def test_a_replica_reports_to_its_restarted_primary_at_once():
    cluster, primary, replica = synced_pair(cluster_sick_failover="yes", **SETTINGS)
    cluster.run(2000)
    replica.disk.fault = "full"
    replica.node.server.replica_side.link.wants_full_sync = True
    primary.node.replication.forget_history()
    replica.call("CLIENT", "KILL", "TYPE", "master")
    fail_syncs(cluster, primary)
    attempts = logged(replica, "Connecting to MASTER")
    restart(primary)
    cluster.until(lambda: logged(replica, "Connecting to MASTER") > attempts, 2000)
