"""Complete simulated servers that find each other through seed names."""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.tools.sim.nodes.cluster import SimCluster, SimHost
from starling.tools.sim.nodes.world import SimDisk

LIMIT_MS = 90_000


class Seeded(SimCluster):
    """Nodes named n1, n2, ... in DNS, of which the first three are the seeds of a cluster of three shards."""

    def __init__(self, count: int = 6, seed: int = 1, **settings: str) -> None:
        defaults = {
            "cluster_seeds": "n1:7000 n2:7000 n3:7000",
            "cluster_shards": "3",
            "cluster_settle_ms": "1000",
            "cluster_node_timeout": "2000",
            "hz": "1",
        }
        super().__init__(seed, count, **defaults | settings)
        self.network.names.update({f"n{number}": f"10.0.0.{number}" for number in range(1, 20)})

    def run(self, duration_ms: int) -> None:
        self.simulation.run_until(lambda: False, duration_ms)

    def founded_ids(self) -> set[str]:
        return {
            core(host).management.cluster_id for host in self.alive() if not core(host).management.is_founding
        } - {""}

    def is_whole(self) -> bool:
        """Returns whether all running nodes serve in one cluster and know each other."""
        cores = [core(host) for host in self.alive()]
        return all(each.is_ok for each in cores) and all(
            other.me.node_id in each.peers for each in cores for other in cores
        )

    def until_whole(self) -> None:
        self.until(self.is_whole, LIMIT_MS)

    def until_reason(self, host: SimHost, text: str) -> None:
        self.until(lambda: text in core(host).discovery.reason, LIMIT_MS)


def core(host: SimHost) -> Core:
    assert host.node.core is not None
    return host.node.core


def restart(host: SimHost, **settings: str) -> None:
    host.crash()
    host.settings |= settings
    host.start()


def wipe(host: SimHost, **settings: str) -> None:
    host.crash()
    host.disk = SimDisk()
    host.settings |= settings
    host.start()


def has_logged(host: SimHost, text: str) -> bool:
    return any(text in line for line in host.world.lines)


def remove(cluster: Seeded, host: SimHost) -> None:
    """Kills a node, and has the others remove it as they do on the coordinator's decision."""
    host.crash()
    for other in cluster.alive():
        member = core(other)
        member.management.removed |= {core(host).me.node_id}
        member._components.membership.drop_removed()
