"""Tracks slot migrations in progress for the dashboard."""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Any, NamedTuple

from starling.tools.lib.client.connection import Client
from starling.tools.lib.live.monitor import NodeStatus
from starling.tools.lib.nodes.migrations import Dialect, SlotMigration, dialect_of, running_migrations
from starling.tools.lib.nodes.slots import ranges

_SHOWN_S = 5.0
"""How long an atomic migration is shown after its source has last reported it."""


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
        self._dialects: dict[str, Dialect | None] = {}
        """How each server process, by its run id, lists atomic migrations."""
        self._exports: dict[str, dict[str, _Export]] = {}

    def poll(self, node: NodeStatus, client: Client) -> None:
        """Reads a primary's atomic migrations. Raises AdminError."""
        if not (node.report and node.report.view) or node.fields.get("role") == "slave" or not node.spread:
            return
        node_id = node.report.view[0].id
        if node.fields.get("cluster_slot_migration_active_tasks") == "0":
            self._exports[node_id] = {}
        else:
            self._poll_exports(node_id, node.fields.get("run_id", node_id), client)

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

    def to_json(self, nodes: Iterable[NodeStatus]) -> list[dict[str, Any]]:
        """Returns one entry per slot migration in progress: its source and target node and the slots that
        are moving now. An atomic migration adds its bytes and time left. A key-by-key migration adds the keys
        left in those slots and the number of slots already moved.
        """
        now_s = time.monotonic()
        exports = (export for of_node in list(self._exports.values()) for export in of_node.values())
        # A source that has died or become a replica is no longer polled.
        found = [export.to_json() for export in exports if now_s - export.seen_s <= _SHOWN_S]
        exporting = {each["from"] for each in found}
        for report in (each.report for each in nodes):
            if report and report.reshard and (source_id := report.view[0].id) not in exporting:
                found += (
                    {"from": source_id, "to": target_id, "open": ranges(slots), "keys": keys, "moved": moved}
                    for target_id, slots, keys, moved in report.reshard.routes
                )
        return found
