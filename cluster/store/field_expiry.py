"""An index of the hashes that have expiring fields, for active expiry.

It is a heap of (expiry, key) items. An item goes stale when its hash is deleted or renamed, or when the field
TTLs change. Stale items are skipped when they reach the top.

Two rules keep the heap's size proportional to the number of hashes. A hash gets a further item only if its
next expiry becomes earlier, and the heap is rebuilt whenever it has doubled.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heapify, heappop, heappush

from starling.cluster.store.values.expiring_hash import ExpiringHash

SLACK = 1024
"""The heap of hashes with field TTLs is not cleaned of outdated items until it is larger than this."""

Find = Callable[[bytes], object]
"""The type of a callback that returns the value stored at a key, or None if the key is missing."""


class FieldExpiry:
    """The hashes of one database, ordered by their earliest field expiry.

    Methods take the lookup function `find` as an argument instead of storing it. Storing it would create a
    reference cycle, and a discarded database would not be freed until the cyclic garbage collector ran.
    """

    __slots__ = ("_heap", "_rebuild_at")

    def __init__(self) -> None:
        self._heap: list[tuple[int, bytes]] = []
        self._rebuild_at = SLACK

    def __len__(self) -> int:
        return len(self._heap)

    def add(self, find: Find, key: bytes, value: object, *, is_new: bool = False) -> None:
        """Indexes a hash after its field TTLs changed. Values other than an ExpiringHash are ignored.

        Pass `is_new` if the value has just been stored at `key`.
        """
        if type(value) is not ExpiringHash:
            return
        next_ms = value.next_ms
        if next_ms and (is_new or not value.indexed_ms or next_ms < value.indexed_ms):
            value.indexed_ms = next_ms
            heappush(self._heap, (next_ms, key))
            if len(self._heap) > self._rebuild_at:
                self._rebuild(find)

    def has_expiring_fields(self, find: Find) -> bool:
        """Returns whether any hash has a field with a TTL."""
        return any(
            type(value) is ExpiringHash and value.expiries for value in (find(key) for _, key in self._heap)
        )

    def is_due(self, now_ms: int) -> bool:
        """Returns whether any indexed field expiry time has passed, even if that field was since deleted or
        changed.
        """
        return bool(self._heap) and self._heap[0][0] <= now_ms

    def due(self, find: Find, now_ms: int, budget: int) -> list[tuple[bytes, ExpiringHash]]:
        """Returns up to `budget` hashes with expired fields.

        The caller must delete those fields and then call add() for each hash.
        """
        found = []
        while self._heap and self._heap[0][0] <= now_ms and budget > 0:
            _, key = heappop(self._heap)
            budget -= 1
            value = find(key)
            if type(value) is ExpiringHash:
                value.indexed_ms = 0
                if value.is_due(now_ms):
                    found.append((key, value))
                else:
                    self.add(find, key, value)
        return found

    def swap(self, other: FieldExpiry) -> None:
        """Exchanges this index of hashes with field TTLs with another database's, as SWAPDB requires."""
        self._heap, other._heap = other._heap, self._heap

    def clear(self) -> None:
        self._heap.clear()

    def _rebuild(self, find: Find) -> None:
        kept = {}
        for at_ms, key in self._heap:
            value = find(key)
            if type(value) is ExpiringHash and value.indexed_ms == at_ms:
                kept[key] = at_ms
        self._heap = [(at_ms, key) for key, at_ms in kept.items()]
        heapify(self._heap)
        self._rebuild_at = max(SLACK, 2 * len(self._heap))
