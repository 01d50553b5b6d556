"""A simulated sharded cluster with standalone-port."""

from itertools import count

from starling.protocol.keyslot import key_slot
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.autopilot.managed import SETTINGS, Managed
from tests.cluster.node.simulated import Cluster
from tests.cluster.node.standalone.clients import STANDALONE, Client


class Routed(Managed):
    """Three shards, founded from seeds."""

    def __init__(self, nodes=3, replicas=0, seed=1, **settings):
        defaults = {
            "cluster_seeds": " ".join(f"10.0.0.{number}:{PORT}" for number in (1, 2, 3)),
            "cluster_shards": "3",
            "cluster_replicas": str(replicas),
            "cluster_write_acks": str(replicas),
            "standalone_port": str(STANDALONE),
        }
        Cluster.__init__(self, seed, nodes, **SETTINGS | defaults | settings)
        self.until(lambda: self.layout() == [replicas] * 3 and self.is_stable(), 30_000)
        self.shards = [host for host in self.hosts if host.node.core.me.owned]

    def plain(self, host=None):
        return Client(self, host or self.shards[0])

    def key_on(self, host, prefix="k"):
        keys = (f"{prefix}{number}" for number in count())
        return next(key for key in keys if host.node.core.me.owned >> key_slot(key.encode()) & 1)

    def shard_keys(self):
        """Returns a key of each shard. The first is on the default entry node."""
        return [self.key_on(host) for host in self.shards]


def replica_of(cluster, primary):
    return next(host for host in cluster.hosts if host.core.me.primary_id == primary.node_id)


def ask(client, *lines):
    """Sends a pipeline, and takes its replies."""
    replies = client.pipeline(*(line.split() for line in lines))
    client.replies.clear()
    return replies


def scan(client, *options, cursor=b"0"):
    found = []
    while True:
        cursor, keys = client.call("SCAN", cursor, *options)
        found += keys
        if cursor == b"0":
            return found
