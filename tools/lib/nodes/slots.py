"""A set of slots is a `frozenset[int]` in all tools. This converts it to and from ranges and text."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import chain, pairwise

from starling.protocol.gossip.slotset import ranges_text

SLOT_COUNT = 16384
ALL_SLOTS = frozenset(range(SLOT_COUNT))
_RANGES_SHOWN = 10
_CACHED_SETS = 32


def parse_range(text: str) -> tuple[int, int]:
    """Parses a range such as `0-5460` or `7000`. Raises ValueError."""
    first, _, last = text.partition("-")
    if not 0 <= int(first) <= int(last or first) < SLOT_COUNT:
        raise ValueError(f"bad slot range {text}")
    return int(first), int(last or first)


def from_ranges(runs: Iterable[Sequence[int]]) -> frozenset[int]:
    """Returns the slots of inclusive (first, last) pairs."""
    return _union(tuple([range(first, last + 1) for first, last in runs]))


@lru_cache(maxsize=_CACHED_SETS)
def _union(runs: tuple[range, ...]) -> frozenset[int]:
    """Every node lists the same sets in each poll, and building one takes up to a millisecond."""
    return frozenset(chain.from_iterable(runs))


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


def show_slots(slots: Iterable[int]) -> str:
    """Formats slots for a sentence, such as `0-5460, 7000`, and cuts a long list short."""
    runs = ranges(slots)
    text = ranges_text(runs[:_RANGES_SHOWN], ", ", is_short=True)
    return f"{text} and others" if len(runs) > _RANGES_SHOWN else text


def even_shares(count: int) -> list[tuple[int, int]]:
    """Splits all slots into `count` consecutive ranges whose sizes differ by at most one."""
    edges = [round(index * SLOT_COUNT / count) for index in range(count + 1)]
    return [(first, end - 1) for first, end in pairwise(edges)]
