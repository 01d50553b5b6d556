"""Measures how long replies wait for each copy of a write: this node's disk, and each replica.

Only one batch per copy is timed at any moment, so the cost does not grow with the number of requests.
"""

from __future__ import annotations

from typing import Final

_RECENT_MS: Final = 2000


class Wait:
    """The waits for one copy. A position is an offset in the replication stream, or in the AOF buffer."""

    def __init__(self) -> None:
        self.awaited, self.since_ms = -1, 0
        """The position of the batch that is being timed, or -1, and when its wait began."""
        self.total_ms = 0
        self.recent_ms = self.recent_at_ms = 0
        """The longest wait of the last seconds in which any has ended, and when that was noted."""
        self._peak_ms = -1
        """The longest wait that has ended since collect(), or -1."""

    def begin(self, position: int, now_ms: int) -> None:
        if self.awaited < 0:
            self.awaited, self.since_ms = position, now_ms

    def is_over(self, position: int) -> bool:
        return 0 <= self.awaited <= position

    def end(self, now_ms: int) -> None:
        self.awaited = -1
        self.total_ms += now_ms - self.since_ms
        self._peak_ms = max(self._peak_ms, now_ms - self.since_ms)

    def collect(self, now_ms: int) -> int:
        """Returns the longest wait that has ended since the last call, or -1."""
        peak_ms, self._peak_ms = self._peak_ms, -1
        if peak_ms >= self.recent_ms or (peak_ms >= 0 and now_ms - self.recent_at_ms > _RECENT_MS):
            self.recent_ms, self.recent_at_ms = peak_ms, now_ms
        return peak_ms

    def longest_ms(self, now_ms: int) -> int:
        """Returns the longest of the recent waits and the running one."""
        return max(self.recent_ms, self._peak_ms, now_ms - self.since_ms if self.awaited >= 0 else 0)
