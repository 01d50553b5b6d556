"""A simulated unsharded cluster with AOFs, and helpers that edit those files."""

from random import Random

from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import power_off

SETTINGS = {"appendonly": "yes", "repl_backlog_size": "16kb", "enable_debug_command": "yes"}


class Nodes(Unsharded):
    def __init__(self, **settings):
        super().__init__(**SETTINGS | settings)
        self.until(lambda: all(host.node.persistence.aof.matches_memory for host in self.hosts), 5000)
        self.write()
        self.run(1500)
        self.full_syncs = 0
        self.on_log = self._count

    def _count(self, _host, line):
        self.full_syncs += "Full resync from" in line

    def write_much(self):
        """Overflows the backlog with all that makes the stream differ from the AOF."""
        client = self.client(self.owner().host)
        for database, size in enumerate((10, 100_000, 700_000, 50)):
            client.call("SELECT", str(database))
            client.call("PUBLISH", "channel", b"secret" * (size // 6))
            client.call("APPEND", "text", b"x" * size)
            assert client.call("EVAL", "redis.call('INCR', 'n') return redis.call('INCR', 'n')", "0") > 0

    def rewrite(self):
        for host in self.alive():
            host.call("BGREWRITEAOF")
        self.until(
            lambda: not any(host.node.persistence.aof_rewriter.is_running for host in self.alive()), 5000
        )

    def stop(self, how, *hosts):
        for host in hosts:
            if how == "stop":
                self.send(host.host, "SHUTDOWN")
                self.until(lambda host=host: not host.world.alive, 20_000)
            elif how == "kill":
                host.crash()
            else:
                power_off([host], Random(1))

    def await_successor(self):
        self.until(lambda: any(host.core.me.owned for host in self.alive()), 20_000)
        self.settle()

    def check(self, full_syncs=0):
        self.settle()
        assert self.owner().call("INCR", "checks") > 0
        self.run(3000)
        assert len({host.call("DEBUG", "DIGEST") for host in self.hosts}) == 1
        assert self.full_syncs == full_syncs


def increments(host):
    return sorted(name for name in host.disk.contents if name.endswith(".incr.aof"))


def append_unsynced(host, data):
    host.world.open_append(increments(host)[-1]).write(data)


def edit(host, old, new, name=None):
    name = name or increments(host)[-1]
    assert old in host.disk.contents[name]
    host.disk.contents[name] = host.disk.contents[name].replace(old, new)
