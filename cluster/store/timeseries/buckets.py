"""Aggregates the samples of a range into buckets."""

from __future__ import annotations

from math import nan

from starling.cluster.store.timeseries import words
from starling.cluster.store.timeseries.aggregators import LAST, SUM, TWA, Aggregate, bucket_end, bucket_start
from starling.cluster.store.timeseries.reader import Query, Reader
from starling.cluster.store.timeseries.samples import time_at, value_at
from starling.cluster.store.values.signals import handle_signals

_NAN = nan


class TooManyBuckets(Exception):
    """EMPTY asks for more empty buckets than the caller allows."""


def aggregated(reader: Reader, query: Query, empty_max: int) -> bytearray:
    """Returns the rows of a query that has aggregators."""
    if not query.reverse:
        return _Scan(reader, query, query.start, empty_max).run(query.count)
    # Buckets are computed forwards, so that both directions give the same digits. With COUNT, that starts
    # near the end, and again from further back if it has found too few.
    end, count = min(query.end, reader.newest), query.count
    span, size = count * query.duration, count * (8 + 8 * query.width)
    while True:
        start = bucket_start(max(end - span, 0), query.duration, query.alignment)
        rows = _Scan(reader, query, max(start, query.start), empty_max).run(words.TIME_MAX)
        if len(rows) >= size or start <= max(query.start, reader.oldest):
            return words.reversed_rows(rows[-min(size, len(rows)) :], query.width)
        span *= 4


class _Scan:
    """One pass. `_first` and `_last` are the timestamps that the open bucket covers, or -1."""

    def __init__(self, reader: Reader, query: Query, start: int, empty_max: int) -> None:
        self._reader, self._query, self._start, self._empty_left = reader, query, start, empty_max
        self._aggregates = [Aggregate(code) for code in query.aggregators]
        self._weighs = TWA in query.aggregators
        self._rows, self._size, self._left = bytearray(), 0, 0
        self._first = self._last = self._next_time = -1
        self._next_value = _NAN

    def run(self, count: int) -> bytearray:
        reader, query, start, self._left = self._reader, self._query, self._start, count
        if start > query.end:
            return self._rows
        if self._weighs or (query.fills_gaps and LAST in query.aggregators):
            reader.before(start, skips_nan=True)
            for each in self._aggregates:
                each.time, each.value = reader.time, reader.value
        if (
            query.fills_gaps
            and reader.before(start, skips_nan=False)
            and reader.after(start - 1, skips_nan=False)
        ):
            self._open(start)
        for index in reader.pieces(start, query.end):
            self._add(reader.rows(index, start, query.end))
            if not self._left:
                break
        if self._left and self._last >= 0:
            if query.fills_gaps and reader.after(query.end, skips_nan=False):
                self._advance(query.end, _NAN)
            self._close(query.end, _NAN)
        del self._rows[8 * self._size :]
        return self._rows

    def _add(self, rows: bytearray) -> None:
        times, first, size = words.as_integers(rows), 0, len(rows) >> 4
        while first < size and self._left:
            if times[2 * first] > self._last:
                self._advance(times[2 * first], value_at(rows, first))
            if self._query.width == 1:
                first = self._add_adjacent(rows, first)
            end = _end_of_bucket(times, first, size, self._last)
            for each in self._aggregates:
                each.add(rows, first, end)
            first = end

    def _add_adjacent(self, rows: bytearray, first: int) -> int:
        """A shortcut for buckets that end with a value in the next one. Returns where it stops."""
        times, values, size = words.as_integers(rows), words.as_doubles(rows), len(rows) >> 4
        aggregate, duration, offset = self._aggregates[0], self._query.duration, self._query.label_offset
        self._reserve(2 * (size - first))
        labels, results = words.as_integers(self._rows), words.as_doubles(self._rows)
        while self._left > 1 and self._last < words.TIME_MAX - duration:
            end = _end_of_bucket(times, first, size, self._last)
            if end == size or times[2 * end] - self._last > duration:
                break
            value = values[2 * end + 1]
            if value != value or values[2 * first + 1] != values[2 * first + 1]:
                break
            aggregate.add(rows, first, end)
            labels[self._size] = self._first + offset
            results[self._size + 1] = aggregate.result(self._last + 1, times[2 * end], value)
            self._size, self._left, first = self._size + 2, self._left - 1, end
            self._first, self._last = self._last + 1, self._last + duration
            aggregate.open(self._first)
        return first

    def _reserve(self, count: int) -> None:
        if 8 * (self._size + count) > len(self._rows):
            words.resize(self._rows, 8 * (self._size + self._size // 2 + count))

    def _advance(self, time: int, value: float) -> None:
        """Closes the buckets before a sample, and opens its own."""
        while 0 <= self._last < time and self._left:
            self._close(time, value)
            self._open(self._last + 1 if self._query.fills_gaps else time)
        if self._last < 0:
            self._open(time)

    def _open(self, time: int) -> None:
        query = self._query
        is_next = 0 < time == self._last + 1
        start = time if is_next else bucket_start(time, query.duration, query.alignment)
        self._first, self._last = max(start, 0), bucket_end(start, query.duration)
        for each in self._aggregates:
            each.open(max(self._first, self._start))

    def _close(self, next_time: int, next_value: float) -> None:
        query, count = self._query, 0
        for each in self._aggregates:
            count |= each.count
        if not self._left or not (count or query.fills_gaps):
            return
        if not count:
            self._empty_left -= 1
            if self._empty_left < 0:
                raise TooManyBuckets
            if not self._empty_left & 0xFFFF:
                handle_signals()
        if self._weighs and self._next_time <= self._last:
            if next_value != next_value:
                has_next = self._reader.after(min(self._last, query.end), skips_nan=True)
                next_time, next_value = self._reader.time if has_next else words.TIME_MAX, self._reader.value
            self._next_time, self._next_value = next_time, next_value
        self._reserve(query.width + 1)
        self._write(self._last + 1 if self._last < query.end else query.end)

    def _write(self, end: int) -> None:
        label = self._first + min(self._query.label_offset, words.TIME_MAX - self._first)
        words.as_integers(self._rows)[self._size] = label
        values = words.as_doubles(self._rows)
        for each in self._aggregates:
            self._size += 1
            values[self._size] = each.result(end, self._next_time, self._next_value)
        self._size += 1
        self._left -= 1


def _end_of_bucket(times: words.Integers, first: int, size: int, last: int) -> int:
    end = first + 1
    while end + 32 < size and times[2 * end + 64] <= last:
        end += 32
    while end + 4 < size and times[2 * end + 8] <= last:
        end += 4
    while end < size and times[2 * end] <= last:
        end += 1
    return end


def reduce_rows(rows: bytearray, code: int) -> bytearray:
    """Reduces each run of equal timestamps to one sample. Unlike that of a bucket, an empty sum is NaN."""
    found, aggregate, first, size = bytearray(), Aggregate(code), 0, len(rows) >> 4
    while first < size:
        time, end = time_at(rows, first), first + 1
        while end < size and time_at(rows, end) == time:
            end += 1
        aggregate.open(time)
        aggregate.add(rows, first, end)
        is_void = not aggregate.count and code == SUM
        words.append_row(found, time, _NAN if is_void else aggregate.result(time, -1, _NAN))
        if first >> 18 != end >> 18:
            handle_signals()
        first = end
    return found
