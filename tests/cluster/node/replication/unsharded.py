"""A simulated unsharded cluster."""

from __future__ import annotations

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.simulated import Cluster


class Unsharded(Shard):
    """`primary` and `replicas` are the nodes that the cluster was founded with in those roles."""

    def __init__(self, count=3, seed=1, **settings):
        self.changed, self.written = {}, []
        defaults = {
            "cluster_unsharded": "yes",
            "cluster_seeds": " ".join(f"10.0.0.{number}:{PORT}" for number in (1, 2, 3)),
            "cluster_settle_ms": "300",
            "cluster_replace_after_ms": "5000",
            "cluster_node_timeout": "3000",
            "cluster_write_acks": "1",
            "repl_diskless_sync_delay": "0",
        }
        Cluster.__init__(self, seed, count, **defaults | settings)
        self.until(lambda: all(host.core.is_ok and host.core.owners[0] for host in self.hosts), 10_000)
        self.primary = self.owner()
        self.replicas = [host for host in self.hosts if host.node.core.me.is_replica]
        self.replica = self.replicas[0]
        self.settle()

    def voters(self):
        """Returns the hosts that the primary lists as voters, with None for an id that no host has."""
        by_id = {host.node.core.me.node_id: host for host in self.hosts}
        return [by_id.get(each) for each in self.owner().node.core.voters.ids]

    def _is_settled(self, host):
        me = host.node.core.me
        return super()._is_settled(host) or not (me.is_replica or me.claims)


def running(count=3, **settings):
    cluster = Unsharded(count, **settings)
    cluster.write()
    cluster.run(1000)
    return cluster
