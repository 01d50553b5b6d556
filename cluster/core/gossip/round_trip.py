"""How long an answer takes: what to wait for before something is sent again.

The estimator of TCP (RFC 6298: smoothed time and its variation, doubled at each try; Karn's rule: only
answers are counted of which it is known what they answer), one for all members: what it has to follow is
mostly this node's own loop and the kind of network that it is in.
"""

from __future__ import annotations

FIRST_MS = 60.0
MIN_MS = 6
MAX_MS = 250
LATE_MS_MAX = 2000
"""More is a node that was stopped, and not one that is busy."""
_MEMORY_MS = 1000


class RoundTrip:
    """`smoothed_ms` is 0 before the first answer."""

    def __init__(self) -> None:
        self.smoothed_ms = 0.0
        self._variation_ms = FIRST_MS / 4
        self._late_ms = self._late_before_ms = self._since_ms = 0

    def sample(self, took_ms: int) -> None:
        """An answer came after so long."""
        if not self.smoothed_ms:
            self.smoothed_ms = max(float(took_ms), 0.5)
            self._variation_ms = self.smoothed_ms / 2
            return
        self._variation_ms += (abs(took_ms - self.smoothed_ms) - self._variation_ms) / 4
        self.smoothed_ms += (took_ms - self.smoothed_ms) / 8

    def woke(self, now_ms: int, late_ms: int) -> None:
        """This node comes so late to what was due.

        Where many nodes share a few processors the others are as late. Their answers would come when all has
        been sent again: none of them would count, and what is sent again would make everybody later still.
        """
        if now_ms - self._since_ms >= _MEMORY_MS:
            self._since_ms, self._late_before_ms, self._late_ms = now_ms, self._late_ms, 0
        self._late_ms = max(self._late_ms, min(late_ms, LATE_MS_MAX))

    def timeout_ms(self, tries: int) -> int:
        """How long to wait for the answer to the latest of so many tries."""
        wait_ms = max(self.smoothed_ms + 4 * self._variation_ms, MIN_MS)
        late_ms = max(self._late_ms, self._late_before_ms)
        return int(max(wait_ms, min(wait_ms * 2 ** (tries - 1), MAX_MS))) + 1 + 2 * late_ms
