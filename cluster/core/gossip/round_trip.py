"""Estimates the round-trip time on the cluster bus, to choose retransmission timeouts.

This is TCP's estimator (RFC 6298): a smoothed time and its variation, with the timeout doubled on each
attempt. Following Karn's rule, callers sample only replies that match one specific send. One estimate serves
all members, because it mostly reflects this node's own event loop and the kind of network.
"""

from __future__ import annotations

FIRST_MS = 60.0
MIN_MS = 6
MAX_MS = 250
LATE_MS_MAX = 2000
"""When this node's timer fires late, the delay is added to the retransmission timeouts, up to this limit.

A longer delay means that the node was suspended rather than busy.
"""
_MEMORY_MS = 1000


class RoundTrip:
    """A round-trip time estimate. `smoothed_ms` is 0 before the first sample."""

    def __init__(self) -> None:
        self.smoothed_ms = 0.0
        self._variation_ms = FIRST_MS / 4
        self._late_ms = self._late_before_ms = self._since_ms = 0

    def sample(self, took_ms: int) -> None:
        """Updates the estimate with one measured round trip."""
        if not self.smoothed_ms:
            self.smoothed_ms = max(float(took_ms), 0.5)
            self._variation_ms = self.smoothed_ms / 2
            return
        self._variation_ms += (abs(took_ms - self.smoothed_ms) - self._variation_ms) / 4
        self.smoothed_ms += (took_ms - self.smoothed_ms) / 8

    def woke(self, now_ms: int, late_ms: int) -> None:
        """Records how late this node's timer fired. Recent lateness is added to the retransmission timeouts.

        When many nodes share few CPUs, all of them run late. Without the longer timeouts, every message would
        be retransmitted before its reply arrived. A retransmitted message yields no round-trip sample, and
        the extra traffic would delay the nodes further.
        """
        if now_ms - self._since_ms >= _MEMORY_MS:
            self._since_ms, self._late_before_ms, self._late_ms = now_ms, self._late_ms, 0
        self._late_ms = max(self._late_ms, min(late_ms, LATE_MS_MAX))

    def timeout_ms(self, tries: int) -> int:
        """Returns how long to wait for the reply to attempt number `tries`, counted from 1."""
        wait_ms = max(self.smoothed_ms + 4 * self._variation_ms, MIN_MS)
        late_ms = max(self._late_ms, self._late_before_ms)
        return int(max(wait_ms, min(wait_ms * 2 ** (tries - 1), MAX_MS))) + 1 + 2 * late_ms
