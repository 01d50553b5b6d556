"""An incremental hash of the cluster view, as a whole and in parts.

The hash is the XOR of the hashes of all member records, so it does not depend on their order and an update
takes constant time. A part covers the members whose ids start with the same bits. Anti-entropy compares two
views part by part, and sends only the parts that differ.
"""

from __future__ import annotations

import hashlib
from functools import reduce
from operator import xor

PART_BITS_MAX = 10
PARTS_MAX = 1 << PART_BITS_MAX
_DIGITS = 3
_SPARE_BITS = 4 * _DIGITS - PART_BITS_MAX
assert _SPARE_BITS >= 0


class ViewHash:
    """The 64-bit hash of a node's view of the cluster (`whole`), and a hash for each range of node ids.

    A hash created from another (`like`) shares its per-range hashes until the first change, which saves
    memory in large simulations.
    """

    __slots__ = ("_own", "_parts", "whole")

    def __init__(self, like: ViewHash | None = None) -> None:
        self.whole: int = like.whole if like is not None else 0
        self._parts: list[int] = like._parts if like is not None else [0] * PARTS_MAX
        self._own = like is None

    def change(self, node_id: str, before: int, after: int) -> None:
        """Replaces one member's hash `before` with `after`. 0 stands for a member that is absent."""
        if not self._own:
            self._parts = list(self._parts)
            self._own = True
        self.whole ^= before ^ after
        self._parts[int(node_id[:_DIGITS], 16) >> _SPARE_BITS] ^= before ^ after

    def parts(self, count: int) -> tuple[int, ...]:
        """Returns the hashes of `count` equal ranges of node ids, a power of two up to PARTS_MAX."""
        width = PARTS_MAX // count
        if width == 1:
            return tuple(self._parts)
        return tuple(reduce(xor, self._parts[first : first + width]) for first in range(0, PARTS_MAX, width))


def digest(text: str) -> int:
    """Returns a 64-bit hash of the text."""
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=8).digest(), "big")


def is_count(parts: int) -> bool:
    """Returns whether `parts` is a valid number of node id ranges to hash: a power of two up to PARTS_MAX."""
    return 0 < parts <= PARTS_MAX and not parts & (parts - 1)


def part_bounds(part: int, count: int) -> tuple[str, str]:
    """Returns the id prefixes that start (inclusive) and end (exclusive) range `part` of `count`."""
    step = PARTS_MAX // count << _SPARE_BITS
    end = (part + 1) * step
    return f"{part * step:0{_DIGITS}x}", f"{end:0{_DIGITS}x}" if part + 1 < count else "g"


def parts_for(members: int, each: int) -> int:
    """Returns the power of two that splits the node ids into ranges of about `each` members."""
    return min(PARTS_MAX, 1 << max(0, (members // each).bit_length() - 1))
