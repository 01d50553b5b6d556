"""An index of the hashes that have expiring fields, for active expiry.

It maps each such key to a time that is no later than the hash's earliest field expiry. An item goes stale
when its hash is deleted or renamed. It is dropped when its time comes, or earlier by a sweep that advances
whenever a key is added, so the index stays proportional to the number of hashes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.field_table import FieldTable

SLACK: Final = 1024
"""The index is not swept for stale items until it is larger than this."""

SWEPT_PER_KEY: Final = 3

FIELDS_PER_VISIT: Final = 500
"""The most fields that active expiry deletes from a large hash in one step."""

COUNTED_ITEMS_MAX: Final = 1024
"""The most index items that INFO checks for staleness, in all databases together."""

_COUNTED_ITEMS_MIN: Final = 32
_FIELDS_PER_BUDGET_UNIT: Final = 5
_NEVER_MS: Final = 1 << 62

Find = Callable[[bytes], object]
"""The type of a callback that returns the value stored at a key, or None if the key is missing."""


class FieldExpiry:
    """The hashes of one database, ordered by their earliest field expiry.

    Methods take the lookup function `find` as an argument instead of storing it. Storing it would create a
    reference cycle, and a discarded database would not be freed until the cyclic garbage collector ran.
    """

    __slots__ = ("_keys", "_swept")

    def __init__(self) -> None:
        self._keys = FieldTable()
        self._swept = 0

    def __len__(self) -> int:
        return self._keys.count

    def add(self, find: Find, key: bytes, value: object, *, is_new: bool = False) -> None:
        """Indexes an ExpiringHash whose TTLs changed, ignoring other values. `is_new` means just stored."""
        if type(value) is not ExpiringHash or (value.indexed_at_ms() and not is_new):
            return
        keys, next_ms = self._keys, value.earliest_ms()
        value.set_indexed(next_ms or _NEVER_MS)
        if not next_ms:
            return
        if keys.count > SLACK and keys.find(key) < 0:
            self.sweep(find, SWEPT_PER_KEY)
        keys.set_expiry(keys.add(key), next_ms)

    def has_expiring_fields(self, find: Find) -> bool:
        """Returns whether any hash has a field with a TTL."""
        values = (find(self._keys.member_at(index)) for index in range(self._keys.count))
        return any(type(value) is ExpiringHash and value.earliest_ms() for value in values)

    def count(self, find: Find, all_items: int) -> int:
        """Returns the number of indexed hashes that still exist. It is estimated from a sample if
        `all_items`, the size of all databases' indexes, is large.
        """
        keys = self._keys
        checked = min(keys.count, max(_COUNTED_ITEMS_MIN, COUNTED_ITEMS_MAX * keys.count // all_items))
        values = (find(keys.member_at(index * keys.count // checked)) for index in range(checked))
        return sum(type(value) is ExpiringHash for value in values) * keys.count // max(1, checked)

    def is_due(self, now_ms: int) -> bool:
        """Returns whether an indexed expiry has passed, even if its field was since deleted or changed."""
        return 0 < self._keys.next_ms() <= now_ms

    def due(self, find: Find, now_ms: int, budget: int) -> list[tuple[bytes, ExpiringHash]]:
        """Returns up to `budget` hashes with expired fields, or fewer if they are large.

        The caller must delete those fields, up to FIELDS_PER_VISIT per hash, and call add() for each hash.
        """
        found = []
        while budget > 0 and self.is_due(now_ms):
            index = self._keys.next_to_expire()
            key = self._keys.member_at(index)
            self._keys.remove_at(index)
            budget -= 1
            value = find(key)
            if type(value) is ExpiringHash:
                budget -= min(len(value), FIELDS_PER_VISIT) // _FIELDS_PER_BUDGET_UNIT
                value.set_indexed(0)
                if value.is_due(now_ms):
                    found.append((key, value))
                else:
                    self.add(find, key, value)
        return found

    def swap(self, other: FieldExpiry) -> None:
        """Exchanges this index of hashes with field TTLs with another database's, as SWAPDB requires."""
        self._keys, other._keys = other._keys, self._keys

    def clear(self) -> None:
        self._keys = FieldTable()

    def size_bytes(self) -> int:
        return sum(self._keys.allocations()[1:])

    def sweep(self, find: Find, count: int) -> None:
        """Checks the next `count` items, and drops those that are stale."""
        keys = self._keys
        for _ in range(min(count, keys.count)):
            self._swept = (self._swept - 1) % keys.count
            if type(find(keys.member_at(self._swept))) is not ExpiringHash:
                keys.remove_at(self._swept)
