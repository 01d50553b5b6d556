# cython: cdivision=True
"""Computes one aggregator for one bucket, in range queries and in compaction rules.

Values are added in order and one by one, so that sums have the same digits as in RedisTimeSeries.
"""

from __future__ import annotations

from math import inf, nan

from starling.cluster.store.timeseries import words

MIN, MAX, SUM, AVG, COUNT, FIRST, LAST, RANGE, STD_P, STD_S, VAR_P, VAR_S, TWA, COUNT_NAN, COUNT_ALL = range(
    1, 16
)
"""These codes are stored in RDB files."""
NAMES = b"none min max sum avg count first last range std.p std.s var.p var.s twa countnan countall".split()
CODES = {name: code for code, name in enumerate(NAMES) if code}

# C constants in the compiled build
_MIN, _MAX, _SUM, _AVG, _COUNT, _FIRST, _LAST, _RANGE = MIN, MAX, SUM, AVG, COUNT, FIRST, LAST, RANGE
_STD_P, _STD_S, _VAR_S, _TWA, _COUNT_NAN, _COUNT_ALL = STD_P, STD_S, VAR_S, TWA, COUNT_NAN, COUNT_ALL
_INFINITY, _NAN = inf, nan


def bucket_start(time: int, duration: int, alignment: int) -> int:
    """The first bucket may begin before 0."""
    offset = abs(time - alignment) % duration
    return time - (duration - offset if offset and time < alignment else offset)


def bucket_end(start: int, duration: int) -> int:
    """Returns the last timestamp of a bucket, or the largest one."""
    return start + min(duration - 1, words.TIME_MAX - max(start, 0))


class Aggregate:
    """The state of one bucket.

    - `count` is the number of samples, without NaN unless the aggregator counts those.
    - `time` and `value` are the latest sample, also from an earlier bucket, or -1 and NaN. Only `twa` keeps
      both, and `last` the value. For `first` and variances, `value` is the bucket's first.
    - `total` is a sum, an area or the number of NaNs. If a sum for `avg` overflows, it becomes the mean.
    - `began` is where the area of `twa` begins.
    """

    def __init__(self, code: int) -> None:
        self.code = code
        self.time, self.value = -1, _NAN
        self.open(0)

    def open(self, start: int) -> None:
        self.count, self.began, self.has_overflowed = 0, start, False
        self.total = self.squares = self.shifted_total = self.shifted_squares = 0.0
        self.low, self.high = _INFINITY, -_INFINITY

    def add(self, rows: bytearray, first: int, end: int) -> None:
        """Adds the samples from index `first` up to `end`."""
        values, code, first, end = words.as_doubles(rows), self.code, 2 * first + 1, 2 * end
        if code in (_SUM, _AVG):
            self._add_sums(values, first, end)
        elif code in (_MIN, _MAX, _RANGE):
            self._add_extremes(values, first, end)
        elif code == _TWA:
            self._add_areas(words.as_integers(rows), values, first, end)
        elif _STD_P <= code <= _VAR_S:
            self._add_squares(values, first, end)
        else:
            self._add_counts(values, first, end)

    def _add_sums(self, values: words.Doubles, first: int, end: int) -> None:
        total, count = self.total, self.count
        for at in range(first, end, 2):
            if values[at] == values[at]:
                total, count = total + values[at], count + 1
        if self.code == _SUM or (abs(total) < _INFINITY and not self.has_overflowed):
            self.total, self.count = total, count
            return
        for at in range(first, end, 2):
            value = values[at]
            if value == value:
                if not self.has_overflowed and abs(self.total + value) == _INFINITY:
                    self.total, self.has_overflowed = self.total / max(self.count, 1), True
                self.count += 1
                self.total += value / self.count - self.total / self.count if self.has_overflowed else value

    def _add_extremes(self, values: words.Doubles, first: int, end: int) -> None:
        low, high, count = self.low, self.high, self.count
        for at in range(first, end, 2):
            value = values[at]
            low, high, count = min(low, value), max(high, value), count + (value == value)
        self.low, self.high, self.count = low, high, count

    def _add_counts(self, values: words.Doubles, first: int, end: int) -> None:
        size, count = end - first + 1 >> 1, 0
        for at in range(first, end, 2):
            count += values[at] == values[at]
        if self.code >= _COUNT_NAN:
            self.total, count = self.total + (size - count), size
        elif count and (self.code == _LAST or not self.count):
            at, step = (end - 1, -2) if self.code == _LAST else (first, 2)
            while values[at] != values[at]:
                at += step
            self.value = values[at]
        self.count += count

    def _add_squares(self, values: words.Doubles, first: int, end: int) -> None:
        total, squares, count, origin = self.total, self.squares, self.count, self.value
        shifted_total, shifted_squares = self.shifted_total, self.shifted_squares
        while not count and first < end and (origin := values[first]) != origin:
            first += 2
        for at in range(first, end, 2):
            value = values[at]
            if value == value:
                total, squares, count = total + value, squares + value * value, count + 1
                value -= origin
                shifted_total, shifted_squares = shifted_total + value, shifted_squares + value * value
        self.total, self.squares, self.count, self.value = total, squares, count, origin
        self.shifted_total, self.shifted_squares = shifted_total, shifted_squares

    def _add_areas(self, times: words.Integers, values: words.Doubles, first: int, end: int) -> None:
        while first < end and values[first] != values[first]:
            first += 2
        if first < end and not self.count:
            if self.time < 0:
                self.began, self.value = times[first - 1], values[first]
            else:
                self.value = self._line(self.began, times[first - 1], values[first])
            self.time = self.began
        total, count, time, previous = self.total, self.count, self.time, self.value
        for at in range(first, end, 2):
            value = values[at]
            if value == value:
                total += (previous + value) * (times[at - 1] - time) / 2
                count, time, previous = count + 1, times[at - 1], value
        self.total, self.count, self.time, self.value = total, count, time, previous

    def _line(self, time: int, next_time: int, next_value: float) -> float:
        """Interpolates between the latest sample and the next."""
        return self.value + (time - self.time) * (next_value - self.value) / (next_time - self.time)

    def result(self, end: int, next_time: int, next_value: float) -> float:
        """Only `twa` uses the time at which the bucket ends, and the next sample, which is NaN if missing."""
        code, count = self.code, self.count
        if code == _TWA:
            return self._weighted_mean(end, next_time, next_value)
        if code in (_SUM, _COUNT_NAN):
            return self.total
        if code in (_COUNT, _COUNT_ALL):
            return float(count)
        if code == _LAST or (code == _FIRST and count):
            return self.value
        if not count:
            return _NAN
        if code == _AVG:
            return self.total if self.has_overflowed else self.total / count
        if code in (_MIN, _MAX, _RANGE):
            return self.low if code == _MIN else self.high if code == _MAX else self.high - self.low
        return self.spread(shifts=self.is_imprecise())

    def _weighted_mean(self, end: int, next_time: int, next_value: float) -> float:
        total, ended = self.total, self.time
        if ended < 0:
            return _NAN
        if next_value == next_value:
            at_end = self._line(end, next_time, next_value)
            if not self.count:
                return (self._line(self.began, next_time, next_value) + at_end) / 2
            total, ended = total + (self.value + at_end) * (end - ended) / 2, end
        if not self.count:
            return _NAN
        return total / (ended - self.began) if ended > self.began else self.value

    def is_imprecise(self) -> bool:
        """Whether this is a variance that is so small beside the mean that the plain sums lose its digits."""
        if not _STD_P <= self.code <= _VAR_S:
            return False
        return not _deviations(self.total, self.squares, self.count) >= self.squares * 1e-6

    def spread(self, shifts: bool) -> float:
        """Returns the variance or standard deviation, optionally from the distances to the first value."""
        if self.count == 1:
            return 0.0
        total, squares = (self.shifted_total, self.shifted_squares) if shifts else (self.total, self.squares)
        deviations = _deviations(total, squares, self.count) if squares < _INFINITY else squares
        variance = max(deviations, 0.0) / (self.count - (self.code in (_STD_S, _VAR_S)))
        return words.square_root(variance) if self.code in (_STD_P, _STD_S) else variance


def _deviations(total: float, squares: float, count: int) -> float:
    return squares - 2 * total * total / count + (total / count) * (total / count) * count
