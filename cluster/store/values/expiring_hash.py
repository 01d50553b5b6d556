"""A hash some of whose fields have a time to live, as Redis 7.4 has them.

A plain Hash becomes one with its first HEXPIRE and stays one, so hashes without such fields pay nothing.

Source: https://redis.io/docs/latest/commands/hexpire/
"""

from __future__ import annotations

from collections.abc import Mapping
from heapq import heapify, heappop, heappush

from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits

SLACK = 16
"""Outdated notes of ends that are tolerated beyond as many as there are ends."""


class ExpiringHash(Hash):
    """`expiries` (field to unix milliseconds) may be read by anyone and is changed only here.

    `noted_ms` belongs to the database's FieldExpiry: for when it has the hash in its notes, 0 for never.
    """

    __slots__ = ("_heap", "expiries", "noted_ms")

    def __init__(self) -> None:
        super().__init__()
        self.expiries: dict[bytes, int] = {}
        self.noted_ms = 0
        self._heap: list[tuple[int, bytes]] = []

    @classmethod
    def of(cls, plain: Hash, expiries: Mapping[bytes, int] | None = None) -> ExpiringHash:
        """Takes over what a plain hash has, and leaves that empty."""
        made = cls()
        made.take(plain)
        made.expiries.update(expiries or {})
        made._tidy()
        return made

    def copy(self) -> ExpiringHash:
        """An independent hash of the same content, ends and encoding."""
        return ExpiringHash.of(super().copy(), self.expiries)

    def set(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        """As Hash has it; the new value has no end."""
        self.expiries.pop(field, None)
        return super().set(field, value, limits)

    def set_keep_ttl(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> None:
        """As Hash has it: the end stays."""
        super().set(field, value, limits)

    def delete(self, field: bytes) -> bool:
        """Whether it was there."""
        self.expiries.pop(field, None)
        return super().delete(field)

    def shed(self, count: int) -> None:
        """As Large has it."""
        large = self.large()
        if large is not None:
            large.shed(count)
        for _ in range(min(count, len(self.expiries))):
            self.expiries.popitem()
        del self._heap[-2 * count :]

    def expire(self, field: bytes, at_ms: int) -> None:
        """Gives a field that is there an end."""
        self.expiries[field] = at_ms
        heappush(self._heap, (at_ms, field))
        if len(self._heap) > 2 * len(self.expiries) + SLACK:
            self._tidy()

    def persist(self, field: bytes) -> bool:
        """Takes a field's end away; whether it had one."""
        return self.expiries.pop(field, None) is not None

    @property
    def next_ms(self) -> int:
        """When the first field ends; 0 for never."""
        heap = self._heap
        while heap and self.expiries.get(heap[0][1]) != heap[0][0]:
            heappop(heap)
        return heap[0][0] if heap else 0

    def is_due(self, now_ms: int) -> bool:
        """Whether a field's time is over."""
        return 0 < self.next_ms <= now_ms

    def purge(self, now_ms: int) -> list[bytes]:
        """Removes the fields whose time is over; which they were."""
        gone = []
        while self.is_due(now_ms):
            _, field = heappop(self._heap)
            self.delete(field)
            gone.append(field)
        return gone

    def encoding(self) -> str:
        """As OBJECT ENCODING names it."""
        return "hashtable" if self.is_marked() else "listpackex"

    def _tidy(self) -> None:
        self._heap = [(at_ms, field) for field, at_ms in self.expiries.items()]
        heapify(self._heap)
