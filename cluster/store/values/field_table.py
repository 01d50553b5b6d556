"""The fields of a large hash, with their values and expiry times."""

from __future__ import annotations

from heapq import heapify, heappop, heappush
from typing import Final

from starling.cluster.store.values.member_table import MemberTable
from starling.cluster.store.values.storage import shrink_dict
from starling.protocol.resp.builder import ReplyBuilder

_SLACK: Final = 16
"""The heap is rebuilt once it has more than 2 * (fields with a TTL) + _SLACK items.

The surplus items are left by fields that were deleted or whose TTL changed.
"""

_HEAP_ITEM_BYTES: Final = 96
"""The size of the two objects of a heap item: a tuple and an integer."""


class FieldTable(MemberTable):
    """A MemberTable with a value per field. Expiry times are in unix milliseconds, and 0 means none.

    `indexed_ms` belongs to ExpiringHash.
    """

    __slots__ = ("_expiries", "_heap", "indexed_ms")

    def __init__(self) -> None:
        super().__init__(payload_bytes=1)
        self.indexed_ms = 0
        self._expiries: dict[bytes, int] = {}
        self._heap: list[tuple[int, bytes]] = []

    def add(self, member: bytes) -> int:
        index = self.find(member)
        return index if index >= 0 else self.set_value(member, b"")

    def set_value(self, field: bytes, value: bytes) -> int:
        """Sets a field's value, keeps its TTL, and returns its index."""
        index = super().add(field)
        old = self.payloads[index]
        if old is not None:
            self._account(old, -1)
        self._account(value, 1)
        self.payloads[index] = value
        return index

    def value_at(self, index: int) -> bytes:
        value: bytes = self.payloads[index]
        return value

    def value_length_at(self, index: int) -> int:
        return len(self.payloads[index])

    def write_items(self, out: ReplyBuilder, start: int, stop: int, with_fields: bool) -> None:
        """Adds the values with indexes in [start, stop) to a reply, optionally each after its field."""
        found = self.payloads[start:stop]
        if with_fields:
            values, found = found, 2 * found
            found[::2], found[1::2] = self._members[start:stop], values
        out.bulks(found)

    def expiry_at(self, index: int) -> int:
        return self._expiries.get(self._members[index], 0)

    def set_expiry(self, index: int, at_ms: int) -> None:
        field, expiries = self._members[index], self._expiries
        if at_ms:
            expiries[field] = at_ms
            heappush(self._heap, (at_ms, field))
        elif not expiries.pop(field, 0):
            return
        if len(self._heap) > 2 * len(expiries) + _SLACK:
            self._heap = [(each_ms, name) for name, each_ms in expiries.items()]
            heapify(self._heap)
            shrink_dict(expiries)

    def next_ms(self) -> int:
        """Returns the earliest expiry time, or 0 if no field has a TTL."""
        heap = self._heap
        while heap and self._expiries.get(heap[0][1]) != heap[0][0]:
            heappop(heap)
        return heap[0][0] if heap else 0

    def next_to_expire(self) -> int:
        """Returns the index of the field with the earliest expiry and then the lowest name, or -1."""
        return self.find(self._heap[0][1]) if self.next_ms() else -1

    def count_expired(self, now_ms: int, limit: int) -> int:
        """Returns the number of expired fields, but at most `limit`."""
        heap, expiries = self._heap, self._expiries
        if limit >= len(expiries):
            return sum(map(now_ms.__ge__, expiries.values()))
        found: set[bytes] = set()
        positions = [0]
        while positions and len(found) < limit:
            position = positions.pop()
            if position < len(heap) and heap[position][0] <= now_ms:
                at_ms, field = heap[position]
                if expiries.get(field) == at_ms:
                    found.add(field)
                positions += 2 * position + 1, 2 * position + 2
        return len(found)

    def has_live(self, now_ms: int) -> bool:
        """Returns whether any field has not expired."""
        expiries = self._expiries
        if len(expiries) < self.count:
            return True
        live = next((field for field, at_ms in reversed(expiries.items()) if at_ms > now_ms), None)
        if live is not None:
            expiries[live] = expiries.pop(live)  # The next call finds it first.
        return live is not None

    def remove_at(self, index: int) -> None:
        if self._expiries:
            self.set_expiry(index, 0)
        self._account(self.payloads[index], -1)
        super().remove_at(index)

    def copy_from(self, other: MemberTable) -> None:
        assert isinstance(other, FieldTable)
        super().copy_from(other)
        self._expiries, self._heap = other._expiries.copy(), other._heap.copy()
        self.indexed_ms = other.indexed_ms

    def free_some(self, count: int) -> None:
        super().free_some(count)
        for _ in range(min(count, len(self._expiries))):
            self._expiries.popitem()
        del self._heap[-2 * count :]

    def allocations(self) -> tuple[int, int, int]:
        blocks, small_bytes, large_bytes = super().allocations()
        return blocks + 2 * len(self._heap), small_bytes + _HEAP_ITEM_BYTES * len(self._heap), large_bytes

    def _containers(self) -> list[object]:
        return [*super()._containers(), self._expiries, self._heap]
