"""Slot numbers as ranges, and even shares of them."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from itertools import pairwise

SLOT_COUNT = 16384


def ranges(slots: Iterable[int]) -> list[tuple[int, int]]:
    """Runs of neighbouring slots as (first, last), in order."""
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
    """As redis-cli shows them: `[0-5460],[7000]`; nothing for none."""
    return ",".join(f"[{first}-{last}]" if first != last else f"[{first}]" for first, last in ranges(slots))


def even_shares(count: int) -> list[tuple[int, int]]:
    """All slots cut into `count` neighbouring ranges whose sizes differ by one at most."""
    edges = [round(index * SLOT_COUNT / count) for index in range(count + 1)]
    return [(first, end - 1) for first, end in pairwise(edges)]
