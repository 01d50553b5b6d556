"""The content of a top-k sketch: rows of buckets that count items, and a min-heap of the k most frequent.

A bucket and a heap entry are each a pair of cells: an item's fingerprint and its count. An item that finds
another in its bucket lowers that count with the probability decay ** count, and takes the bucket over at 0.

The random numbers come from a generator whose state is saved with the value, and the arithmetic gives the
same result on every platform. So all copies of a sketch make the same choices.

Source: Gong et al., "HeavyKeeper: An Accurate Algorithm for Finding Top-k Elephant Flows" (2018).
"""

from __future__ import annotations

from starling.cluster.store.bloom.murmur import murmur2
from starling.cluster.store.cms.cells import cell, find_pair, increase, set_cell
from starling.cluster.store.values.signals import handle_signals

_FINGERPRINT_SEED = 1919
_MULTIPLIER, _INCREMENT, _MASK = 6364136223846793005, 1442695040888963407, (1 << 64) - 1
"""Knuth's linear congruential generator for MMIX."""
_CERTAIN = 4294967296.0
"""Probabilities are multiples of 2 ** -32."""


class Ranking:
    __slots__ = ("buckets", "decay", "depth", "heap", "items", "random_state", "width")

    def __init__(
        self, width: int, decay: float, buckets: bytearray, heap: bytearray, items: list[bytes | None]
    ) -> None:
        self.width, self.depth, self.decay = width, len(buckets) // 8 // width, decay
        self.buckets, self.heap = buckets, heap
        self.items = items
        """The item of each heap entry, or None for an unused one."""
        self.random_state = 0

    def contains(self, item: bytes) -> bool:
        return self._position(item, murmur2(item, _FINGERPRINT_SEED)) >= 0

    def count(self, item: bytes) -> int:
        fingerprint, highest = murmur2(item, _FINGERPRINT_SEED), 0
        for row in range(self.depth):
            at = self._bucket(item, row)
            if cell(self.buckets, at) == fingerprint:
                highest = max(highest, cell(self.buckets, at + 1))
        # As in RedisBloom, a listed item has no count once its buckets have decayed below the whole list.
        if 0 < highest < cell(self.heap, 1) and self._position(item, fingerprint) >= 0:
            return 0
        return highest

    def add(self, item: bytes, amount: int) -> bytes | None:
        """Returns the item that had to leave the heap, if any. The amount is below 2 ** 31."""
        fingerprint, highest = murmur2(item, _FINGERPRINT_SEED), 0
        for row in range(self.depth):
            at = self._bucket(item, row)
            held = cell(self.buckets, at + 1)
            if held and cell(self.buckets, at) == fingerprint:
                highest = max(highest, increase(self.buckets, at + 1, amount))
                continue
            left = self._wear_down(at + 1, held, amount) if held else amount
            if left or not held:
                set_cell(self.buckets, at, fingerprint)
                set_cell(self.buckets, at + 1, left)
                highest = max(highest, left)
        if highest < cell(self.heap, 1):
            return None
        at = self._position(item, fingerprint)
        if at >= 0:
            self._sink(at, self.items[at], fingerprint, highest)
            return None
        expelled = self.items[0]
        self._sink(0, item, fingerprint, highest)
        return expelled

    def ranked(self) -> list[int]:
        """Returns the positions of the heap entries that have a count, the highest first."""
        size, keys = len(self.items), []
        for at in range(size):
            if count := cell(self.heap, 2 * at + 1):
                keys.append(at - count * size)  # noqa: PERF401 - a generator is slow when compiled
        keys.sort()
        for at in range(len(keys)):
            key = keys[at]
            keys[at] = key % size
        return keys

    def _bucket(self, item: bytes, row: int) -> int:
        if row & 63 == 63:
            handle_signals()
        return 2 * (row * self.width + murmur2(item, row) % self.width)

    def _position(self, item: bytes, fingerprint: int) -> int:
        if len(self.items) > 4096:
            handle_signals()
        at = find_pair(self.heap, fingerprint, 0)
        while at >= 0 and self.items[at] != item:
            at = find_pair(self.heap, fingerprint, at + 1)
        return at

    def _wear_down(self, at: int, held: int, amount: int) -> int:
        """Lowers another item's count. If that reaches 0, returns the count for the new item, and else 0.

        Each unit of `amount` is one attempt. One random number decides as many attempts as should take 1/64
        off the count, so even the largest amount needs only about a thousand.
        """
        while amount:
            chance = _chance(self.decay, held)
            if not chance:
                break
            attempts = 1 if amount == 1 else min(amount, ((held >> 6) + 1 << 32) // chance)
            self.random_state = self.random_state * _MULTIPLIER + _INCREMENT & _MASK
            held -= attempts * chance + (self.random_state >> 32) >> 32
            amount -= attempts
            if not held:
                return amount + 1
        set_cell(self.buckets, at, held)
        return 0

    def _sink(self, at: int, item: bytes | None, fingerprint: int, count: int) -> None:
        """Replaces a heap entry. As in RedisBloom, only the first step passes a child with an equal count."""
        heap, size, limit = self.heap, len(self.items), count + 1
        while (child := 2 * at + 1) < size:
            if child + 1 < size and cell(heap, 2 * child + 3) < cell(heap, 2 * child + 1):
                child += 1
            if cell(heap, 2 * child + 1) >= limit:
                break
            self._put(at, self.items[child], cell(heap, 2 * child), cell(heap, 2 * child + 1))
            at, limit = child, count
        self._put(at, item, fingerprint, count)

    def _put(self, at: int, item: bytes | None, fingerprint: int, count: int) -> None:
        self.items[at] = item
        set_cell(self.heap, 2 * at, fingerprint)
        set_cell(self.heap, 2 * at + 1, count)


def _chance(decay: float, count: int) -> int:
    """Returns decay ** count. The digits of pow() would depend on the C library."""
    result = _CERTAIN
    while count and result >= 1:
        result *= decay if count & 1 else 1.0
        decay *= decay
        count >>= 1
    return int(result)
