"""Command latency histograms, counted in whole microseconds and reported as percentiles or buckets.

Durations above a millisecond keep only their 8 most significant bits, so that each histogram stays small.

Redis counts nanoseconds in an HDR histogram with two significant digits, and reports the highest value that
is equivalent at that precision: 1 us is shown as 1.003. This module rounds in the same way.

Source: http://hdrhistogram.org and the output of redis-server 7.0.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Mapping
from itertools import accumulate

from starling.cluster.spec.options import ServerOptions

EXACT_USEC = 1024
"""Command durations below this many microseconds enter the latency histogram exactly; longer ones are
rounded.
"""
KEPT_BITS = 8
LOWEST_NS = 1
BUCKET_NS = 1024
"""The upper bound of the first bucket of LATENCY HISTOGRAM, in nanoseconds. Each later bound is twice the
previous one.
"""


def slow_threshold_usec(options: ServerOptions) -> int:
    """Returns the duration in microseconds below which a command needs only a latency histogram increment.

    A slower command may also need its duration rounded, a SLOWLOG entry or a latency monitor sample. Returns
    0 if `latency-tracking` is off.
    """
    if not options.latency_tracking:
        return 0
    limits = [EXACT_USEC]
    if options.slowlog_log_slower_than >= 0:
        limits.append(options.slowlog_log_slower_than)
    if options.latency_monitor_threshold > 0:
        limits.append(options.latency_monitor_threshold * 1000)
    return min(limits)


def round_duration(usec: int) -> int:
    """Rounds microseconds down to a histogram bin, keeping 8 significant bits above about a millisecond."""
    if usec < EXACT_USEC:
        return usec
    shift = usec.bit_length() - KEPT_BITS
    return usec >> shift << shift


def cumulative(durations: Mapping[int, int]) -> tuple[list[int], list[int]]:
    """Returns the durations in order, and for each the number of calls that took at most that long."""
    ordered = sorted(durations)
    return ordered, list(accumulate(map(durations.__getitem__, ordered)))


def _sort(durations: dict[int, int]) -> int:
    """Sorts a histogram in place, which lasts until it gets a new bin. Returns its number of calls."""
    total, previous, is_sorted = 0, 0, True
    for usec, calls in durations.items():
        total, previous, is_sorted = total + calls, usec, is_sorted and previous <= usec
    if not is_sorted:
        ordered = {each: durations[each] for each in sorted(durations)}
        durations.clear()
        durations.update(ordered)
    return total


def percentiles_usec(durations: dict[int, int], percents: Iterable[float]) -> list[float]:
    """Returns the latency in microseconds at each percentile, or the minimum for 0.
    `durations` maps each duration to its number of calls, and must not be empty.
    """
    total, found = _sort(durations), []
    for percent in percents:
        left = min(total, int(percent / 100 * total + 0.5))
        for usec, calls in durations.items():
            left -= calls
            if left <= 0:
                found.append((_highest_ns(usec * 1000) if percent else _lowest_ns(usec * 1000)) / 1000)
                break
    return found


def buckets(durations: Mapping[int, int]) -> dict[int, int]:
    """Returns LATENCY HISTOGRAM's cumulative counts by bound in microseconds, without empty buckets."""
    found: dict[int, int] = {}
    ordered, calls = cumulative(durations)
    bucket_ns, start = BUCKET_NS, 0
    while start < len(ordered):
        bound_usec = _highest_ns(bucket_ns) // 1000
        end = bisect_right(ordered, bound_usec)
        if end > start:
            found[bound_usec] = calls[end - 1]
        bucket_ns, start = 2 * bucket_ns, end
    return found


def _shift(value_ns: int) -> int:
    return max(0, value_ns.bit_length() - KEPT_BITS)


def _lowest_ns(value_ns: int) -> int:
    value_ns = max(value_ns, LOWEST_NS)
    shift = _shift(value_ns)
    return value_ns >> shift << shift


def _highest_ns(value_ns: int) -> int:
    value_ns = max(value_ns, LOWEST_NS)
    shift = _shift(value_ns)
    return ((value_ns >> shift) + 1 << shift) - 1
