# cython: cdivision=True
"""Estimates from the centroids of a sketch, which must not be empty.

Half of a centroid's weight lies on each side of its mean, and is spread evenly up to the neighbor's share. A
centroid of weight 1 is an exact observation, so it is not spread. The order of the operations gives
RedisBloom's digits.
"""

from __future__ import annotations

from math import ceil, floor

from starling.cluster.store.tdigest.doubles import Doubles
from starling.cluster.store.tdigest.sketch import Sketch, between


def quantile(sketch: Sketch, fraction: float) -> float:
    """Returns the value below which that fraction of the observations lies."""
    low, high = 0, sketch.centroid_count() - 1
    centroids, index = sketch.centroids(), fraction * sketch.weight
    if index < _center(centroids, low):
        return sketch.mean(low)
    if index >= _center(centroids, high) or index > sketch.weight - 1:
        return sketch.mean(high)
    while high - low > 1:
        middle = (low + high) >> 1
        if _center(centroids, middle) > index:
            high = middle
        else:
            low = middle
    left, right = sketch.mean(low), sketch.mean(high)
    past = index - _center(centroids, low) - _unspread(centroids, low)
    ahead = _center(centroids, high) - index - _unspread(centroids, high)
    if past < 0:
        return left
    if ahead <= 0:
        return right
    value = (left * ahead + right * past) / (ahead + past)
    return max(left, min(value, right)) if _is_finite(value) else between(left, right, past / (ahead + past))


def cdf(sketch: Sketch, value: float) -> float:
    """Returns the fraction of the observations that are below a value, plus half of those that equal it."""
    count = sketch.centroid_count()
    centroids, total = sketch.centroids(), sketch.weight
    low = high = _count_below(sketch, count, value, or_equal=False)
    if low < count and sketch.mean(low) == value:
        high = _count_below(sketch, count, value, or_equal=True)
        equal = _before(centroids, high) - _before(centroids, low)
        return 1 - equal / 2 / total if low == count - 1 else (_before(centroids, low) + equal / 2) / total
    if high == 0 or high == count:
        return 1.0 if high else 0.0
    low -= 1
    start = _center(centroids, low) + _unspread(centroids, low)
    spread = _center(centroids, high) - _unspread(centroids, high) - start
    left, right = sketch.mean(low), sketch.mean(high)
    part = spread * (value - left) / (right - left)
    if not (_is_finite(part) and _is_finite(right - left)):
        part = spread * ((value / 2 - left / 2) / (right / 2 - left / 2))
    return (start + part) / total


def trimmed_mean(sketch: Sketch, low_cut: float, high_cut: float) -> float:
    """Returns the mean of the observations between two quantiles."""
    count = sketch.centroid_count()
    total = _before(sketch.centroids(), count)
    start, end = floor(total * low_cut), ceil(total * high_cut)
    mean = _mean(sketch, count, start, end, 1.0)
    if not _is_finite(mean):
        mean = _mean(sketch, count, start, end, 2.0**-70)
    # The cuts may be so close that they enclose nothing.
    return mean if _is_finite(mean) else quantile(sketch, low_cut)


def _mean(sketch: Sketch, count: int, start: float, end: float, scale: float) -> float:
    """Scaling the means keeps their sum from overflowing. Returns infinity if no weight is in the range."""
    centroids, summed, weight = sketch.centroids(), 0.0, 0.0
    for at in range(count):
        before = _before(centroids, at)
        # A centroid that holds both cuts counts for too much, but it is then the only one.
        part = min(centroids[2 * at + 1] - max(before, start), end - before)
        if part > 0:
            summed += sketch.mean(at) * scale * part
            weight += part
    return summed / weight / scale if weight else float("inf")


def _count_below(sketch: Sketch, count: int, value: float, or_equal: bool) -> int:
    low = 0
    while low < count:
        middle = (low + count) >> 1
        mean = sketch.mean(middle)
        if mean < value or (or_equal and mean == value):
            low = middle + 1
        else:
            count = middle
    return low


def _before(centroids: Doubles, at: int) -> float:
    return centroids[2 * at - 1] if at else 0.0


def _center(centroids: Doubles, at: int) -> float:
    return (_before(centroids, at) + centroids[2 * at + 1]) / 2


def _unspread(centroids: Doubles, at: int) -> float:
    """Returns the weight on each side that lies exactly at the mean."""
    return 0.5 if centroids[2 * at + 1] - _before(centroids, at) == 1 else 0.0


def _is_finite(value: float) -> bool:
    return value - value == 0
