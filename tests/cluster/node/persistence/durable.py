"""A simulated standalone node with the default `appendfsync always`."""

from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import info_fields, is_error, power_off, standalone

NOT_STORED = b"UNCERTAIN The write could not be stored"


class Node:
    """The first host has the keys `old` and `list`."""

    def __init__(self, count=1, **settings):
        self.cluster, (self.host, *self.others) = standalone(count, real_defaults=True, **settings)
        self.client = self.connect()
        assert self.client.pipeline(["SET", "old", "1"], ["RPUSH", "list", "a"]) == [b"OK", 1]
        self.client.replies.clear()

    def connect(self):
        return Connection(self.cluster, self.host)

    def fail(self, fault="full"):
        self.host.disk.fault = fault
        reply = self.client.call("RPUSH", "list", "b")
        assert is_error(reply, NOT_STORED)
        assert reply.endswith(b"It may have been applied, and may still be lost.")

    def field(self, name):
        return info_fields(self.host.call("INFO", "persistence"))[name]

    def repair(self, timeout_ms=1500):
        self.host.disk.fault = None
        self.cluster.until(lambda: not self.host.node.server.aof_buffer.error, timeout_ms)

    def list_after_power_cut(self):
        self.host.disk.fault = None
        power_off([self.host], self.cluster.simulation.random)
        self.host.start()
        self.cluster.run(100)
        return self.host.call("LRANGE", "list", "0", "-1")

    def add_replica(self):
        (replica,) = self.others
        assert replica.call("REPLICAOF", self.host.host, str(self.host.port)) == b"OK"
        self.cluster.until(lambda: replica.node.replication.synced_offset >= 0, 10_000)
        self.cluster.until(lambda: not replica.node.replication.is_stale, 10_000)
        self.cluster.run(1500)
        return replica
