"""A hash whose fields can have a TTL, as in Redis 7.4.

A plain Hash is converted by its first HEXPIRE and never converted back, so other hashes pay nothing.

Source: https://redis.io/docs/latest/commands/hexpire/
"""

from __future__ import annotations

from collections.abc import Mapping
from heapq import heapify, heappop, heappush

from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits

SLACK = 16
"""The heap of field expiry times is rebuilt once it has more than 2 * (fields with a TTL) + SLACK items.

The surplus items are left by fields that were deleted or whose TTL changed.
"""


class ExpiringHash(Hash):
    """A hash with field TTLs. `expiries` maps fields to unix milliseconds and is read-only for callers.

    `indexed_ms` is the time at which the database's active expiry (FieldExpiry) is due to visit this hash, or
    0 if no visit is scheduled.
    """

    __slots__ = ("_heap", "expiries", "indexed_ms")

    def __init__(self) -> None:
        super().__init__()
        self.expiries: dict[bytes, int] = {}
        self.indexed_ms = 0
        self._heap: list[tuple[int, bytes]] = []

    @classmethod
    def of(cls, plain: Hash, expiries: Mapping[bytes, int] | None = None) -> ExpiringHash:
        """Returns a hash that supports field TTLs, made by moving the fields out of `plain`, which is left
        empty.
        """
        result = cls()
        result.take(plain)
        result.expiries.update(expiries or {})
        result._rebuild_heap()
        return result

    def copy(self) -> ExpiringHash:
        """Returns an independent hash with the same fields, TTLs and encoding."""
        return ExpiringHash.of(super().copy(), self.expiries)

    def set(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        """Sets a field and clears its TTL. Returns whether the field is new."""
        self.expiries.pop(field, None)
        return super().set(field, value, limits)

    def set_keep_ttl(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> None:
        """Sets a field and keeps its TTL."""
        super().set(field, value, limits)

    def delete(self, field: bytes) -> bool:
        """Deletes a field with its TTL. Returns whether the field existed."""
        self.expiries.pop(field, None)
        return super().delete(field)

    def free_some(self, count: int) -> None:
        """Frees up to `count` fields, as one step of lazily freeing a deleted hash. It must not be read
        afterwards.
        """
        large = self.large()
        if large is not None:
            large.free_some(count)
        for _ in range(min(count, len(self.expiries))):
            self.expiries.popitem()
        del self._heap[-2 * count :]

    def expire(self, field: bytes, at_ms: int) -> None:
        """Sets the expiry of an existing field, in unix milliseconds."""
        self.expiries[field] = at_ms
        heappush(self._heap, (at_ms, field))
        if len(self._heap) > 2 * len(self.expiries) + SLACK:
            self._rebuild_heap()

    def persist(self, field: bytes) -> bool:
        """Removes a field's TTL. Returns whether it had one."""
        return self.expiries.pop(field, None) is not None

    @property
    def next_ms(self) -> int:
        """The earliest field expiry in unix milliseconds, or 0 if no field has a TTL."""
        heap = self._heap
        while heap and self.expiries.get(heap[0][1]) != heap[0][0]:
            heappop(heap)
        return heap[0][0] if heap else 0

    def is_due(self, now_ms: int) -> bool:
        """Returns whether any field has expired."""
        return 0 < self.next_ms <= now_ms

    def purge(self, now_ms: int) -> list[bytes]:
        """Deletes the expired fields and returns their names."""
        expired = []
        while self.is_due(now_ms):
            _, field = heappop(self._heap)
            self.delete(field)
            expired.append(field)
        return expired

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports."""
        return "hashtable" if self.is_converted() else "listpackex"

    def _rebuild_heap(self) -> None:
        self._heap = [(at_ms, field) for field, at_ms in self.expiries.items()]
        heapify(self._heap)

    # Deprecated aliases, kept because custom Python commands may use them

    @property
    def ends(self) -> dict[bytes, int]:
        return self.expiries

    @property
    def noted_ms(self) -> int:
        return self.indexed_ms

    def shed(self, count: int) -> None:
        self.free_some(count)
