"""A simulated cluster with helpers for restarting the nodes of its first shard."""

from __future__ import annotations

from tests.cluster.node.simulated import Cluster, crash_all, is_error, start_all

KEY = "{06S}list"  # This key hashes to slot 0.
TIMEOUT_MS = 3000
AOF = {"appendonly": "yes", "appendfsync": "always"}
ASYNC = {"appendonly": "yes", "cluster_write_acks": "0"}


class Shard(Cluster):
    """A simulated cluster for failover tests. `primary` and `replicas` are the nodes that start in those
    roles in its first shard; the attributes do not change on failover.
    """

    def __init__(self, shards=3, replicas=1, seed=1, **settings):
        self.changed = {}
        """Directive overrides for the nodes that are started from now on."""
        settings = {"cluster_node_timeout": str(TIMEOUT_MS), "repl_diskless_sync_delay": "0"} | settings
        super().__init__(seed, shards * (1 + replicas), **settings)
        self.form(primaries=shards)
        self.primary, *self.replicas = self.hosts[::shards]
        self.replica = self.replicas[0]
        self.written = []
        self.settle()

    def options(self, **settings):
        options = super().options(**settings)
        for name, value in self.changed.items():
            options.set(name, value.split())
        return options

    def settle(self, timeout_ms=30_000):
        """Waits until every running node is healthy and every running replica is in sync."""
        self.until(lambda: all(map(self._is_settled, self.alive())), timeout_ms)
        self.run(100)

    def _is_settled(self, host):
        node = host.node
        if node.core.me.is_replica:
            return node.core.is_ok and node.server.replica_side.link_up and not node.replication.is_stale
        return node.core.is_ok and not node.server.lacks_in_sync_replicas

    def write(self, count=3):
        for _ in range(count):
            value = b"%d" % len(self.written)
            assert self.owner().call("RPUSH", KEY, value) == len(self.written) + 1
            self.written.append(value)
        self.run(50)

    def owner(self):
        owners = [host for host in self.alive() if host.node.core.me.owned & 1]
        return max(owners, key=lambda host: host.node.core.me.config_epoch)

    def restart(self, *hosts, files=None):
        """Kills the given simulated nodes (kill -9) and starts them again. `files`, if given, replaces the
        RDB and AOF files of the first of them.
        """
        crash_all(hosts)
        if files is not None:
            put_files(hosts[0], files)
        self.run(20)
        start_all(hosts)

    def assert_nothing_lost(self):
        self.settle()
        for host in (self.primary, *self.replicas):
            if host.world.alive:
                assert self.held_by(host) == self.written, host.host

    def held_by(self, host):
        client = self.client(host.host)
        client.call("READONLY")
        reply = client.call("LRANGE", KEY, "0", "-1")
        client.close()
        return reply


def data_files(host):
    return {name: data for name, data in host.disk.contents.items() if not name.startswith("nodes.conf")}


def put_files(host, files):
    for name in data_files(host):
        del host.disk.contents[name]
    host.disk.contents.update(files)


def is_down(reply):
    return is_error(reply, b"CLUSTERDOWN")
