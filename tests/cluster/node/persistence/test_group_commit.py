"""Tests that clients which wait for each reply share their fsyncs."""

import pytest

from starling.tools.sim.nodes.world import SimAppendFile
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import formed_cluster, power_off, standalone

CLIENTS = 8


class Writer(Connection):
    """Increments a counter of its own after each reply, while `is_active`."""

    def __init__(self, cluster, host, key):
        super().__init__(cluster, host)
        self.key, self.is_active = key, True
        self.send("INCR", key)

    def received(self, data):
        super().received(data)
        if self.is_active:
            self.send("INCR", self.key)


class Shard:
    def __init__(self, nodes):
        if nodes == 1:
            self.cluster, _ = standalone(1, real_defaults=True)
        else:
            self.cluster = formed_cluster(nodes, primaries=1, real_defaults=True, cluster_write_acks="auto")
        self.primary, *self.replicas = self.hosts = self.cluster.hosts
        if self.replicas:
            members = {host.node.core.me.node_id for host in self.replicas}
            self.cluster.until(lambda: members <= {*(self.primary.node.core.agreed_in_sync or ())}, 30_000)
        for host in self.hosts:
            host.disk.sync_us = 5000
        self.writers = [Writer(self.cluster, self.primary, f"key{index}") for index in range(CLIENTS)]
        self.cluster.run(1000)

    @property
    def is_delaying(self):
        return self.primary.node.persistence.aof.group_commit.is_delaying

    def answered(self):
        return sum(len(each.replies) for each in self.writers)

    def stop_during_delay(self):
        """Leaves one write waiting for clients that never return."""
        for each in self.writers[1:]:
            each.is_active = False
        self.cluster.until(lambda: self.is_delaying, 100)
        self.writers[0].is_active = False


def counted(host):
    """Returns the sum of the counters in a node's memory, whether or not it is safe."""
    database = host.node.server.databases[0]
    return sum(int(database.string(b"key%d" % index)) for index in range(CLIENTS))


@pytest.mark.parametrize("nodes", [1, 3])
def test_each_fsync_of_each_node_covers_all_clients(nodes, monkeypatch):
    shard, syncs, sync = Shard(nodes), [], SimAppendFile.sync
    monkeypatch.setattr(SimAppendFile, "sync", lambda file: (syncs.append(file), sync(file))[1])
    before = shard.answered()
    shard.cluster.run(500)
    assert (shard.answered() - before) / max(map(syncs.count, {*syncs})) > 0.9 * CLIENTS


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_delay_ends_without_further_requests(nodes):
    shard = Shard(nodes)
    shard.stop_during_delay()
    shard.cluster.run(30)
    assert not shard.is_delaying
    assert {counted(host) for host in shard.hosts} == {shard.answered()}


def test_replicas_get_the_delayed_writes_while_the_disk_of_the_primary_hangs():
    shard = Shard(3)
    shard.cluster.until(lambda: shard.primary.node.persistence.aof.queue.batch, 100)
    shard.primary.disk.fault = "hanging-fsync"
    shard.writers[0].send("INCR", "key0")
    shard.cluster.run(30)
    assert {counted(host) for host in shard.replicas} == {counted(shard.primary)}


@pytest.mark.parametrize("policy", ["everysec", "no"])
def test_another_policy_ends_a_delay(policy):
    shard = Shard(3)
    shard.stop_during_delay()
    assert shard.primary.call("CONFIG", "SET", "appendfsync", policy) == b"OK"
    shard.cluster.run(200)
    assert {counted(host) for host in shard.hosts} == {shard.answered()}


def test_a_power_cut_during_a_delay_loses_no_answered_write():
    shard = Shard(1)
    shard.stop_during_delay()
    power_off(shard.hosts, shard.cluster.simulation.random)
    shard.primary.start()
    shard.cluster.run(200)
    for each in shard.writers:
        assert int(shard.primary.call("GET", each.key)) >= each.replies[-1]
