"""Quick operations on sets of ids. For short-lived ones, pyroaring's defaults cost more than they save."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from pyroaring import BitMap

_PAIRWISE_MAX = 6


def bitmap_of(ids: Iterable[int]) -> BitMap:
    """Unlike BitMap() and copy(), it does not search for runs, which is the last argument."""
    return BitMap(ids, False, False)  # noqa: FBT003 - a keyword is slow


def united(parts: list[BitMap]) -> BitMap:
    """The result can be one of the parts. BitMap.union() scans 8 kB for every 65,536 ids, however sparse."""
    if len(parts) > _PAIRWISE_MAX:
        return BitMap.union(*parts)
    found = parts[0] if parts else BitMap()
    for at in range(1, len(parts)):
        found = found | parts[at]
    return found


def block_of(ids: BitMap, start: int, size: int) -> BitMap:
    """Returns up to `size` of the ids, from the position `start` on. It is much faster than a slice."""
    if not start and len(ids) <= size:
        return ids
    span = BitMap()
    span.add_range(ids[start], ids[min(start + size, len(ids)) - 1] + 1)
    return ids & span


def sum_at(numbers: Sequence[float], ids: Sequence[int]) -> float:
    """An id beyond the numbers counts as 0."""
    total = 0.0
    for at in range(len(ids)):
        if ids[at] < len(numbers):
            total += numbers[ids[at]]
    return total


def first_by_key(keys: list[bytes], ranks: Sequence[int], ids: Sequence[int]) -> int:
    first = ids[0]
    for at in range(len(ids)):
        if ranks[ids[at]] < ranks[first] or (ranks[ids[at]] == ranks[first] and keys[ids[at]] < keys[first]):
            first = ids[at]
    return first
