"""What has happened to the cluster, as this node saw it: for CLUSTER EVENTS.

The latest EVENTS_KEPT events are kept. Their ids go up by one, and begin above all that the node has given in
its earlier lives: at the time of its start. So whoever asks for what came after the last id that it knows
sees by the first id of the answer whether anything is missing in between.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Final

from starling.cluster.core.effects import ClusterEvent

EVENTS_KEPT: Final = 1000
"""Half a MB, and 2 kB more for each event about slots."""
TOGETHER_MS: Final = 10_000


@dataclass(slots=True)
class EventRecord:
    """An event with its id, the time when it began and when it went on last, the cluster's epoch, and all
    `slots` that have moved until then."""

    id: int
    at_ms: int
    until_ms: int
    epoch: int
    event: ClusterEvent
    slots: int


class ClusterEvents:
    """`started_ms` is the wall clock at the start."""

    def __init__(self, started_ms: int) -> None:
        self._entries: deque[EventRecord] = deque(maxlen=EVENTS_KEPT)
        self._last_id = started_ms * 1000
        self._told_id = 0

    def add(self, now_ms: int, epoch: int, event: ClusterEvent) -> None:
        """Slots that move one after the other the same way are one event, until somebody has read it: they
        are thousands, and would push out the rest."""
        last = self._entries[-1] if self._entries else None
        if last is not None and last.id != self._told_id and _goes_on(last, event, now_ms):
            last.slots |= event.slots
            last.until_ms = now_ms
            return
        self._last_id += 1
        self._entries.append(
            EventRecord(self._last_id, now_ms, now_ms, event.epoch or epoch, event, event.slots)
        )

    def read(self, count: int = EVENTS_KEPT, since: int | None = None) -> list[EventRecord]:
        """The latest events, or the first ones after the id `since`, in order. An id that was not given yet
        is of an earlier life, and everything has come after it."""
        if since is None:
            found = list(self._entries)[-count:]
        else:
            known = since if since <= self._last_id else 0
            found = [entry for entry in self._entries if entry.id > known][:count]
        if found:
            self._told_id = max(self._told_id, found[-1].id)
        return found


def _goes_on(last: EventRecord, event: ClusterEvent, now_ms: int) -> bool:
    before = last.event
    is_same_way = (before.node_id, before.other_id) == (event.node_id, event.other_id)
    return bool(before.slots and event.slots) and is_same_way and now_ms - last.until_ms <= TOGETHER_MS
