"""Finds directives that should have one value throughout a cluster, but differ between its nodes."""

from __future__ import annotations

from collections.abc import Iterable

from starling.tools.admin.client import AdminError, Client, show

_ACKS = "a failover changes which writes are accepted"
_WHEN_DOWN = "the nodes behave differently while a shard is down"
_COORDINATOR = "the autopilot's policy depends on which node is the coordinator"
_CONSEQUENCES = {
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
_NODES_SHOWN = 3


def differences(clients: Iterable[Client]) -> list[str]:
    """Returns a [WARNING] line for each directive that differs between these nodes."""
    found: dict[str, dict[str, list[str]]] = {name: {} for name in _CONSEQUENCES}
    for client in clients:
        for name, value in _settings(client).items():
            found[name].setdefault(value, []).append(show(client.address))
    return [
        f"[WARNING] {name} differs, so {_CONSEQUENCES[name]}: {_describe(nodes)}."
        for name, nodes in found.items()
        if len(nodes) > 1
    ]


def _settings(client: Client) -> dict[str, str]:
    try:
        *pairs, unsharded = client.call_all(
            [("CONFIG", "GET", name) for name in (*_CONSEQUENCES, "cluster-unsharded")]
        )
    except AdminError:
        return {}  # Some hosted services disable CONFIG.
    values = {name: pair[1].decode() for name, pair in zip(_CONSEQUENCES, pairs, strict=True) if pair}
    if b"yes" not in unsharded:
        values.pop("databases", None)  # It has no effect in a sharded cluster.
    return _IF_UNKNOWN | values


def _describe(nodes: dict[str, list[str]]) -> str:
    """Lists each value with the nodes that have it, the rarest value first."""
    return "; ".join(
        f"{value} on {', '.join(addresses) if len(addresses) <= _NODES_SHOWN else f'{len(addresses)} nodes'}"
        for value, addresses in sorted(nodes.items(), key=lambda item: len(item[1]))
    )
