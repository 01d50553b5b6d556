"""The tables of nodes and databases that take the place of the slot ring while no database is spread."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any

from starling.tools.lib.client.connection import Address, Client, ServerError
from starling.tools.lib.live.monitor import ClusterMonitor, NodeStatus
from starling.tools.lib.nodes.write_acks import parse_write_acks

_PORTS = {"standalone": "standalone", "standalone-replica": "reads", "sentinel": "Sentinel"}
"""The label of each kind of client port, by the start of its directives."""
_DIRECTIVES = {
    f"{kind}{infix}-port": f"{label}{suffix}"
    for kind, label in _PORTS.items()
    for infix, suffix in (("", ""), ("-tls", " TLS"))
}


class Tables:
    """Each node's polling thread calls poll() for it."""

    def __init__(self) -> None:
        self._ports: dict[Address, list[tuple[str, int]]] = {}

    def poll(self, node: NodeStatus, client: Client) -> None:
        if not node.spread:
            with suppress(ServerError):  # The user may lack the permission.
                reply = [each.decode() for each in client.call("CONFIG", "GET", *_DIRECTIVES)]
                ports = dict(zip(reply[::2], map(int, reply[1::2]), strict=True))
                self._ports[node.address] = [
                    (label, ports[name]) for name, label in _DIRECTIVES.items() if ports.get(name)
                ]

    def to_json(self, monitor: ClusterMonitor) -> dict[str, Any] | None:
        if monitor.is_standalone or monitor.reference_node.spread:
            return None
        status = monitor.autopilot
        in_sync = {each.id: each.in_sync for each in status.members} if status else {}
        primary = next((monitor.of(each) for each in monitor.members if each.slots), None)
        fields = primary.fields if primary and not primary.error else {}
        acks = parse_write_acks(fields.get("write_acks"))
        return {
            "nodes": {
                member.id: {
                    "ports": self._ports.get(member.address, []),
                    "in_sync": in_sync.get(member.id),
                    "maxmemory": monitor.of(member).number("maxmemory"),
                }
                for member in monitor.members
            },
            "write_acks": acks.required,
            "waits_for_replicas": acks.is_on,
            "lacks_replicas": fields.get("write_acks_status") == "noreplicas",
            "databases": _databases(fields) if fields else None,
        }


def _databases(fields: dict[str, str]) -> list[list[int]]:
    """Returns the index, the keys and the keys with a TTL of each database in use."""
    found = (re.match(r"db(\d+):keys=(\d+),expires=(\d+)", ":".join(each)) for each in fields.items())
    return [[*map(int, match.groups())] for match in found if match]
