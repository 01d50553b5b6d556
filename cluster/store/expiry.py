"""An index of the keys that have a TTL, ordered by expiry time, for active expiry."""

from __future__ import annotations

from collections.abc import Iterator
from heapq import heapify, heappop, heappush
from itertools import chain, islice
from random import Random
from typing import Protocol
from zlib import crc32

from starling.cluster.store.values.large import shrink_dict

SLACK = 4
"""The expiry heap is rebuilt once it has more than 2 * (number of keys) + SLACK items.

The surplus items are left by keys that were deleted or whose TTL changed.
"""

PARTS = 256
PART_KEYS_MAX = 1024
"""Above this many keys with a TTL, the expiry index is split from one heap into `PARTS` heaps.

Heaps are rebuilt from time to time, and rebuilding a single heap of a million keys would block the node for a
second. The split itself also blocks the node (10 ms at 4096 keys), so it is done early.
"""

FREED_KEYS_PER_STEP = 200
"""Keys removed per step when the expiry index of a flushed database is freed lazily.

It is small because a client request may have to wait for several steps.
"""

SAMPLE_TRIES = 4
"""For each key requested, sample() makes at most this many random picks from the expiry heaps.

A pick can fail because about half of the heap items may be outdated. They are left by keys that were deleted
or whose TTL changed.
"""


class HasExpiry(Protocol):
    expire_ms: int


class Part:
    """One partition of a database's index of keys with a TTL: a min-heap by expiry time.

    The heap has an item (expiry, key) for each key's current expiry. Deleting a key or changing its TTL
    leaves a stale item, which is skipped when it reaches the top. The heap is rebuilt when most items are
    stale, so its size stays O(keys).
    """

    __slots__ = ("entries", "heap")

    def __init__(self) -> None:
        self.entries: dict[bytes, HasExpiry] = {}
        self.heap: list[tuple[int, bytes]] = []

    def add(self, key: bytes, entry: HasExpiry) -> None:
        self.entries[key] = entry
        heappush(self.heap, (entry.expire_ms, key))
        if len(self.heap) > 2 * len(self.entries) + SLACK:
            self._rebuild()

    def remove(self, key: bytes) -> None:
        self.entries.pop(key, None)
        if not len(self.entries) & (len(self.entries) - 1):
            shrink_dict(self.entries)
        if len(self.heap) > 2 * len(self.entries) + SLACK:
            self._rebuild()

    def _rebuild(self) -> None:
        """Rebuilds the expiry heap and key dict from the current keys, dropping outdated items and unused
        memory.
        """
        self.entries = dict(self.entries)
        self.heap = [(entry.expire_ms, key) for key, entry in self.entries.items()]
        heapify(self.heap)

    def due(self, now_ms: int, budget: int, found: list[bytes]) -> int:
        """Pops at most `budget` items off the expiry heap, appending the expired keys to `found`.

        Returns the unused budget.
        """
        heap, entries = self.heap, self.entries
        while heap and heap[0][0] < now_ms and budget > 0:
            at_ms, key = heappop(heap)
            entry = entries.get(key)
            if entry is not None and entry.expire_ms == at_ms:
                found.append(key)
            budget -= 1
        return budget


class ExpiryIndex:
    """The keys that have a TTL, in one partition, or hashed into `PARTS` partitions when there are many.

    `local` is a second index, of the keys whose TTL was set by a client of a writable replica. The primary
    never sends a DEL for those. It is None until there is such a key.
    """

    __slots__ = ("_next", "local", "parts")

    def __init__(self) -> None:
        self.local: ExpiryIndex | None = None
        self.parts = [Part()]
        self._next = 0

    def __len__(self) -> int:
        return sum(len(part.entries) for part in self.parts)

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(part.entries for part in self.parts)

    def _part(self, key: bytes) -> Part:
        parts = self.parts
        return parts[0] if len(parts) == 1 else parts[crc32(key) % PARTS]

    def add(self, key: bytes, entry: HasExpiry) -> None:
        """Records the key's current expiry. Call it again whenever the expiry changes."""
        part = self._part(key)
        part.add(key, entry)
        if len(part.entries) > PART_KEYS_MAX and len(self.parts) == 1:
            self.parts = [Part() for _ in range(PARTS)]
            for each, its_entry in part.entries.items():
                self._part(each).add(each, its_entry)

    def add_local(self, key: bytes, entry: HasExpiry) -> None:
        """Records a key's expiry that a client of a writable replica has set.

        The key also goes into the separate `local` index, because the replica itself must expire it.
        """
        self.add(key, entry)
        if self.local is None:
            self.local = ExpiryIndex()
        self.local.add(key, entry)

    def remove(self, key: bytes) -> None:
        """Removes a key that was deleted or no longer has a TTL."""
        part = self._part(key)
        part.remove(key)
        if self.local is not None:
            self.local.remove(key)

    def clear(self) -> None:
        self.local = None
        self.parts = [Part()]

    def free_in_steps(self) -> Iterator[bool]:
        """Empties the index, yielding after every few keys so that clients can be served."""
        for part in self.parts:
            while part.heap or part.entries:
                del part.heap[-FREED_KEYS_PER_STEP:]
                for _ in range(min(FREED_KEYS_PER_STEP, len(part.entries))):
                    part.entries.popitem()
                yield True
            part.entries.clear()

    def is_due(self, now_ms: int) -> bool:
        """Returns whether any indexed expiry time has passed, even one of a key since deleted or given a new
        TTL.
        """
        return any(part.heap and part.heap[0][0] < now_ms for part in self.parts)

    def due(self, now_ms: int, budget: int) -> list[bytes]:
        """Returns up to `budget` expired keys, earliest first within each partition.

        The keys stay in the index until remove() is called, but are not returned again. The caller must
        delete them.
        """
        found: list[bytes] = []
        for _ in self.parts:
            budget = self.parts[self._next % len(self.parts)].due(now_ms, budget, found)
            if not budget:
                break
            self._next += 1
        return found

    def sample(self, random: Random, count: int) -> list[bytes]:
        """Returns up to `count` random keys that have a TTL, for the volatile-* eviction policies.

        They are picked from the expiry heaps, because lists can be indexed in O(1). The choice is nearly
        uniform, except for keys whose expiry has just changed.
        """
        if len(self.parts) == 1 and len(self) <= count:
            return list(self)
        found: list[bytes] = []
        for _ in range(SAMPLE_TRIES * count):
            part = self.parts[random.randrange(len(self.parts))]
            at_ms, key = part.heap[random.randrange(len(part.heap))] if part.heap else (0, b"")
            entry = part.entries.get(key)
            if entry is not None and entry.expire_ms == at_ms:
                found.append(key)
                if len(found) == count:
                    return found
        return found or list(islice(self, count))
