"""A simulated cluster that is founded with one shard, and can grow."""

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.autopilot.managed import SETTINGS
from tests.cluster.node.simulated import Cluster
from tests.cluster.node.standalone.clients import STANDALONE
from tests.cluster.node.standalone.routing.cluster import Routed


class Growing(Routed):
    """One shard of three members, and three spares."""

    def __init__(self, seed=1, **settings):
        defaults = {
            "cluster_seeds": " ".join(f"10.0.0.{number}:{PORT}" for number in (1, 2, 3)),
            "cluster_shards": "1",
            "cluster_write_acks": "auto",
            "standalone_port": str(STANDALONE),
        }
        Cluster.__init__(self, seed, 6, **SETTINGS | defaults | settings)
        self._await_layout([2])

    def _await_layout(self, layout):
        self.until(lambda: self.layout() == layout and self.is_stable(), 120_000)
        self.shards = sorted(
            (host for host in self.alive() if host.node.core.me.owned),
            key=lambda host: not host.node.core.me.owned & 1,
        )
        self.home = self.shards[0]

    def start_growth(self, spread="1", shards=3):
        request = "CLUSTER", "SHAPE", "SET", "SHARDS", str(shards), "REPLICAS", "1", "SPREAD", spread
        assert self.home.call(*request) == b"OK"

    def grow(self, spread="1", shards=3):
        self.start_growth(spread, shards)
        self._await_layout([1] * shards)
        return self

    def shrink(self):
        assert self.home.call("CLUSTER", "SHAPE", "SET", "SHARDS", "1", "REPLICAS", "2") == b"OK"
        self.until(lambda: not any(host.node.server.is_sharded for host in self.alive()), 120_000)
        self._await_layout([2])
