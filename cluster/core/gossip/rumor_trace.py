"""Records which member each rumor came from, for diagnostics only.

Rumors are recorded only for a minute after the trace was last read, so an unused trace costs nothing.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from starling.protocol.gossip.messages import Fact

KEPT = 256
"""The number of rumors kept. It is small because a slot claim takes up to 2 kB."""
UNWATCHED_MS = 60_000


class TracedRumor(NamedTuple):
    """A rumor that was new to this node. `sender_id` is its first sender, or "" if this node started it."""

    id: int
    at_ms: int
    fact: Fact
    sender_id: str


class RumorTrace:
    """The most recent rumors. Their ids derive from the time, so they keep increasing across restarts."""

    def __init__(self) -> None:
        self._rumors: deque[TracedRumor] | None = None
        self._read_ms = 0
        self._last_id = 0

    def add(self, now_ms: int, fact: Fact, sender_id: str = "") -> None:
        """Records a rumor that has arrived, or that this node sends for the first time, if tracing is on."""
        if self._rumors is None:
            return
        if now_ms - self._read_ms > UNWATCHED_MS:
            self._rumors = None
            return
        self._last_id = max(self._last_id + 1, now_ms * 1000)
        self._rumors.append(TracedRumor(self._last_id, now_ms, fact, sender_id))

    def read(self, now_ms: int, since: int) -> list[TracedRumor]:
        """Returns the rumors with an id above `since`, oldest first, and keeps tracing on for another
        minute.
        """
        self._read_ms = now_ms
        if self._rumors is None:
            self._rumors = deque(maxlen=KEPT)
        return [rumor for rumor in self._rumors if rumor.id > since]
