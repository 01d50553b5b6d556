"""Tests a replica that keeps applying writes while its AOF cannot be written."""

import pytest

from starling.cluster.durability import aof_queue
from starling.protocol.data_state import DataState
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import (
    config_set,
    hold_children,
    info_fields,
    is_error,
    logged,
    power_off,
    standalone,
    synced_pair,
)

LIMIT = 20_000
WRITES = 30
SETTINGS = {"appendonly": "yes", "save": "", "repl_diskless_sync_delay": "0"}


@pytest.fixture(autouse=True)
def small_limit(monkeypatch):
    monkeypatch.setattr(aof_queue, "UNWRITTEN_BYTES_MAX", LIMIT)


class Pair:
    def __init__(self, *, is_cluster=False):
        if is_cluster:
            self.cluster, self.primary, self.replica = synced_pair(cluster_sick_failover="yes", **SETTINGS)
        else:
            self.cluster, (self.primary, self.replica) = standalone(2, **SETTINGS)
            assert self.replica.call("REPLICAOF", self.primary.host, str(self.primary.port)) == b"OK"
        self.cluster.run(3000)
        self.write(1)
        self.cluster.run(2000)

    def field(self, name):
        return info_fields(self.replica.call("INFO", "persistence"))[name]

    def write(self, count):
        for _ in range(count):
            assert self.primary.call("RPUSH", "list", "v" * (LIMIT // 4)) > 0
            self.cluster.run(100)
            assert int(self.field("aof_buffer_length")) < 2 * LIMIT

    def overflow(self, fault="full"):
        self.replica.disk.fault = fault
        self.write(WRITES)

    def until_rewritten(self):
        self.cluster.until(lambda: not self.replica.node.server.aof_buffer.error, 6000)

    def fsynced_replicas(self):
        client = Connection(self.cluster, self.primary)
        return client.pipeline(["SET", "k", "v"], ["WAITAOF", "0", "1", "2500"])[1][1]

    def saved_length(self):
        power_off(self.cluster.hosts, self.cluster.simulation.random)
        self.replica.start()
        self.cluster.run(100)
        return self.replica.call("LLEN", "list")


@pytest.mark.parametrize("fault", ["full", "read-only"])
def test_the_aof_is_rewritten_soon_after_a_long_fault(fault):
    pair = Pair()
    pair.overflow(fault)
    pair.cluster.run(30_000)
    assert pair.field("aof_last_write_status") == "err"
    pair.replica.disk.fault = None
    pair.until_rewritten()
    pair.write(1)
    assert pair.fsynced_replicas() == 1
    assert pair.saved_length() == WRITES + 2


def test_nothing_is_acknowledged_or_appended_until_the_rewrite_has_ended():
    pair = Pair()
    pair.overflow()
    hold_children(pair.replica)
    pair.replica.disk.fault = None
    pair.cluster.run(6000)
    pair.write(2)
    assert pair.fsynced_replicas() == 0
    assert pair.field("aof_last_write_status") == "err"
    assert pair.saved_length() == 1


def test_a_short_fault_needs_no_rewrite():
    pair = Pair()
    rewrites = pair.field("aof_rewrites")
    pair.replica.disk.fault = "full"
    pair.write(2)
    pair.replica.disk.fault = None
    assert pair.fsynced_replicas() == 1
    assert pair.field("aof_rewrites") == rewrites


def test_a_primary_keeps_the_one_large_write_that_has_failed():
    pair = Pair()
    pair.primary.disk.fault = "full"
    assert pair.primary.call("SET", "k", "v" * 2 * LIMIT) == b"OK"
    pair.cluster.run(2000)
    assert len(pair.primary.node.server.aof_buffer.pending) > 2 * LIMIT


def test_a_promoted_node_neither_writes_nor_stops_before_the_rewrite():
    pair = Pair()
    pair.overflow()
    assert pair.replica.call("REPLICAOF", "NO", "ONE") == b"OK"
    assert is_error(pair.replica.call("SET", "k", "v"), b"MISCONF")
    assert is_error(pair.replica.call("SHUTDOWN"), b"ERR")
    pair.replica.disk.fault = None
    pair.until_rewritten()
    assert pair.replica.call("SET", "k", "v") == b"OK"
    assert pair.saved_length() == WRITES + 1


def test_turning_the_aof_off_ends_the_error():
    pair = Pair()
    pair.overflow()
    assert pair.replica.call("REPLICAOF", "NO", "ONE") == b"OK"
    config_set([pair.replica], "appendonly", "no")
    assert pair.replica.call("SET", "k", "v") == b"OK"


def test_a_later_snapshot_is_loaded_instead_of_the_old_aof():
    pair = Pair()
    pair.overflow()
    pair.replica.disk.fault = None
    assert pair.replica.call("SAVE") == b"OK"
    assert pair.saved_length() == WRITES + 1


def test_the_old_files_do_not_count_as_complete_after_a_clean_stop():
    pair = Pair(is_cluster=True)
    pair.overflow()
    replica = pair.replica
    replica.disk.fault = None
    assert replica.node.shutdown(save=None, now=True, force=False) is None
    pair.cluster.until(lambda: not replica.world.alive, 5000)
    replica.start()
    pair.cluster.until(lambda: replica.node.replication.data.state is DataState.CURRENT, 10_000)
    assert logged(replica, "may lack writes that this node has acknowledged")
    assert Connection(pair.cluster, replica).pipeline(["READONLY"], ["LLEN", "list"])[1] == WRITES + 1


def test_a_replica_stops_during_the_rewrite():
    pair = Pair()
    pair.overflow()
    hold_children(pair.replica)
    pair.replica.disk.fault = None
    pair.cluster.run(6000)
    assert pair.field("aof_rewrite_in_progress") == "1"
    assert pair.replica.node.shutdown(save=None, now=True, force=False) is None
    assert pair.saved_length() == 1


def test_a_long_backoff_of_rewrites_ends_when_the_buffer_is_dropped():
    pair = Pair()
    pair.replica.disk.fault = "full"
    for _ in range(3):
        pair.replica.call("BGREWRITEAOF")
        pair.cluster.run(200)
    assert logged(pair.replica, "will retry in 1 minutes")
    pair.overflow()
    pair.replica.disk.fault = None
    pair.until_rewritten()
