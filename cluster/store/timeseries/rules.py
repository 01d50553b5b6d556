"""A compaction rule, as its source series keeps it."""

from __future__ import annotations

from math import isfinite, nan

from starling.cluster.store.timeseries import words
from starling.cluster.store.timeseries.aggregators import (
    COUNT_NAN,
    FIRST,
    MAX,
    MIN,
    TWA,
    Aggregate,
    bucket_end,
    bucket_start,
)
from starling.cluster.store.timeseries.reader import Reader
from starling.cluster.store.timeseries.samples import value_at


class Rule:
    """`start` is the first timestamp of the open bucket, or -1 if none has a sample.

    The open bucket is kept as an Aggregate, because retention may already have removed its samples.
    """

    def __init__(self, destination: bytes, code: int, duration: int, alignment: int) -> None:
        self.destination, self.duration, self.alignment = destination, duration, alignment
        self.start = -1
        self.aggregate = Aggregate(code)
        self.skips_nan, self.weighs = code < COUNT_NAN, code == TWA

    def copy(self) -> Rule:
        rule = Rule(self.destination, self.aggregate.code, self.duration, self.alignment)
        rule.start = self.start
        for name in ["count", "began", "time", "value", "total", "squares", "low", "high", "has_overflowed"]:
            setattr(rule.aggregate, name, getattr(self.aggregate, name))
        return rule

    def start_of(self, time: int) -> int:
        return max(bucket_start(time, self.duration, self.alignment), 0)

    def end_of(self, time: int) -> int:
        return bucket_end(bucket_start(time, self.duration, self.alignment), self.duration)

    def computed(self, reader: Reader, start: int) -> Aggregate:
        """Aggregates the remaining samples of a bucket."""
        aggregate, end = Aggregate(self.aggregate.code), self.end_of(start)
        aggregate.open(start)
        if self.weighs and reader.before(start, skips_nan=True):
            aggregate.time, aggregate.value = reader.time, reader.value
        for index in reader.pieces(start, end):
            rows = reader.rows(index, start, end)
            aggregate.add(rows, 0, len(rows) >> 4)
        return aggregate

    def revise(self, reader: Reader, time: int, old: bytearray) -> bool:
        """Replaces a row or none in the open bucket by the one now stored. Returns False if it cannot."""
        state, code = self.aggregate, self.aggregate.code
        if code == FIRST:
            return reader.before(time, skips_nan=True) or self._is_first_cut(reader, time, old)
        row, removed, added = reader.read(time, time, 1, reverse=False), Aggregate(code), Aggregate(code)
        removed.add(old, 0, len(old) >> 4)
        added.add(row, 0, 1)
        loses_low = code != MAX and removed.low <= state.low < added.low
        loses_high = code != MIN and added.high < state.high <= removed.high
        has_overflowed = state.has_overflowed or not isfinite(state.total + state.squares)
        if self.weighs or removed.count > added.count or loses_low or loses_high or has_overflowed:
            return False
        state.count -= removed.count
        state.total, state.squares = state.total - removed.total, state.squares - removed.squares
        state.add(row, 0, 1)
        return True

    def _is_first_cut(self, reader: Reader, time: int, old: bytearray) -> bool:
        """RDB files lack the first sample's timestamp. It is gone if the earliest one had another value."""
        earliest = value_at(old, 0) if old else nan
        if earliest != earliest and reader.after(time, skips_nan=True):
            earliest = reader.value
        return earliest != self.aggregate.value

    def result(self, reader: Reader, start: int, aggregate: Aggregate) -> float:
        end = self.end_of(start)
        if self.weighs:
            reader.after(end, skips_nan=True)
        return aggregate.result(min(end, words.TIME_MAX - 1) + 1, reader.time, reader.value)

    def open_result(self, reader: Reader) -> float:
        """RDB files have only the plain sums of a variance, so nothing else may decide its digits."""
        aggregate = self.aggregate
        if aggregate.is_imprecise():
            aggregate = self.computed(reader, self.start)
            if aggregate.count != self.aggregate.count:
                return self.aggregate.spread(shifts=False)
        return self.result(reader, self.start, aggregate)
