"""A compaction rule, as its source series keeps it."""

from __future__ import annotations

from starling.cluster.store.timeseries import words
from starling.cluster.store.timeseries.aggregators import COUNT_NAN, TWA, Aggregate, bucket_end, bucket_start
from starling.cluster.store.timeseries.reader import Reader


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
