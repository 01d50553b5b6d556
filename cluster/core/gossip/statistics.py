"""What is counted of the gossip, for people to look at: it decides nothing."""

from __future__ import annotations

from dataclasses import dataclass

LONG_MS = 10_000
"""Rumors and anti-entropy need less to make views equal."""


@dataclass(slots=True)
class GossipStats:
    """`rumors` are those that this node has helped to spread, `duplicates` rumors and published messages that
    came again. A mismatch lasts from when a member has told a hash of its view that is not ours until one
    tells the same; `differs_long` says that it has lasted for LONG_MS."""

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
        """A member has told the hash of its view."""
        if not equal:
            if self.mismatch_since_ms is None:
                self.mismatch_since_ms = now_ms
        elif self.mismatch_since_ms is not None:
            self.mismatched_ms += now_ms - self.mismatch_since_ms
            self.mismatch_since_ms = None
        since_ms = self.mismatch_since_ms
        self.differs_long = since_ms is not None and now_ms - since_ms >= LONG_MS

    def mismatch_ms(self, now_ms: int) -> int:
        """For how long views have differed in all."""
        return self.mismatched_ms + (
            now_ms - self.mismatch_since_ms if self.mismatch_since_ms is not None else 0
        )
