"""Ids in the order of their numbers, for numeric ranges and geohash cells."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from itertools import compress

from pyroaring import BitMap

from starling.cluster.search.bitmaps import bitmap_of, united
from starling.cluster.search.steps import Steps

BLOCKS_PER_STEP = 64
_BLOCK_MAX = 1024
_BLOCK_BYTES = 500
_ENTRY_BYTES = 15
_ENTRY_BITMAP_BYTES = 3


class Block:
    """Sorted numbers, and the id of each. With `members`, a query takes or skips all of them at once."""

    __slots__ = ("ids", "members", "numbers")

    def __init__(self, numbers: array[float], ids: array[int]) -> None:
        self.numbers, self.ids, self.members = numbers, ids, BitMap(ids)

    def span(self, low: float, high: float) -> slice:
        return slice(bisect_left(self.numbers, low), bisect_right(self.numbers, high))


class NumberOrder:
    """A list of blocks, none of them empty. An id can have several numbers.

    No entry ever leaves a block: splits and sweeps make new ones. So a query can keep blocks between steps.
    """

    def __init__(self) -> None:
        self._blocks: list[Block] = []
        self._lowest: list[float] = []
        """Each block's first number. That of the first block is not used."""
        self._entries = 0

    def add(self, number: float, id_: int) -> None:
        self._entries += 1
        if not self._blocks:
            self._replace(0, 0, [Block(array("d", [number]), array("I", [id_]))])
            return
        at = bisect_right(self._lowest, number, 1) - 1
        block = self._blocks[at]
        numbers, ids = block.numbers, block.ids
        position = bisect_right(numbers, number)
        numbers.insert(position, number)
        ids.insert(position, id_)
        block.members.add(id_)
        if len(ids) > _BLOCK_MAX:
            half = len(ids) // 2
            self._replace(at, at + 1, [Block(numbers[:half], ids[:half]), Block(numbers[half:], ids[half:])])

    def _replace(self, start: int, stop: int, blocks: list[Block]) -> None:
        self._blocks[start:stop] = blocks
        self._lowest[start:stop] = [block.numbers[0] for block in blocks]

    def blocks(self, low: float, high: float) -> list[Block]:
        """Returns the blocks that may have numbers from `low` to `high`."""
        return self._blocks[bisect_left(self._lowest, low, 1) - 1 : bisect_right(self._lowest, high, 1)]

    def between(self, low: float, high: float) -> Steps[BitMap]:
        """The caller must not change the result."""
        parts: list[BitMap] = []
        for block in self.blocks(low, high):
            is_inside = low <= block.numbers[0] and block.numbers[-1] <= high
            parts.append(block.members if is_inside else bitmap_of(block.ids[block.span(low, high)]))
            if len(parts) > BLOCKS_PER_STEP:
                parts = [united(parts)]
                yield
        return united(parts)

    def sweep(self, dead: BitMap) -> Steps[None]:
        # A split between two steps only moves blocks to later positions, so none is missed.
        at = 0
        while at < len(self._blocks):
            at = self._sweep_block(at, dead) if self._blocks[at].members.intersect(dead) else at + 1
            yield

    def _sweep_block(self, at: int, dead: BitMap) -> int:
        """Returns the new position of the next block."""
        block, start = self._blocks[at], at
        kept = [id_ not in dead for id_ in block.ids]
        numbers, ids = array("d", compress(block.numbers, kept)), array("I", compress(block.ids, kept))
        self._entries -= len(kept) - len(ids)
        before = self._blocks[at - 1]
        if at and len(before.ids) + len(ids) <= _BLOCK_MAX // 2:
            numbers, ids, start = before.numbers + numbers, before.ids + ids, at - 1
        blocks = [Block(numbers, ids)] if ids else []
        self._replace(start, at + 1, blocks)
        return start + len(blocks)

    def records(self) -> int:
        return self._entries

    def bitmap_bytes(self) -> int:
        return self._entries * _ENTRY_BITMAP_BYTES

    def memory_bytes(self) -> int:
        return self._entries * _ENTRY_BYTES + len(self._blocks) * _BLOCK_BYTES
