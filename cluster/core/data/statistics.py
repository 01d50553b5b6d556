"""Gossip and Pub/Sub counters for CLUSTER INFO and monitoring. No protocol decision depends on them."""

from __future__ import annotations

from starling.protocol.values import mutable

LONG_MS = 10_000
"""This node reports its view of the cluster as out of sync once the view has differed from other nodes' views
for this long. Gossip normally converges much sooner.
"""


@mutable
class GossipStats:
    """Counters of this node's gossip and Pub/Sub traffic.

    `rumors` counts the gossip updates that this node has originated or received. `duplicates` counts updates
    and published messages that arrived more than once. A mismatch lasts from the first time that a member's
    hash of the cluster view differs from ours until the next time that one matches. `differs_long` is set
    while a mismatch has lasted for LONG_MS.
    """

    rumors: int = 0
    duplicates: int = 0
    publish_dropped: int = 0
    """The number of Pub/Sub messages that this node dropped, counted once per node that should have got
    them.
    """
    publish_gaps: int = 0
    """How often this node skipped another node's published messages because they did not arrive."""
    sendbuf_overflows: int = 0
    """How often a backlog of published messages exceeded cluster-link-sendbuf-limit."""
    overflowed_frames: int = 0
    mismatched_ms: int = 0
    mismatch_since_ms: int | None = None
    differs_long: bool = False

    def note_duplicates(self, count: int) -> None:
        self.duplicates += count

    def compared(self, now_ms: int, *, equal: bool) -> None:
        """Records whether a member's view hash equals ours, to measure how long views differ."""
        if not equal:
            if self.mismatch_since_ms is None:
                self.mismatch_since_ms = now_ms
        elif self.mismatch_since_ms is not None:
            self.mismatched_ms += now_ms - self.mismatch_since_ms
            self.mismatch_since_ms = None
        since_ms = self.mismatch_since_ms
        self.differs_long = since_ms is not None and now_ms - since_ms >= LONG_MS

    def mismatch_ms(self, now_ms: int) -> int:
        """Returns the total time for which our view has differed from other nodes', up to now."""
        return self.mismatched_ms + (
            now_ms - self.mismatch_since_ms if self.mismatch_since_ms is not None else 0
        )
