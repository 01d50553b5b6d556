"""How rumors travel: who told whom, put together from what each node has heard (CLUSTER RUMORS)."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeAlias

from starling.tools.admin.client import Address, Client, ServerError
from starling.tools.live.monitor import NodeStatus

_KEPT = 500
"""More than all nodes tell at once: what one tells last must not push out what another has yet to tell."""
_SHOWN = 20
_SETTLING_S = 1.0
"""All nodes are asked at the same moment: what they say of one rumor comes within this time."""

_Key: TypeAlias = tuple[str, str, int]


class Telling(NamedTuple):
    """A node has heard a rumor; nobody told it where the rumor began."""

    hearer: str
    teller: str
    at_ms: int


@dataclass
class Rumor:
    """A rumor and its way so far. `fields` are those of CLUSTER RUMORS; `due_s` is when it may be shown, and
    `alive` how many nodes answered then."""

    fields: dict[str, Any]
    due_s: float
    alive: int = 0
    tellings: dict[str, Telling] = field(default_factory=dict)


class Rumors:
    """The latest rumors. `poll` reads on from where a node was left; it is called by the nodes' threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._last_ids: dict[Address, int] = {}
        self._rumors: dict[_Key, Rumor] = {}

    def poll(self, node: NodeStatus, client: Client) -> None:
        """Raises AdminError."""
        last_id = self._last_ids.get(node.address, 0)
        if last_id < 0:
            return
        try:
            hearer, rows = client.call_all([("CLUSTER", "MYID"), ("CLUSTER", "RUMORS", last_id)])
        except ServerError:
            self._last_ids[node.address] = -1  # As any redis-server.
            return
        for row in rows:
            fields = {name.decode(): _text(value) for name, value in zip(row[::2], row[1::2], strict=True)}
            self._last_ids[node.address] = fields.pop("id")
            self._add(hearer.decode(), fields)

    def _add(self, hearer: str, fields: dict[str, Any]) -> None:
        telling = Telling(hearer, fields.pop("from", ""), fields.pop("time"))
        key = (fields["rumor"], fields["node"], fields["version"])
        with self._lock:
            if key not in self._rumors:
                self._rumors[key] = Rumor(fields, time.monotonic() + _SETTLING_S)
                if len(self._rumors) > _KEPT:
                    del self._rumors[next(iter(self._rumors))]
            self._rumors[key].tellings.setdefault(hearer, telling)

    def to_json(self, names: Mapping[str, str], alive: int) -> list[dict[str, Any]]:
        """Ready for JSON: the latest of each kind about each node, in order, and who heard it from whom after
        how many ms. `alive` is how many nodes answer now."""
        with self._lock:
            due = [rumor for rumor in self._rumors.values() if rumor.due_s <= time.monotonic()]
            latest: dict[tuple[str, str], Rumor] = {}
            for rumor in sorted(due, key=_begun_ms):
                rumor.alive = rumor.alive or alive
                if not self._goes_along(rumor):
                    about = (rumor.fields["rumor"], rumor.fields["node"])
                    latest.pop(about, None)
                    latest[about] = rumor
            return [_shown(rumor, names) for rumor in list(latest.values())[-_SHOWN:]]

    def _goes_along(self, rumor: Rumor) -> bool:
        """Whether it only says that a node is alive, and another one tells more of the same moment."""
        fields = rumor.fields
        return fields["rumor"] == "member" and ("claim", fields["node"], fields["version"]) in self._rumors


def _begun_ms(rumor: Rumor) -> int:
    return min(telling.at_ms for telling in rumor.tellings.values())


def _shown(rumor: Rumor, names: Mapping[str, str]) -> dict[str, Any]:
    fields, begun_ms = rumor.fields, _begun_ms(rumor)
    tellings = sorted(rumor.tellings.values(), key=lambda telling: telling.at_ms)
    return {
        "key": f"{fields['rumor']} {fields['node']} {fields['version']}",
        "kind": fields["rumor"],
        "text": _sentence(fields, names),
        "time": begun_ms,
        "alive": max(rumor.alive, len(tellings)),
        "tellings": [(one.hearer, one.teller, one.at_ms - begun_ms) for one in tellings],
    }


def _text(value: Any) -> Any:
    return value.decode() if isinstance(value, bytes) else value


def _sentence(fields: Mapping[str, Any], names: Mapping[str, str]) -> str:
    def name(node_id: str) -> str:
        return names.get(node_id, node_id[:8])

    node = name(fields["node"])
    match fields["rumor"]:
        case "fail":
            return f"{node} is dead"
        case "doubt":
            return f"{node} does not answer me"
        case "claim" if "primary" in fields:
            return f"{node} is a replica of {name(fields['primary'])}"
        case "claim":
            return f"{node} has {fields['slots']} slots"
        case _:
            return f"{node} is alive"
