"""Decides what time it is, from the clocks of the archiver and of the nodes.

A point with a wrong time would give a restore the wrong writes. So the time is the median of all clocks, and
of the last decision, carried on by the monotonic clock. If that median jumps, no point is taken until it has
come back, or has stayed for SETTLE_MS.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median_high

from starling.tools.lib.archiver.outside import Now
from starling.tools.lib.archives.points import Point

TOLERANCE_MS = 1000
SETTLE_MS = 30_000


class Clock:
    """An *offset* is the difference between a clock and the monotonic one."""

    def __init__(self, now: Now, last: Point | None) -> None:
        self._now = now
        self.point_ms = now.monotonic_ms
        """When the nodes were asked for the next point, on the monotonic clock."""
        self._offset_ms: int | None = None
        self._doubted_ms: int | None = None
        self._last_ms = last.time_ms if last else 0
        self._uptime_offset_ms = (last.uptime_ms if last else 0) - now.monotonic_ms

    @property
    def is_sure(self) -> bool:
        return self._offset_ms is not None and self._doubted_ms is None

    @property
    def time_ms(self) -> int:
        return self._now.wall_ms if self._offset_ms is None else self._now.monotonic_ms + self._offset_ms

    @property
    def uptime_ms(self) -> int:
        return self._now.monotonic_ms + self._uptime_offset_ms

    def compare(self, clocks_ms: Sequence[int], sent_ms: int) -> None:
        """Takes the clocks that nodes have read since `sent_ms`. One that fits our own counts as equal.

        Any other counts as read at once. A later moment could date a point before some of its writes.
        """
        now, known = self._now, self._offset_ms
        own = now.wall_ms - now.monotonic_ms
        node_offsets_ms = [
            own if each - now.monotonic_ms <= own <= each - sent_ms else each - sent_ms for each in clocks_ms
        ]
        votes = [own, *node_offsets_ms, *([] if known is None else [known])]
        best = median_high(votes)
        if known is None:
            has_majority = len(votes) > 2 or max(votes) - min(votes) <= TOLERANCE_MS
            agrees = has_majority and now.monotonic_ms + best >= self._last_ms - TOLERANCE_MS
        else:
            agrees = abs(best - known) <= TOLERANCE_MS
        if agrees:
            self._offset_ms, self._doubted_ms = best, None
        elif self._doubted_ms is None:
            self._doubted_ms = now.monotonic_ms
        elif now.monotonic_ms - self._doubted_ms >= SETTLE_MS:
            # The nodes' clocks decide when keys expire.
            self._offset_ms, self._doubted_ms = median_high(node_offsets_ms or [own]), None

    def next_time_ms(self, *, is_partial: bool = False) -> int:
        """Returns the time for a point. It goes back only after the clocks have been set back.

        A partial point only stores the streams on their way to the next one, whose time it must leave free.
        """
        time_ms = self.time_ms - (self._now.monotonic_ms - self.point_ms) - is_partial
        if 0 <= self._last_ms - time_ms <= 2 * TOLERANCE_MS:
            time_ms = self._last_ms + (not is_partial)
        if self.is_sure:
            self._last_ms = time_ms
        return time_ms
