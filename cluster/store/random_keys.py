"""Random keys of one database, whose keys are in a table for each hash slot."""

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
"""How many random keys are drawn at once."""
SIZES_KEYS = 64 * RANDOM_POOL
"""While so many keys are drawn the sizes of the slots are taken to be as they were: to ask all takes
milliseconds."""
NEIGHBOURS = 4
"""So many keys of a sample from neighbouring slots count as one drawn: the sizes only say where it begins."""
CROWDED_KEYS, CROWDED_TIMES = 64, 8
"""A slot with so many keys more than so many times the average has them by a hash tag. Such keys tend to be
used alike, so they are no sample of all."""


class RandomKeys:
    """Draws keys from the `slots` of a database, which has `size` keys; `filled` is not 0 for the slots that
    have some. What has been drawn and not been asked for is kept: the database says forget() when its keys
    are others."""

    __slots__ = ("_ends", "_has_crowds", "_keys_left", "_pool")

    def __init__(self) -> None:
        self._pool: list[bytes] = []
        self._ends: Sequence[int] = ()
        self._has_crowds = False
        self._keys_left = 0

    def forget(self) -> None:
        """The database has other keys now."""
        self._pool, self._ends = [], ()
        self._keys_left = 0

    def fixed_bytes(self) -> int:
        """The memory that the sizes of all slots take."""
        return getsizeof(self._ends) if self._ends else 0

    def one(self, slots: list[Slot], filled: bytearray, size: int, random: Random) -> bytes | None:
        """A key, which may have expired, each as likely as any other that was here when the pool was last
        filled; None when there is none."""
        while self._pool or self._fill_pool(slots, filled, size, random):
            key = self._pool.pop()
            if key in slots[key_slot(key)]:
                return key
        return None

    def sample(
        self, slots: list[Slot], filled: bytearray, size: int, random: Random, count: int, before_ms: int
    ) -> list[tuple[bytes, KeyEntry]]:
        """Up to `count` keys with their entries, none only where there are none, each about as likely as any
        other. Unless some slots are crowded they come from neighbouring ones: to go elsewhere in memory for
        each takes longer than all else here. Of those used since `before_ms` any may be left out."""
        found: list[tuple[bytes, KeyEntry]] = []
        if size > RANDOM_POOL:
            ends = self._slot_ends(slots, count // NEIGHBOURS + 1)
            if not self._has_crowds:
                start = int(random.random() * ends[-1])
                near = slots[bisect_right(ends, start) : bisect_right(ends, start + count + count // 4) + 1]
                found = gather(near, random, count, before_ms)
        if not found and size:
            drawn = [self.one(slots, filled, size, random) for _ in range(count)]
            found = [(key, slots[key_slot(key)][key]) for key in drawn if key is not None]
        return found

    def _fill_pool(self, slots: list[Slot], filled: bytearray, size: int, random: Random) -> bool:
        """False when there are no keys."""
        if size > RANDOM_POOL:
            while not self._draw(slots, random):
                self._keys_left = 0  # where there were keys are none now
            return True
        self._pool = []
        slot = filled.find(1)
        while slot >= 0:
            self._pool += slots[slot]
            slot = filled.find(1, slot + 1)
        random.shuffle(self._pool)
        return bool(self._pool)

    def _draw(self, slots: list[Slot], random: Random) -> bool:
        """Some of the keys, of which some may come twice; False when there are none where there were some."""
        ends = self._slot_ends(slots, RANDOM_POOL)
        drawn: dict[int, int] = {}
        for _ in range(RANDOM_POOL):
            slot = bisect_right(ends, int(random.random() * ends[-1]))
            drawn[slot] = drawn.get(slot, 0) + 1
        keys = (slots[slot].draw(random, count) for slot, count in drawn.items() if slots[slot])
        self._pool = list(chain.from_iterable(keys))
        if self._has_crowds:
            random.shuffle(self._pool)
        return bool(self._pool)

    def _slot_ends(self, slots: list[Slot], count: int) -> Sequence[int]:
        """How many keys there are up to the end of each slot, or were until lately; for one who draws `count`
        keys by it."""
        self._keys_left -= count
        if self._keys_left < 0:
            self._ends = ends = array("q", bytes(8 * len(slots)))
            total = most = 0
            for slot, keys in enumerate(slots):
                size = len(keys)
                total += size
                ends[slot] = total
                if size > most:
                    most = size
            self._has_crowds = most > min(DRAWN_SLOT_MAX, CROWDED_KEYS + CROWDED_TIMES * total // len(slots))
            self._keys_left = SIZES_KEYS
        return self._ends
