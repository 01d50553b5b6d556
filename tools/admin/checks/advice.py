"""Points out settings that work, but are less safe than an operator would expect."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from starling.tools.admin.client import AdminError, Client, info, show
from starling.tools.admin.common.units import first_few
from starling.tools.admin.members.joining import has_open_bus, needs_login

_LISTED_MAX = 3


def too_few_replicas(clients: Iterable[Client]) -> list[str]:
    """Warns of the primaries among these nodes that lack replicas for cluster-write-acks, or need all."""
    refusing, at_risk = [], []
    for client in clients:
        with suppress(AdminError):
            fields = info(client, "replication")
            if fields.get("write_acks_status") == "noreplicas":
                refusing.append(show(client.address))
            if 0 < int(fields.get("write_acks", 0)) == int(fields.get("connected_slaves", 0)):
                at_risk.append(show(client.address))
    warnings = []
    if refusing:
        warnings.append(
            f"[WARNING] Writes are refused by {first_few(sorted(refusing), _LISTED_MAX)}: too few replicas "
            "are in sync for cluster-write-acks. Unless one is syncing, restart or add a replica."
        )
    if at_risk:
        warnings.append(
            f"[WARNING] cluster-write-acks needs every replica of {first_few(sorted(at_risk), _LISTED_MAX)}. "
            "After a failover or the loss of a replica, such a shard refuses writes until another node has "
            "synced. Give it one more replica."
        )
    return warnings


def open_bus(clients: Iterable[Client]) -> list[str]:
    """Warns if a password protects these nodes, but nothing protects their cluster bus."""
    for client in clients:
        with suppress(AdminError):
            if has_open_bus(client) and needs_login(client):
                return [
                    "[WARNING] The cluster has a password, but neither cluster-secret nor tls-cluster. Any "
                    "host that reaches a bus port can forge messages, and so obtain the data and passwords. "
                    "docs/security.md shows how to add cluster-secret without downtime."
                ]
            break  # Nodes whose bus settings differ cannot communicate, so one answer is enough.
    return []


def slow_failover(client: Client) -> list[str]:
    """Says how to turn on cluster-fast-failover, if a new cluster that is managed by hand lacks it."""
    with suppress(AdminError):
        if client.call("CONFIG", "GET", "cluster-fast-failover")[1:] == [b"no"]:
            return [
                "A crashed primary is replaced only after cluster-node-timeout. To replace it at once, run:",
                f"  starling config set {show(client.address)} cluster-fast-failover yes",
            ]
    return []
