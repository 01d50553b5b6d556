"""A simulated sharded cluster with an index, managed by hand."""

from starling.protocol.keyslot import key_slot
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.simulated import Cluster, is_error, standalone

CREATE = "FT.CREATE", "idx", "PREFIX", "1", "doc:", "SCHEMA", "tag", "TAG", "n", "NUMERIC"
TAGGED_SLOT = key_slot(b"b")
"""The first primary owns it."""


class Shards(Cluster):
    def __init__(self, count=3, primaries=3, **settings):
        super().__init__(1, count, cluster_node_timeout="1000", repl_diskless_sync_delay="0", **settings)
        self.form(primaries)
        self.run(2000)
        self.keys = sorted([*(f"doc:{n}" for n in range(20)), *(f"doc:{{b}}{n}" for n in range(5))])
        for number, key in enumerate(self.keys):
            self.ask("HSET", key, "tag", key, "n", str(number))
        assert self.hosts[-1].call(*CREATE) == b"OK"

    def check(self, *hosts, index="idx"):
        """Asserts that each node finds each document once."""
        for host in hosts or self.alive():
            reply = host.call("FT.SEARCH", index, "*", "NOCONTENT", "SORTBY", "tag", "LIMIT", "0", "10000")
            assert reply == [len(self.keys), *map(str.encode, self.keys)], reply

    def join(self):
        new = self.add_host()
        new.call("CLUSTER", "MEET", self.hosts[-2].host, str(PORT))
        self.until(lambda: self.agree() and self.is_ok(new), 10_000)
        return new

    def move_by_key(self, slot, source, target):
        """Yields after each step."""
        steps = [(target, "IMPORTING", source), (source, "MIGRATING", target)]
        for host, state, other in [*steps, (target, "NODE", target), (source, "NODE", target)]:
            if state == "NODE" and host is target:
                for key in source.call("CLUSTER", "GETKEYSINSLOT", str(slot), "100"):
                    assert (
                        source.call("MIGRATE", target.host, str(PORT), key, "0", "5000", "REPLACE") == b"OK"
                    )
                    yield
            assert host.call("CLUSTER", "SETSLOT", str(slot), state, other.node_id) == b"OK"
            yield


def names(host):
    return sorted(host.node.server.search.indexes)


def encoded(argv):
    return [each if type(each) is bytes else str(each) for each in argv]


class Both:
    """Three shards and a single node, which get the same requests."""

    def __init__(self, protocol):
        self.shards, self.single = Shards(), standalone(1)[0]
        self.clients = [each.client(each.hosts[0].host) for each in (self.shards, self.single)]
        self.received = [self.record(client) for client in self.clients]
        for client in self.clients:
            client.call("HELLO", protocol)

    @staticmethod
    def record(client):
        out, received = bytearray(), client.received
        client.received = lambda data: (out.extend(data), received(data))
        return out

    def write(self, *argv):
        if not is_error(self.single.hosts[0].call(*encoded(argv)), b""):
            self.shards.ask(*encoded(argv))

    def compare(self, *argv):
        for client, out in zip(self.clients, self.received, strict=True):
            out.clear()
            client.call(*encoded(argv))
        first, second = (each.partition(b"+execution_time")[0] for each in self.received)
        assert first == second != b"", argv
