"""Tells a running key-by-key reshard from an interrupted one, which a single poll cannot.

A reshard runs for as long as it advances. That of a `starling` tool is also recognized by the name of its
connection, so it counts from the first poll, and ends with that connection.
"""

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field

from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.health.reports import NodeReport, Reshard, Route
from starling.tools.lib.migration.exclusion import connection_name
from starling.tools.lib.nodes.keyspace import count_in_slots

_STALL_S = 5.0
_TOOL_STALL_S = 60.0
"""How long a reshard may go without progress. A tool pauses for its bandwidth limit and for failovers."""
_POLL_GAP_S = 3.0
"""After a longer pause in polling, the slots that a node has lost may belong to an earlier reshard."""


@dataclass
class _Run:
    """`tool` is the client id of the tool's connection, or "" for another program, such as redis-cli."""

    slots: frozenset[int]
    tool: str
    is_confirmed: bool
    advanced_s: float
    targets: set[str] = field(default_factory=set)

    def is_recent(self, now_s: float) -> bool:
        return now_s - self.advanced_s < (_TOOL_STALL_S if self.tool else _STALL_S)


class ReshardTracker:
    """Follows the slots that leave one node."""

    def __init__(self) -> None:
        self._run: _Run | None = None
        self._slots: frozenset[int] = frozenset()
        self._open: dict[int, str] = {}
        self._keys = 0
        self._polled_s = 0.0

    def update(self, client: Client, report: NodeReport, now_s: float) -> Reshard | None:
        """Takes each successive report that has a view. Raises AdminError."""
        me, run = report.view[0], self._run
        before = self._slots if now_s - self._polled_s < _POLL_GAP_S else me.slots
        if run and (not me.is_primary or (run.tool and not _tool_id(client, "ID", run.tool))):
            run, before = None, me.slots
        elif run and not (me.migrating or run.is_recent(now_s)):
            run = None
        lost = before - me.slots if me.is_primary else frozenset()
        keys = _keys_by_target(client, me.migrating)
        # Keys also leave an abandoned slot when they expire, but then no MIGRATE keeps a connection open.
        sends_keys = keys.total() < self._keys and report.number("migrate_cached_sockets")
        if lost or (me.migrating and (run is None or sends_keys or me.migrating != self._open)):
            run = _advanced(client, run, before, now_s)
            run.targets = {*me.migrating.values(), *(each.id for each in report.view if each.slots & lost)}
        self._run, self._polled_s = run, now_s
        self._slots, self._open, self._keys = me.slots, me.migrating, keys.total()
        is_running = run is not None and run.is_confirmed and run.is_recent(now_s)
        if run is None or not (is_running or me.migrating):
            return None
        routes = [
            Route(
                each.id,
                [slot for slot, target_id in me.migrating.items() if target_id == each.id],
                keys[each.id],
                len(run.slots & each.slots),
            )
            for each in report.view
            if each.id in run.targets
        ]
        return Reshard(run.slots, routes, is_running)


def _advanced(client: Client, run: _Run | None, slots: frozenset[int], now_s: float) -> _Run:
    """Lists all clients, which may be many, only at the start of a reshard."""
    if run is None or not (run.is_confirmed and run.is_recent(now_s)):
        tool = _tool_id(client, "TYPE", "normal")
        if run is None or tool != run.tool:
            return _Run(slots, tool, bool(tool), now_s)
    run.is_confirmed, run.advanced_s = True, now_s
    return run


def _tool_id(client: Client, *selection: str) -> str:
    """Returns the client id of a tool that moves slots, among the selected clients, or ""."""
    with suppress(ServerError):  # The user may lack the permission.
        listed = client.text("CLIENT", "LIST", *selection)
        if found := re.search(rf"^id=(\d+) .* name={connection_name('move')} ", listed, re.MULTILINE):
            return found[1]
    return ""


def _keys_by_target(client: Client, migrating: dict[int, str]) -> Counter[str]:
    keys: Counter[str] = Counter()
    with suppress(ServerError):
        counts = count_in_slots(client, [*migrating]) if migrating else []
        for target_id, count in zip(migrating.values(), counts, strict=True):
            keys[target_id] += count
    return keys
