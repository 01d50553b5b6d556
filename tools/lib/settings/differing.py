"""Finds drift: directives, users and function libraries that differ between the nodes of a cluster."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from starling.cluster.spec.options import DIRECTIVES
from starling.tools.lib.settings.state import DIRECTIVE, USER, NodeSettings
from starling.tools.lib.settings.values import are_equal

_ACKS = "a failover changes which writes are accepted"
_WHEN_DOWN = "the nodes behave differently while a shard is down"
_COORDINATOR = "the autopilot's policy depends on which node is the coordinator"
CONSEQUENCES = {
    "cluster-node-timeout": "a primary that is cut off may accept writes after it was failed over",
    "cluster-write-acks": "a failover may lose acknowledged writes",
    "cluster-write-acks-timeout-ms": _ACKS,
    "min-replicas-to-write": _ACKS,
    "min-replicas-max-lag": _ACKS,
    "cluster-require-full-coverage": _WHEN_DOWN,
    "cluster-allow-reads-when-down": _WHEN_DOWN,
    "cluster-allow-pubsubshard-when-down": _WHEN_DOWN,
    "cluster-preferred-endpoint-type": "clients are redirected to different kinds of address",
    "cluster-databases": "keys in the additional databases cannot be replicated or migrated",
    "databases": "a replica that lacks a database in use cannot stay in sync",
    "proto-max-bulk-len": "large values cannot be migrated to every node",
    "tls-cluster": "the nodes cannot connect to each other",
    "tls-replication": "replicas may be unable to connect to their primary",
    "cluster-balance": _COORDINATOR,
    "cluster-replace-after-ms": _COORDINATOR,
}
_IF_UNKNOWN = {"cluster-write-acks": "0", "cluster-databases": "1"}
"""The value that a server without the directive, such as Redis, behaves as if it had."""


def differing(kind: str, nodes: Sequence[NodeSettings]) -> dict[str, dict[str, str | None]]:
    """Returns each node's value for the names of one kind that differ."""
    held = {each.node: _compared(kind, each.values[kind]) for each in nodes if kind in each.values}
    releases = defaultdict(list)
    for each in nodes:
        releases[each.release].append(each.node)
    found = {}
    for name in sorted(set().union(*held.values()), key=lambda name: (name not in CONSEQUENCES, name)):
        # A server that lacks a directive has no opinion on it.
        by_node = {node: own.get(name) for node, own in held.items() if name in own or kind != DIRECTIVE}
        groups = ([by_node[node] for node in group if node in by_node] for group in releases.values())
        is_equal = all(are_equal(kind, name, group) for group in groups)
        if not (is_equal and are_equal(kind, name, by_node.values(), across_releases=True)):
            found[name] = by_node
    # ACL SETUSER leaves an outdated requirepass behind, which has no effect.
    has_users = kind == DIRECTIVE and all(USER in each.values for each in nodes if each.node in held)
    if has_users and "requirepass" in found and "default" not in differing(USER, nodes):
        del found["requirepass"]
    return found


def _compared(kind: str, values: dict[str, str]) -> dict[str, str]:
    """Leaves out the directives that are specific to a node."""
    if kind != DIRECTIVE:
        return values
    names = {name for name, option in DIRECTIVES.items() if option.shared} | CONSEQUENCES.keys()
    has_one_shard = values.get("cluster-unsharded") == "yes" or values.get("cluster-shards") == "1"
    # Only one of the two sets the number of databases.
    names.remove("cluster-databases" if has_one_shard else "databases")
    return {name: value for name, value in (_IF_UNKNOWN | values).items() if name in names}
