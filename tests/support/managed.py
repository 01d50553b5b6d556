"""A simulated self-managing cluster, for tests of its commands and tools."""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.tools.sim.nodes.cluster import PORT, SimCluster, SimHost

SEEDS = " ".join(f"10.0.0.{number}:{PORT}" for number in (1, 2, 3))


def core_of(host: SimHost) -> Core:
    assert host.node.core is not None
    return host.node.core


def id_of(host: SimHost) -> str:
    return core_of(host).me.node_id


def blank_nodes(count: int, replicas: int = 0, **settings: str) -> SimCluster:
    """Starts nodes that want three shards."""
    shape = {"cluster_shards": "3", "cluster_replicas": str(replicas), "cluster_seeds": SEEDS}
    timing = {"cluster_node_timeout": "1000", "cluster_settle_ms": "500"}
    return SimCluster(1, count, **(shape | timing | settings))


def wait_stable(cluster: SimCluster) -> None:
    cluster.until(lambda: all(core_of(host).autopilot.state == "stable" for host in cluster.alive()), 120_000)


def stable_cluster(count: int, replicas: int = 0, **settings: str) -> SimCluster:
    """Returns three shards. The nodes that are left over are spares."""
    cluster = blank_nodes(count, replicas, **settings)
    wait_stable(cluster)
    return cluster


def coordinator_of(cluster: SimCluster) -> SimHost:
    return next(host for host in cluster.alive() if core_of(host).autopilot.is_coordinator)


def spare_of(cluster: SimCluster) -> SimHost:
    return next(
        host for host in cluster.alive() if not (core_of(host).me.owned or core_of(host).me.is_replica)
    )
