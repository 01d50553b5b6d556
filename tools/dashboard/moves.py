"""Tracks slot migrations in progress for the dashboard."""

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
"""Clusters with more nodes than this are not polled for slot migrations. A node reports its migrating slots
only in its own CLUSTER NODES reply, which has a line for every member, so polling all nodes would be too
expensive.
"""
_SHOWN_S = 5.0
"""How long the dashboard keeps showing a migration after it last saw a MIGRATING slot. This bridges the
moment between two batches of slots, in which none is MIGRATING.
"""


class _Open(NamedTuple):
    """A node's migrating slots and the number of keys left in them, both indexed by the receiving
    node's id.
    """

    slots: dict[str, list[int]]
    keys: Counter[str]


class Moves:
    """Tracks the slot migrations in progress. Each node has a polling thread, which calls poll() for that
    node.
    """

    def __init__(self) -> None:
        self._open: dict[str, _Open] = {}
        self._seen_s: dict[tuple[str, str], float] = {}

    def poll(self, node: NodeStatus, client: Client) -> None:
        """Reads a primary's migrating slots and their key counts. Raises AdminError."""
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
        """Returns one entry per slot migration in progress: its source and target node, the slots that are
        MIGRATING now, the number of keys left in them, and the number of slots already moved.
        """
        now_s = time.monotonic()
        found = []
        for (source_id, target_id), seen_s in list(self._seen_s.items()):
            if now_s - seen_s > _SHOWN_S:
                continue
            migrating = self._open[source_id]
            found.append(
                {
                    "from": source_id,
                    "to": target_id,
                    "open": ranges(migrating.slots.get(target_id, [])),
                    "keys": migrating.keys[target_id],
                    "moved": _moved(events, source_id, target_id),
                }
            )
        return found


def _moved(events: Sequence[ClusterEvent], source_id: str, target_id: str) -> int:
    """Returns how many slots the current migration between two nodes has moved so far, according to the
    nodes' CLUSTER EVENTS logs, or 0 if none has moved recently.
    """
    since_ms = time.time() * 1000 - MERGE_WINDOW_MS
    for event in reversed(events):
        is_same_route = (event.fields.get("from"), event.fields.get("node")) == (source_id, target_id)
        if is_same_route and event.slots and event.last_ms >= since_ms:
            return len(event.slots)
    return 0
