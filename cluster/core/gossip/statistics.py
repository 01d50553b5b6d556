"""Gossip and Pub/Sub counters for CLUSTER INFO and monitoring. No protocol decision depends on them."""

from __future__ import annotations

from dataclasses import dataclass

LONG_MS = 10_000
"""A view mismatch counts as long after this time. Rumors and anti-entropy normally need much less."""


@dataclass(slots=True)
class GossipStats:
    """Counters of this node's gossip and Pub/Sub traffic.

    `rumors` counts the rumors that this node has started or received. `duplicates` counts rumors and
    published messages that arrived more than once. A view mismatch lasts from the first differing view hash
    that a member sends until the next matching one. `differs_long` is set while one has lasted for LONG_MS.
    """

    rumors: int = 0
    duplicates: int = 0
    publish_dropped: int = 0
    """Published messages that were given up, counted once for each member that they were meant for."""
    publish_gaps: int = 0
    """How often this node skipped another node's published messages because they did not arrive."""
    sendbuf_overflows: int = 0
    """How often a backlog of published messages exceeded cluster-link-sendbuf-limit."""
    overflowed_frames: int = 0
    mismatched_ms: int = 0
    mismatch_since_ms: int | None = None
    differs_long: bool = False

    def compared(self, now_ms: int, *, equal: bool) -> None:
        """Records whether the view hash that a member has just sent equals ours."""
        if not equal:
            if self.mismatch_since_ms is None:
                self.mismatch_since_ms = now_ms
        elif self.mismatch_since_ms is not None:
            self.mismatched_ms += now_ms - self.mismatch_since_ms
            self.mismatch_since_ms = None
        since_ms = self.mismatch_since_ms
        self.differs_long = since_ms is not None and now_ms - since_ms >= LONG_MS

    def mismatch_ms(self, now_ms: int) -> int:
        """Returns the total time for which views have mismatched, including a mismatch that is still going
        on.
        """
        return self.mismatched_ms + (
            now_ms - self.mismatch_since_ms if self.mismatch_since_ms is not None else 0
        )
