"""Samples the expiry times of a database's keys, for `avg_ttl` and `expired_stale_perc` in INFO.

Samples are drawn only when a figure is needed, so that writes do not pay for it.
"""

from __future__ import annotations

from array import array
from random import Random
from typing import NamedTuple

from starling.cluster.store.key_entry import expiry_of
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.random_keys import next_filled
from starling.cluster.store.table import Slot
from starling.cluster.store.weighted_draw import draw_weighted
from starling.protocol.keyslot import key_slot

SAMPLED_KEYS = 128
"""The size of a sample. In a database with no more keys that have a TTL, all of them are read."""
CACHE_MS = 1000
"""How long a sample is reused."""
CHANGED_SHARE = 8
"""A sample is not reused if the number of keys with a TTL has changed by more than 1/CHANGED_SHARE."""
SAMPLED_SLOTS = 256
"""Keys are drawn from about this many slots, because visiting all 16384 takes milliseconds."""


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
        keys, now_ms = database.expiry.count, database.clock.now_ms
        if not keys:
            return 0
        if keys > SAMPLED_KEYS:
            times_ms = self._recent_sample(database, keys, now_ms)
        else:
            self._cached.pop(database.index, None)
            times_ms = self._draw(database)
        times_ms = [at_ms for at_ms in times_ms if at_ms > now_ms]
        return sum(times_ms) // len(times_ms) - now_ms if times_ms else 0

    def _recent_sample(self, database: Keyspace, keys: int, now_ms: int) -> list[int]:
        """Returns expiry times, from the last sample if that still represents the database."""
        sample = self._cached.get(database.index)
        if (
            sample is None
            or sample.index_id != id(database.expiry)
            or abs(keys - sample.keys) > keys // CHANGED_SHARE
            or not 0 <= now_ms - sample.drawn_ms < CACHE_MS
        ):
            sample = _Sample(id(database.expiry), keys, now_ms, self._draw(database))
            self._cached[database.index] = sample
        return sample.times_ms

    def expired_keys(self, database: Keyspace) -> int:
        """Estimates how many keys have expired but are still stored."""
        times_ms, now_ms = self._draw(database), database.clock.now_ms
        return len(database.expiry) * sum(at_ms < now_ms for at_ms in times_ms) // max(1, len(times_ms))

    def _draw(self, database: Keyspace) -> list[int]:
        """Returns the expiry times of a uniform sample of the keys that have one."""
        keys: list[bytes] = []
        if database.expiry.count > SAMPLED_KEYS:
            # Weighted by size, because keys with a hash tag can put most of the database in one slot.
            slots = self._some_slots(database)
            sizes = array("q", _running_totals(slots))
            keys = draw_weighted(slots, sizes, self._random, SAMPLED_KEYS, expiring_only=True)
        else:
            for slot in _all_slots(database):
                if slot.count <= SAMPLED_KEYS:
                    slot.list_keys(keys, alive_at_ms=0, expiring_only=True)
                else:
                    keys += slot.draw(self._random, slot.expiring, expiring_only=True)
        return [expiry_of(database.slots[key_slot(key)][key]) for key in keys]

    def _some_slots(self, database: Keyspace) -> list[Slot]:
        """Returns evenly spaced slots with TTL keys, or all such slots if those few lack their share."""
        filled, keys = database.expiry.filled, database.expiry.count
        step = filled.count(1) // SAMPLED_SLOTS + 1
        number, slots = int(self._random.random() * step), []
        while number < len(filled):
            if filled[number]:
                slots.append(database.slots[number])
            number += step
        if slots and abs(_running_totals(slots)[-1] * step - keys) <= keys // CHANGED_SHARE:
            return slots
        return _all_slots(database)


def _all_slots(database: Keyspace) -> list[Slot]:
    """Returns the slots that have keys with a TTL."""
    filled, slots, number = database.expiry.filled, [], -1
    while (number := next_filled(filled, number + 1, len(filled))) < len(filled):
        slots.append(database.slots[number])
    return slots


def _running_totals(slots: list[Slot]) -> list[int]:
    """Returns, for each slot, the number of keys with a TTL in it and in the slots before it."""
    totals, total = [], 0
    for slot in slots:
        total += slot.expiring
        totals.append(total)
    return totals
