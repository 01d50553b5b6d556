"""Slots that are on their way from one primary to another."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Sequence
from typing import Any, NamedTuple

from starling.tools.admin.client import Client
from starling.tools.admin.slots import ranges
from starling.tools.admin.timeline import MERGE_WINDOW_MS, ClusterEvent
from starling.tools.admin.topology import parse_nodes
from starling.tools.live.monitor import NodeStatus

_MEMBERS_MAX = 200
"""A node tells only of itself which slots are open, in a line for each member. With more of them it costs too
much to ask all nodes."""
_SHOWN_S = 5.0
"""Between some slots and the next a move has none open, for a moment."""


class _Open(NamedTuple):
    """Slots of a node that are open now, by whom they go to, and the keys that are left in them."""

    slots: dict[str, list[int]]
    keys: Counter[str]


class Moves:
    """`poll` is called by the nodes' threads, each for its own node."""

    def __init__(self) -> None:
        self._open: dict[str, _Open] = {}
        self._seen_s: dict[tuple[str, str], float] = {}

    def poll(self, node: NodeStatus, client: Client) -> None:
        """Raises AdminError."""
        if node.number("cluster_known_nodes") > _MEMBERS_MAX or node.fields.get("role") == "slave":
            return
        lines = client.text("CLUSTER", "NODES").splitlines()
        (me,) = parse_nodes(next(line for line in lines if "myself" in line), node.address)
        found = _Open({}, Counter())
        counts = client.call_all([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in me.migrating])
        for (slot, target_id), count in zip(me.migrating.items(), counts, strict=True):
            found.slots.setdefault(target_id, []).append(slot)
            found.keys[target_id] += count
        self._open[me.id] = found
        self._seen_s |= {(me.id, target_id): time.monotonic() for target_id in found.slots}

    def to_json(self, events: Sequence[ClusterEvent]) -> list[dict[str, Any]]:
        """Ready for JSON: for each two nodes what is open, and how many slots have gone the same way."""
        now_s = time.monotonic()
        found = []
        for (source_id, target_id), seen_s in list(self._seen_s.items()):
            if now_s - seen_s > _SHOWN_S:
                continue
            is_open = self._open[source_id]
            found.append(
                {
                    "from": source_id,
                    "to": target_id,
                    "open": ranges(is_open.slots.get(target_id, [])),
                    "keys": is_open.keys[target_id],
                    "moved": _moved(events, source_id, target_id),
                }
            )
        return found


def _moved(events: Sequence[ClusterEvent], source_id: str, target_id: str) -> int:
    """Of the event that goes on as long as slots move the same way."""
    since_ms = time.time() * 1000 - MERGE_WINDOW_MS
    for event in reversed(events):
        is_same_way = (event.fields.get("from"), event.fields.get("node")) == (source_id, target_id)
        if is_same_way and event.slots and event.last_ms >= since_ms:
            return len(event.slots)
    return 0
