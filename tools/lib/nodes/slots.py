"""Converts sets of slots to ranges, and splits the slot space evenly."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from itertools import pairwise

SLOT_COUNT = 16384


def ranges(slots: Iterable[int]) -> list[tuple[int, int]]:
    """Returns the runs of consecutive slots as sorted (first, last) pairs."""
    ordered = sorted(set(slots))
    found: list[tuple[int, int]] = []
    start = 0
    while start < len(ordered):
        # Within a run, slot minus index is constant, so its end can be found by bisection.
        offset = ordered[start] - start
        end = bisect_right(range(len(ordered)), offset, start, key=lambda index: ordered[index] - index)
        found.append((ordered[start], ordered[end - 1]))
        start = end
    return found


def show_ranges(slots: Iterable[int]) -> str:
    """Formats slots as redis-cli does, such as `[0-5460],[7000]`. An empty set gives ""."""
    return ",".join(f"[{first}-{last}]" if first != last else f"[{first}]" for first, last in ranges(slots))


def even_shares(count: int) -> list[tuple[int, int]]:
    """Splits all slots into `count` consecutive ranges whose sizes differ by at most one."""
    edges = [round(index * SLOT_COUNT / count) for index in range(count + 1)]
    return [(first, end - 1) for first, end in pairwise(edges)]
