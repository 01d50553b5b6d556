"""Reconstructs how each rumor, a gossiped update about one node, spread through the cluster.

Each Starling node reports in CLUSTER RUMORS when and from whom it received each rumor.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeAlias

from starling.tools.lib.client.connection import Address, Client, ServerError
from starling.tools.lib.live.monitor import NodeStatus
from starling.tools.lib.nodes.topology import Member

_KEPT = 500
"""How many rumors (gossip updates) the dashboard remembers. This is more than the nodes report in one poll. A
lower limit could discard a rumor before every node has reported receiving it.
"""
_SHOWN = 20
_SETTLING_S = 1.0
"""How long to wait for all nodes to report receiving a rumor (a gossip update) before the dashboard shows it.
All nodes are polled at the same moment, so their reports arrive within this time.
"""

_Key: TypeAlias = tuple[str, str, int]


class Delivery(NamedTuple):
    """The arrival of a rumor at one node. `sender` is empty for the node where it originated."""

    receiver: str
    sender: str
    at_ms: int


@dataclass
class Rumor:
    """One gossiped update about a node, and which nodes have received it so far.

    `fields` comes from CLUSTER RUMORS. `due_s` is the time.monotonic() value from which the dashboard may
    show it, and `alive` is the number of nodes that were responding at that time.
    """

    fields: dict[str, Any]
    due_s: float
    alive: int = 0
    deliveries: dict[str, Delivery] = field(default_factory=dict)


class Rumors:
    """Collects the nodes' latest rumors. Each node's polling thread calls poll() for it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._last_ids: dict[Address, int] = {}
        self._rumors: dict[_Key, Rumor] = {}

    def poll(self, node: NodeStatus, client: Client) -> None:
        """Reads a node's CLUSTER RUMORS since the previous call. Raises AdminError if it is unreachable."""
        last_id = self._last_ids.get(node.address, 0)
        if last_id < 0:
            return
        try:
            rows = client.call("CLUSTER", "RUMORS", last_id)
            receiver = client.text("CLUSTER", "MYID") if rows else ""
        except ServerError:
            self._last_ids[node.address] = -1  # redis-server has no CLUSTER RUMORS, so do not ask again.
            return
        for row in rows:
            fields = {name.decode(): _text(value) for name, value in zip(row[::2], row[1::2], strict=True)}
            self._last_ids[node.address] = fields.pop("id")
            self._add(receiver, fields)

    def _add(self, receiver: str, fields: dict[str, Any]) -> None:
        delivery = Delivery(receiver, fields.pop("from", ""), fields.pop("time"))
        key = (fields["rumor"], fields["node"], fields["version"])
        with self._lock:
            if key not in self._rumors:
                self._rumors[key] = Rumor(fields, time.monotonic() + _SETTLING_S)
                if len(self._rumors) > _KEPT:
                    del self._rumors[next(iter(self._rumors))]
            self._rumors[key].deliveries.setdefault(receiver, delivery)

    def to_json(
        self, names: Mapping[str, str], alive: int, members: Iterable[Member]
    ) -> list[dict[str, Any]]:
        """Returns recent rumors (gossip updates) for the dashboard, oldest first. Of several rumors of the
        same kind about the same node, only the latest is included. One that the present `members`
        contradict is left out if it is about a role, and otherwise marked as outdated.

        Each entry lists the rumor's deliveries: the sender, the receiver and the delay in milliseconds.
        `alive` is the number of nodes that currently respond.
        """
        by_id = {member.id: member for member in members}
        with self._lock:
            due = [rumor for rumor in self._rumors.values() if rumor.due_s <= time.monotonic()]
            latest: dict[tuple[str, str], Rumor] = {}
            # A node that returns can hear an old rumor after a newer one has spread, so the version decides.
            for rumor in sorted(due, key=lambda each: (each.fields["version"], _origin_ms(each))):
                rumor.alive = rumor.alive or alive
                if not self._is_redundant(rumor):
                    latest[rumor.fields["rumor"], rumor.fields["node"]] = rumor
            shown = [
                _to_json(rumor, names) | {"is_outdated": not holds}
                for rumor in sorted(latest.values(), key=_origin_ms)
                if (holds := _holds(rumor.fields, by_id)) or rumor.fields["rumor"] != "claim"
            ]
            return shown[-_SHOWN:]

    def _is_redundant(self, rumor: Rumor) -> bool:
        """Whether the dashboard should hide this gossip update because another one already covers it.

        An update that only says "node A is alive" is hidden if A also announced its slots or role with the
        same version number.
        """
        fields = rumor.fields
        return fields["rumor"] == "member" and ("claim", fields["node"], fields["version"]) in self._rumors


def _origin_ms(rumor: Rumor) -> int:
    return min(delivery.at_ms for delivery in rumor.deliveries.values())


def _holds(fields: Mapping[str, Any], members: Mapping[str, Member]) -> bool:
    """Whether a rumor is still true. Slot counts are not compared, since they lag behind during a reshard."""
    if (member := members.get(fields["node"])) is None:
        return bool(fields["rumor"] == "fail")
    if fields["rumor"] == "claim":
        return (fields.get("primary"), bool(fields.get("slots"))) == (member.primary_id, bool(member.slots))
    return bool(member.flags & {"fail", "fail?"}) == (fields["rumor"] in ("fail", "doubt"))


def _to_json(rumor: Rumor, names: Mapping[str, str]) -> dict[str, Any]:
    fields, origin_ms = rumor.fields, _origin_ms(rumor)
    # A node that has just started records nothing until it is polled, but its receivers name it.
    unreported = {each.sender for each in rumor.deliveries.values()} - {"", *rumor.deliveries}
    deliveries = [Delivery(sender, "", origin_ms) for sender in sorted(unreported)]
    deliveries += sorted(rumor.deliveries.values(), key=lambda delivery: delivery.at_ms)
    return {
        "key": f"{fields['rumor']} {fields['node']} {fields['version']}",
        "kind": fields["rumor"],
        "text": _describe(fields, names),
        "time": origin_ms,
        "alive": max(rumor.alive, len(deliveries)),
        "tellings": [(one.receiver, one.sender, one.at_ms - origin_ms) for one in deliveries],
    }


def _text(value: Any) -> Any:
    return value.decode() if isinstance(value, bytes) else value


def _describe(fields: Mapping[str, Any], names: Mapping[str, str]) -> str:
    def name(node_id: str) -> str:
        return names.get(node_id, node_id[:8])

    node = name(fields["node"])
    match fields["rumor"]:
        case "fail":
            return f"{node} is dead"
        case "doubt":
            return f"{node} is suspected (PFAIL)"
        case "claim" if "primary" in fields:
            return f"{node} is a replica of {name(fields['primary'])}"
        case "claim":
            return f"{node} owns {fields['slots']} slot{'s' * (fields['slots'] != 1)}"
        case _:
            return f"{node} is alive"
