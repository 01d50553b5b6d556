"""Tracks slot migrations in progress for the dashboard."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Sequence
from typing import Any, NamedTuple

from starling.tools.lib.client.connection import Client
from starling.tools.lib.live.monitor import NodeStatus
from starling.tools.lib.monitoring.timeline import MERGE_WINDOW_MS, ClusterEvent
from starling.tools.lib.nodes.keyspace import count_in_slots
from starling.tools.lib.nodes.migrations import Dialect, SlotMigration, dialect_of, running_migrations
from starling.tools.lib.nodes.slots import ranges
from starling.tools.lib.nodes.topology import parse_nodes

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
    """A node's migrating slots and the number of keys left in them, both by the target's id."""

    slots: dict[str, list[int]]
    keys: Counter[str]


class _Export(NamedTuple):
    """A running atomic migration. The rate is measured from `first_s`, when it had sent `first_bytes`."""

    status: SlotMigration
    seen_s: float
    first_s: float
    first_bytes: int

    def to_json(self) -> dict[str, Any]:
        status = self.status
        sent, left_s = status.sent_bytes - self.first_bytes, None
        if sent > 0:
            left_s = round((status.total_bytes - status.sent_bytes) * (self.seen_s - self.first_s) / sent)
        progress = {"sent_bytes": status.sent_bytes, "total_bytes": status.total_bytes, "left_s": left_s}
        return {"from": status.source_id, "to": status.target_id, "open": status.ranges, "atomic": progress}


class Moves:
    """Tracks the slot migrations in progress. Each node's polling thread calls poll() for it."""

    def __init__(self) -> None:
        self._open: dict[str, _Open] = {}
        self._seen_s: dict[tuple[str, str], float] = {}
        self._dialects: dict[str, Dialect | None] = {}
        """How each server process, by its run id, lists atomic migrations."""
        self._exports: dict[str, dict[str, _Export]] = {}

    def poll(self, node: NodeStatus, client: Client) -> None:
        """Reads a primary's atomic migrations, migrating slots and their key counts. Raises AdminError."""
        if node.number("cluster_known_nodes") > _MEMBERS_MAX or node.fields.get("role") == "slave":
            return
        if node.is_unsharded:
            return
        lines = client.text("CLUSTER", "NODES").splitlines()
        (me,) = parse_nodes(next(line for line in lines if "myself" in line), node.address)
        found = _Open({}, Counter())
        counts = count_in_slots(client, [*me.migrating]) if me.migrating else []
        for (slot, target_id), count in zip(me.migrating.items(), counts, strict=True):
            found.slots.setdefault(target_id, []).append(slot)
            found.keys[target_id] += count
        self._open[me.id] = found
        self._seen_s |= {(me.id, target_id): time.monotonic() for target_id in found.slots}
        if node.fields.get("cluster_slot_migration_active_tasks") == "0":
            self._exports[me.id] = {}
        else:
            self._poll_exports(me.id, node.fields.get("run_id", me.id), client)

    def _poll_exports(self, node_id: str, run_id: str, client: Client) -> None:
        if run_id not in self._dialects:
            self._dialects[run_id] = dialect_of(client)
        dialect = self._dialects[run_id]
        statuses = running_migrations(client, dialect) if dialect else []
        known, found, now_s = self._exports.get(node_id, {}), {}, time.monotonic()
        for status in statuses:
            if status.source_id == node_id:
                first = known.get(status.id) or _Export(status, now_s, now_s, status.sent_bytes)
                found[status.id] = first._replace(status=status, seen_s=now_s)
        self._exports[node_id] = found

    def to_json(self, events: Sequence[ClusterEvent]) -> list[dict[str, Any]]:
        """Returns one entry per slot migration in progress: its source and target node and the slots that
        are moving now. An atomic migration adds its bytes and time left. A key-by-key migration adds the keys
        left in those slots and the number of slots already moved.
        """
        now_s = time.monotonic()
        exports = (export for of_node in list(self._exports.values()) for export in of_node.values())
        # A source that has died or become a replica is no longer polled.
        found = [export.to_json() for export in exports if now_s - export.seen_s <= _SHOWN_S]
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
        if is_same_route and event.fields["event"] == "slots" and event.last_ms >= since_ms:
            return len(event.slots)
    return 0
