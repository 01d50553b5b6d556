"""Picks random keys from a database whose keys are spread over one table per hash slot."""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Sequence
from itertools import chain
from random import Random
from sys import getsizeof

from starling.cluster.store.table import DRAWN_SLOT_MAX, KeyEntry, Slot, gather
from starling.protocol.keyslot import key_slot

RANDOM_POOL = 256
"""How many random keys are drawn at once to refill the pool."""
SIZES_KEYS = 64 * RANDOM_POOL
"""The cached key counts of the slots serve this many random draws, because recounting takes milliseconds."""
NEIGHBOURS = 4
"""sample() counts this many keys as one draw, because it uses the cached counts only to pick a start slot."""
CROWDED_KEYS, CROWDED_TIMES = 64, 8
"""A slot is crowded if it has more than CROWDED_KEYS + CROWDED_TIMES * the average number of keys.

Such keys share a hash tag and tend to have similar access patterns, so they are not a representative sample.
"""


class RandomKeys:
    """Draws random keys from a database.

    The methods take the database's `slots`, its `filled` array (nonzero for slots with keys) and its key
    count `size`. Unused draws are pooled, so the database must call reset() when its keys are replaced.
    """

    __slots__ = ("_cumulative", "_has_crowded_slots", "_keys_left", "_pool")

    def __init__(self) -> None:
        self._pool: list[bytes] = []
        self._cumulative: Sequence[int] = ()
        self._has_crowded_slots = False
        self._keys_left = 0

    def reset(self) -> None:
        """Drops the pool and the cached slot sizes after the database was cleared or swapped."""
        self._pool, self._cumulative = [], ()
        self._keys_left = 0

    def fixed_bytes(self) -> int:
        """Returns the memory used by the cached slot sizes."""
        return getsizeof(self._cumulative) if self._cumulative else 0

    def one(self, slots: list[Slot], filled: bytearray, size: int, random: Random) -> bytes | None:
        """Returns a random key, which may have expired, or None if the database is empty.

        The choice is uniform among the keys that existed when the pool was last filled.
        """
        while self._pool or self._fill_pool(slots, filled, size, random):
            key = self._pool.pop()
            if key in slots[key_slot(key)]:
                return key
        return None

    def sample(
        self, slots: list[Slot], filled: bytearray, size: int, random: Random, count: int, before_ms: int
    ) -> list[tuple[bytes, KeyEntry]]:
        """Returns up to `count` roughly uniform (key, entry) pairs, and at least one if there are any keys.

        Unless some slots are crowded, the keys come from adjacent slots, because a cache miss per key would
        dominate the cost. Keys accessed at or after `before_ms` may be left out.
        """
        found: list[tuple[bytes, KeyEntry]] = []
        if size > RANDOM_POOL:
            cumulative = self._cumulative_sizes(slots, count // NEIGHBOURS + 1)
            if not self._has_crowded_slots:
                start = int(random.random() * cumulative[-1])
                near = slots[
                    bisect_right(cumulative, start) : bisect_right(cumulative, start + count + count // 4) + 1
                ]
                found = gather(near, random, count, before_ms)
        if not found and size:
            drawn = [self.one(slots, filled, size, random) for _ in range(count)]
            found = [(key, slots[key_slot(key)][key]) for key in drawn if key is not None]
        return found

    def _fill_pool(self, slots: list[Slot], filled: bytearray, size: int, random: Random) -> bool:
        """Refills the pool of random keys. Returns False if the database is empty."""
        if size > RANDOM_POOL:
            while not self._draw(slots, random):
                self._keys_left = 0  # the cached slot sizes are stale, so recompute them
            return True
        self._pool = []
        slot = filled.find(1)
        while slot >= 0:
            self._pool += slots[slot]
            slot = filled.find(1, slot + 1)
        random.shuffle(self._pool)
        return bool(self._pool)

    def _draw(self, slots: list[Slot], random: Random) -> bool:
        """Fills the pool with random keys, possibly repeated. Returns False if all chosen slots are empty."""
        cumulative = self._cumulative_sizes(slots, RANDOM_POOL)
        drawn: dict[int, int] = {}
        for _ in range(RANDOM_POOL):
            slot = bisect_right(cumulative, int(random.random() * cumulative[-1]))
            drawn[slot] = drawn.get(slot, 0) + 1
        keys = (slots[slot].draw(random, count) for slot, count in drawn.items() if slots[slot])
        self._pool = list(chain.from_iterable(keys))
        if self._has_crowded_slots:
            random.shuffle(self._pool)
        return bool(self._pool)

    def _cumulative_sizes(self, slots: list[Slot], count: int) -> Sequence[int]:
        """Returns the running total of keys by slot. It is cached, and recomputed every SIZES_KEYS draws.

        `count` is the number of draws that the caller will make.
        """
        self._keys_left -= count
        if self._keys_left < 0:
            self._cumulative = cumulative = array("q", bytes(8 * len(slots)))
            total = largest = 0
            for slot, keys in enumerate(slots):
                size = len(keys)
                total += size
                cumulative[slot] = total
                if size > largest:
                    largest = size
            self._has_crowded_slots = largest > min(
                DRAWN_SLOT_MAX, CROWDED_KEYS + CROWDED_TIMES * total // len(slots)
            )
            self._keys_left = SIZES_KEYS
        return self._cumulative
