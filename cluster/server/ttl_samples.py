"""Samples the expiry times of a database's keys, for `avg_ttl` and `expired_stale_perc` in INFO.

Samples are drawn only when a figure is needed, so that writes do not pay for it.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from itertools import compress
from operator import attrgetter
from random import Random
from typing import NamedTuple

from starling.cluster.store.key_entry import expiry_of
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.table import Slot

SAMPLED_KEYS = 128
"""The size of a sample. In a database with no more keys that have a TTL, all of them are read."""
CACHE_MS = 1000
"""How long a sample is reused."""
CHANGED_SHARE = 8
"""A sample is not reused if the number of keys with a TTL has changed by more than 1/CHANGED_SHARE."""
SAMPLED_SLOTS = 256
"""Keys are drawn from about this many slots, because visiting all 16384 takes milliseconds."""

_EXPIRING = attrgetter("expiring")


class _Sample(NamedTuple):
    index_id: int
    """Identifies the database's expiry index, which a flush or SWAPDB replaces."""
    keys: int
    drawn_ms: int
    times_ms: list[int]


class TtlSamples:
    """Estimates TTL statistics from random keys."""

    def __init__(self) -> None:
        # A separate generator, so that INFO does not disturb the node's other random choices.
        self._random = Random(0)
        self._cached: dict[int, _Sample] = {}

    def average_ttl_ms(self, database: Keyspace) -> int:
        """Returns the average TTL of the keys that have one and have not expired, or 0 if there are none."""
        keys, now_ms = len(database.expiry), database.clock.now_ms
        if not keys:
            return 0
        sample = self._cached.get(database.index)
        if (
            sample is None
            or keys <= SAMPLED_KEYS
            or sample.index_id != id(database.expiry)
            or abs(keys - sample.keys) > keys // CHANGED_SHARE
            or not 0 <= now_ms - sample.drawn_ms < CACHE_MS
        ):
            sample = _Sample(id(database.expiry), keys, now_ms, sorted(self._draw(database)))
            self._cached[database.index] = sample
        live_ms = sample.times_ms[bisect_right(sample.times_ms, now_ms) :]
        return sum(live_ms) // len(live_ms) - now_ms if live_ms else 0

    def expired_keys(self, database: Keyspace) -> int:
        """Estimates how many keys have expired but are still stored."""
        times_ms, now_ms = self._draw(database), database.clock.now_ms
        return len(database.expiry) * sum(at_ms < now_ms for at_ms in times_ms) // max(1, len(times_ms))

    def _draw(self, database: Keyspace) -> list[int]:
        """Returns the expiry times of a uniform sample of the keys that have one."""
        filled, slots = database.expiry.filled, database.slots
        if len(database.expiry) > SAMPLED_KEYS:
            slots = self._some_slots(database)
            # Weighted by size, because keys with a hash tag can put most of the database in one slot.
            sizes = list(map(_EXPIRING, slots))
            counts = Counter(self._random.choices(range(len(slots)), sizes, k=SAMPLED_KEYS))
            return [at_ms for index, count in counts.items() for at_ms in self._times(slots[index], count)]
        found: list[int] = []
        number = -1
        while (number := filled.find(1, number + 1)) >= 0:
            found += self._times(slots[number], slots[number].expiring)
        return found

    def _some_slots(self, database: Keyspace) -> list[Slot]:
        """Returns evenly spaced slots with TTL keys, or all such slots if those few lack their share."""
        filled, keys = database.expiry.filled, len(database.expiry)
        step = filled.count(1) // SAMPLED_SLOTS + 1
        first = self._random.randrange(step)
        slots = list(compress(database.slots[first::step], filled[first::step]))
        if abs(sum(map(_EXPIRING, slots)) * step - keys) <= keys // CHANGED_SHARE:
            return slots
        return list(compress(database.slots, filled))

    def _times(self, slot: Slot, count: int) -> list[int]:
        keys: list[bytes] = []
        if count == slot.expiring and slot.count <= SAMPLED_KEYS:
            slot.list_keys(keys, expiring_only=True)
        else:
            keys = slot.draw(self._random, count, expiring_only=True)
        return [expiry_of(slot[key]) for key in keys]
