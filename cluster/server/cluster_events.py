"""This node's log of cluster events (failures, elections, slot moves), for Starling's CLUSTER EVENTS command.

The latest EVENTS_KEPT events are kept. Their IDs are consecutive and start from a value derived from the
start time, so they exceed all IDs from before a restart. A client that asks for the events after its last
known ID can therefore see from the first ID in the reply whether it has missed any.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from starling.cluster.core.effects import ClusterEvent
from starling.protocol.values import mutable

EVENTS_KEPT: Final = 1000
"""The number of cluster events that the log keeps. A full log takes about 0.5 MB, plus 2 kB for each event
about slots.
"""
MERGE_WINDOW_MS: Final = 10_000


@mutable
class EventRecord:
    """An entry of the cluster event log: an event, such as a failure or a slot move, with its ID and the
    cluster's epoch.

    Consecutive slot moves can be merged into one entry. It then spans `at_ms` to `until_ms`, and `slots` is
    the bit mask of all slots moved.
    """

    id: int
    at_ms: int
    until_ms: int
    epoch: int
    event: ClusterEvent
    slots: int


class ClusterEvents:
    """A bounded log of cluster events. `started_ms` is the node's start time, in Unix milliseconds."""

    def __init__(self, started_ms: int) -> None:
        self._entries: deque[EventRecord] = deque(maxlen=EVENTS_KEPT)
        self._last_id = started_ms * 1000
        self._last_read_id = 0

    def add(self, now_ms: int, epoch: int, event: ClusterEvent) -> None:
        """Appends an event to the log.

        Consecutive slot moves between the same two nodes are merged into one record, so that a reshard does
        not push all other events out of the log. A record that a client has already read is not extended.
        """
        last = self._entries[-1] if self._entries else None
        if last is not None and last.id != self._last_read_id and _can_merge(last, event, now_ms):
            last.slots |= event.slots
            last.until_ms = now_ms
            return
        self._last_id += 1
        self._entries.append(
            EventRecord(self._last_id, now_ms, now_ms, event.epoch or epoch, event, event.slots)
        )

    def read(self, count: int = EVENTS_KEPT, since: int | None = None) -> list[EventRecord]:
        """Returns the latest `count` events or, if `since` is given, the first `count` events after that
        event ID, oldest first.

        If `since` is higher than any ID issued so far, it must date from before a restart, and reading starts
        at the oldest event.
        """
        if since is None:
            found = list(self._entries)[-count:]
        else:
            known = since if since <= self._last_id else 0
            found = [entry for entry in self._entries if entry.id > known][:count]
        if found:
            self._last_read_id = max(self._last_read_id, found[-1].id)
        return found


def _can_merge(last: EventRecord, event: ClusterEvent, now_ms: int) -> bool:
    before = last.event
    same_nodes = (before.node_id, before.other_id) == (event.node_id, event.other_id)
    return (
        before.kind == event.kind == "slots" and same_nodes and 0 <= now_ms - last.until_ms <= MERGE_WINDOW_MS
    )
