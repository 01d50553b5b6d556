"""A set of hash slots as one integer: bit n stands for slot n. Union and intersection are | and &."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import accumulate, chain, islice

SLOTS = 16384
ALL_SLOTS = (1 << SLOTS) - 1
FEW_RANGES = 8
"""The most slot ranges that few_ranges() extracts from a slot bitmap before it gives up.

Each extraction costs a pass over the whole integer, which is too slow for the thousands of ranges of randomly
assigned slots.
"""


def from_slots(slots: Iterable[int]) -> int:
    """Returns the slot bitmap (an integer with bit n set for slot n) of these slot numbers."""
    bits = bytearray(SLOTS // 8)
    for slot in slots:
        bits[slot >> 3] |= 1 << (slot & 7)
    return int.from_bytes(bits, "little")


def from_ranges(ranges: Iterable[tuple[int, int]]) -> int:
    """Returns the slot bitmap of these inclusive (first, last) ranges."""
    mask = 0
    for first, last in ranges:
        mask |= ((1 << (last - first + 1)) - 1) << first
    return mask


def without(mask: int, others: int) -> int:
    """Returns the slots of bitmap `mask` that are not in `others`, four times as fast as `mask & ~others`."""
    return mask ^ (mask & others)


@lru_cache(maxsize=128)
def to_ranges(mask: int) -> tuple[tuple[int, int], ...]:
    """Returns a slot bitmap as ascending, non-adjacent, inclusive (first, last) ranges.

    The result is cached because a node converts the same bitmap repeatedly: to resolve slot ownership, and to
    gossip, save and display it.
    """
    few = few_ranges(mask)
    if few is not None:
        return tuple(few)
    return tuple(zip(_listed(without(mask, mask << 1)), _listed(without(mask, mask >> 1)), strict=True))


def few_ranges(mask: int) -> list[tuple[int, int]] | None:
    """Returns a slot bitmap as ascending inclusive ranges, or None if it has more than FEW_RANGES of them."""
    edges = mask ^ mask << 1
    ranges: list[tuple[int, int]] = []
    while edges:
        if len(ranges) == FEW_RANGES:
            return None
        # Start from the top, so that the integer gets shorter with each range.
        stop = edges.bit_length() - 1
        edges ^= 1 << stop
        first = edges.bit_length() - 1
        edges ^= 1 << first
        ranges.append((first, stop - 1))
    ranges.reverse()
    return ranges


def _listed(mask: int) -> Iterator[int]:
    """Yields the slot numbers in a bitmap in ascending order, testing every bit in C instead of in Python."""
    runs = f"{mask:b}"[::-1].replace("1", "1 ").split(" ")[:-1]  # Each ends with a set bit.
    return islice(accumulate(map(len, runs), initial=-1), 1, None)


def ranges_text(ranges: Iterable[tuple[int, int]], separator: str, *, is_short: bool = False) -> str:
    """Formats inclusive ranges, such as "0-99,200-200". With `is_short`, a single slot is just "200"."""
    return separator.join(
        [f"{first}" if is_short and first == last else f"{first}-{last}" for first, last in ranges]
    )


def count_ranges(mask: int) -> int:
    """Returns the number of ranges of consecutive slots in a slot bitmap."""
    return without(mask, mask << 1).bit_count()


def to_slots(mask: int) -> Iterator[int]:
    """Returns the slot numbers in a slot bitmap, in ascending order."""
    return chain.from_iterable([range(first, last + 1) for first, last in to_ranges(mask)])


def contains(mask: int, slot: int) -> bool:
    return bool(mask >> slot & 1)
