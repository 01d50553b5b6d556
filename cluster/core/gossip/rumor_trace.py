"""How rumors came to this node, for people to look at: it decides nothing.

They are remembered only while somebody asks for them, and for a minute after: nobody else pays for it.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from starling.protocol.gossip.messages import Fact

KEPT = 256
"""A claim of slots takes up to 2 kB."""
UNWATCHED_MS = 60_000


class TracedRumor(NamedTuple):
    """A rumor that was new here. `sender_id` is who told it first, "" where this node began it."""

    id: int
    at_ms: int
    fact: Fact
    sender_id: str


class RumorTrace:
    """The latest rumors. Their ids rise, over restarts too: they are made of the time."""

    def __init__(self) -> None:
        self._heard: deque[TracedRumor] | None = None
        self._asked_ms = 0
        self._last_id = 0

    def add(self, now_ms: int, fact: Fact, sender_id: str = "") -> None:
        """A rumor has come, or leaves here for the first time."""
        if self._heard is None:
            return
        if now_ms - self._asked_ms > UNWATCHED_MS:
            self._heard = None
            return
        self._last_id = max(self._last_id + 1, now_ms * 1000)
        self._heard.append(TracedRumor(self._last_id, now_ms, fact, sender_id))

    def read(self, now_ms: int, since: int) -> list[TracedRumor]:
        """Those after the id `since`, in order."""
        self._asked_ms = now_ms
        if self._heard is None:
            self._heard = deque(maxlen=KEPT)
        return [heard for heard in self._heard if heard.id > since]
