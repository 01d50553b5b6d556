"""Reads the samples of a series that pass a query's filters."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from math import inf, nan

from starling.cluster.store.timeseries import words
from starling.cluster.store.timeseries.chunks import first_time, last_time
from starling.cluster.store.timeseries.samples import Samples, rows_until, time_at, value_at
from starling.cluster.store.values.signals import handle_signals

NO_LIMIT = (1 << 63) - 1


class Query:
    """The options of TS.RANGE. `label_offset` is what BUCKETTIMESTAMP adds to a bucket's start."""

    def __init__(self, reverse: bool) -> None:
        self.start, self.end, self.count = 0, words.TIME_MAX, words.TIME_MAX
        self.reverse, self.latest = reverse, False
        self.timestamps: list[int] | None = None
        self.filters_values, self.low, self.high = False, 0.0, 0.0
        self.aggregators: tuple[int, ...] = ()
        self.width = 1
        self.duration = self.alignment = self.label_offset = 0
        self.fills_gaps = False


class Reader:
    """Hides the samples before `oldest`. before() and after() set `time` and `value`, or -1 and NaN."""

    def __init__(self, samples: Samples, oldest: int, query: Query | None) -> None:
        self.samples, self._query = samples, query
        self.oldest, self.newest = oldest, samples.last_time
        self.time, self.value = -1, nan
        if query is not None and query.timestamps is not None:
            self.oldest = max(oldest, query.timestamps[0])
            self.newest = min(self.newest, query.timestamps[-1])

    def pieces(self, start: int, end: int) -> range:
        start, end = max(start, self.oldest), min(end, self.newest)
        return range(self.samples.find(start), self.samples.find(end) + 1 if start <= end else 0)

    def rows(self, index: int, start: int, end: int) -> bytearray:
        """Returns a new buffer with those samples of a piece."""
        query, start = self._query, max(start, self.oldest)
        if index & 255 == 255:
            handle_signals()
        if query is None:
            return self.samples.clipped(index, start, end)
        if query.timestamps is None:
            rows = self.samples.clipped(index, start, end)
        else:
            rows = self._named_rows(index, start, end, query.timestamps)
        if query.filters_values:
            del rows[_move_passing(rows, query.low, query.high) :]
        return rows

    def _named_rows(self, index: int, start: int, end: int, timestamps: list[int]) -> bytearray:
        if index < len(self.samples.chunks):
            chunk = self.samples.chunks[index]
            start, end = max(start, first_time(chunk)), min(end, last_time(chunk))
        found, wanted = (
            bytearray(),
            timestamps[bisect_left(timestamps, start) : bisect_right(timestamps, end)],
        )
        if wanted:
            rows = self.samples.piece(index)
            for time in wanted:
                at = rows_until(rows, time) - 1
                if at >= 0 and time_at(rows, at) == time:
                    words.append_row(found, time, value_at(rows, at))
        return found

    def read(self, start: int, end: int, count: int, reverse: bool) -> bytearray:
        found, pieces = bytearray(), self.pieces(start, end)
        for index in pieces[::-1] if reverse else pieces:
            rows = self.rows(index, start, end)
            found += words.reversed_rows(rows, 1) if reverse else rows
            if len(found) >> 4 >= count:
                del found[16 * count :]
                break
        return found

    def before(self, time: int, skips_nan: bool) -> bool:
        return self._nearest(0, time - 1, reverse=True, skips_nan=skips_nan)

    def after(self, time: int, skips_nan: bool) -> bool:
        start, end = min(time, self.newest - 1) + 1, self.newest if time < self.newest else -1
        return self._nearest(start, end, reverse=False, skips_nan=skips_nan)

    def _nearest(self, start: int, end: int, reverse: bool, skips_nan: bool) -> bool:
        pieces = self.pieces(start, end)
        for index in pieces[::-1] if reverse else pieces:
            rows = self.rows(index, start, end)
            size = (_move_passing(rows, -inf, inf) if skips_nan else len(rows)) >> 4
            if size:
                at = size - 1 if reverse else 0
                self.time, self.value = time_at(rows, at), value_at(rows, at)
                return True
        self.time, self.value = -1, nan
        return False


def _move_passing(rows: bytearray, low: float, high: float) -> int:
    """Moves the samples with values in a range to the front, and returns their size in bytes."""
    bits, values, end = words.as_words(rows), words.as_doubles(rows), 0
    for at in range(0, len(rows) >> 3, 2):
        value = values[at + 1]
        bits[end], bits[end + 1] = bits[at], bits[at + 1]
        end += 2 * ((low <= value) & (value <= high))
    return 8 * end
