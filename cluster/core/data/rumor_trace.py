"""Records which member each gossiped update (rumor) came from, for diagnostics only.

Recording stops a minute after the trace was last read, so an unused trace costs nothing.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from starling.protocol.gossip.messages import Fact

KEPT = 256
"""How many gossip updates the diagnostic trace keeps. It is small because one can take up to 2 kB."""
UNWATCHED_MS = 60_000


class TracedRumor(NamedTuple):
    """An update that was new to this node. `sender_id` is its first sender, or "" if it began here."""

    id: int
    at_ms: int
    fact: Fact
    sender_id: str


class RumorTrace:
    """A log of the latest updates. Entry ids derive from the time, so they increase across restarts."""

    def __init__(self) -> None:
        self._rumors: deque[TracedRumor] | None = None
        self._read_ms = 0
        self._last_id = 0

    def add(self, now_ms: int, fact: Fact, sender_id: str = "") -> None:
        """Records a gossip update that has arrived or that originates here.

        If nobody has read the trace for a minute, the trace is discarded instead. Recording then stays off
        until the next read().
        """
        if self._rumors is None:
            return
        if now_ms - self._read_ms > UNWATCHED_MS:
            self._rumors = None
            return
        self._last_id = max(self._last_id + 1, now_ms * 1000)
        self._rumors.append(TracedRumor(self._last_id, now_ms, fact, sender_id))

    def read(self, now_ms: int, since: int) -> list[TracedRumor]:
        """Returns the recorded gossip updates with an id above `since`, oldest first.

        Recording turns itself off when nobody reads the trace for a minute. Each call turns recording on and
        restarts that minute.
        """
        self._read_ms = now_ms
        if self._rumors is None:
            self._rumors = deque(maxlen=KEPT)
        return [rumor for rumor in self._rumors if rumor.id > since]
