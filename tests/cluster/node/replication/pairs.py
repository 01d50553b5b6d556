"""Connects simulated standalone nodes as primary and replica, and compares them."""

from __future__ import annotations

from starling.cluster.node.server import ServerNode
from starling.cluster.store.keyspace import Keyspace
from starling.tools.sim.nodes.cluster import PORT, SimCluster, SimHost
from tests.cluster.node.simulated import standalone


def pair(**settings: str) -> tuple[SimCluster, SimHost, SimHost]:
    cluster, (one, two) = standalone(2, enable_debug_command="yes", **settings)
    one.call("SET", "before", "1")
    start_replica(cluster, two, one)
    cluster.until(lambda: one.call("WAIT", "1", "10") == 1, 10_000)
    return cluster, one, two


def start_replica(cluster: SimCluster, host: SimHost, primary: SimHost) -> None:
    assert host.call("REPLICAOF", primary.host, str(PORT)) == b"OK"
    cluster.until(lambda: host.node.server.replica_side.link_up, 20_000)


def caught_up(one: SimHost, other: SimHost) -> bool:
    ours, theirs = one.node.replication, other.node.replication
    return (ours.id, ours.offset) == (theirs.id, theirs.offset)


def keys(node: ServerNode) -> set[bytes]:
    return {key for database in node.server.databases for key in Keyspace.keys(database)}
