"""Measures the memory of hash slots in short steps."""

from __future__ import annotations

from collections.abc import Generator

from starling.cluster.store.footprint import estimated_bytes
from starling.cluster.store.keyspace import Keyspace

KEYS_PER_STEP = 64
SAMPLED_ELEMENTS = 16


def measure_slot(database: Keyspace, number: int) -> Generator[None, None, int]:
    """Returns the bytes of a slot's keys, yielding between steps, during which the keys may change.

    It visits every key, because a sample would miss the few large values that often hold most of the data.
    """
    slot = database.slots[number]
    if slot.count <= KEYS_PER_STEP:
        total = sum([estimated_bytes(key, entry, SAMPLED_ELEMENTS) for key, entry in slot.items()])
        yield
        return total
    cursor = total = seen = 0
    keys_max = 2 * slot.count  # The scan of a table that keeps growing might not end.
    while database.slots[number] is slot and seen <= keys_max:
        cursor, keys = slot.scan(cursor, KEYS_PER_STEP)
        total += sum([estimated_bytes(key, slot[key], SAMPLED_ELEMENTS) for key in keys])
        seen += len(keys)
        yield
        if not cursor:
            break
    # A scan can return a key twice, and misses some that were added meanwhile.
    return total * database.slot_count(number) // max(seen, 1)
