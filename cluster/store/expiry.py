"""Which keys of a database have a time to live, and which of them are due."""

from __future__ import annotations

from collections.abc import Iterator
from heapq import heapify, heappop, heappush
from itertools import chain, islice
from random import Random
from typing import Protocol
from zlib import crc32

from starling.cluster.store.tightening import tighten

SLACK = 4
"""Outdated notes that a part tolerates beyond as many as it has keys."""

PARTS = 256
PART_KEYS_MAX = 1024
"""With more keys than that, the index has `PARTS` parts: one of a million takes a second to make anew,
and 4096 keys took 10 ms to deal out."""

DISMANTLED_KEYS = 200
"""So many go in a step of dismantled(): a request may have to wait for several."""

SAMPLE_TRIES = 4
"""Draws for each key that is wanted: about half of the notes may be outdated."""


class HasExpiry(Protocol):
    expire_ms: int


class Part:
    """Keys in the order in which they end.

    The heap has a note (when, key) for each key's present expiry and possibly outdated ones, which are
    recognised when their time comes; it is built anew when most of it is outdated, so it stays O(keys).
    """

    __slots__ = ("heap", "owners")

    def __init__(self) -> None:
        self.owners: dict[bytes, HasExpiry] = {}
        self.heap: list[tuple[int, bytes]] = []

    def note(self, key: bytes, owner: HasExpiry) -> None:
        self.owners[key] = owner
        heappush(self.heap, (owner.expire_ms, key))
        if len(self.heap) > 2 * len(self.owners) + SLACK:
            self._tidy()

    def forget(self, key: bytes) -> None:
        self.owners.pop(key, None)
        if not len(self.owners) & (len(self.owners) - 1):
            tighten(self.owners)
        if len(self.heap) > 2 * len(self.owners) + SLACK:
            self._tidy()

    def _tidy(self) -> None:
        """Makes both anew, so that they take no more room than they need."""
        self.owners = dict(self.owners)
        self.heap = [(owner.expire_ms, key) for key, owner in self.owners.items()]
        heapify(self.heap)

    def due(self, now_ms: int, budget: int, found: list[bytes]) -> int:
        """Adds those whose time is over to what is `found`; what is left of the budget."""
        heap, owners = self.heap, self.owners
        while heap and heap[0][0] < now_ms and budget > 0:
            at_ms, key = heappop(heap)
            owner = owners.get(key)
            if owner is not None and owner.expire_ms == at_ms:
                found.append(key)
            budget -= 1
        return budget


class ExpiryIndex:
    """Keys with a time to live, in parts by their names: one, or `PARTS` when there are many keys.

    `local` are those of the keys whose end nobody else will tell of, where there are such: see Keyspace.
    """

    __slots__ = ("_next", "local", "parts")

    def __init__(self) -> None:
        self.local: ExpiryIndex | None = None
        self.parts = [Part()]
        self._next = 0

    def __len__(self) -> int:
        return sum(len(part.owners) for part in self.parts)

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(part.owners for part in self.parts)

    def _part(self, key: bytes) -> Part:
        parts = self.parts
        return parts[0] if len(parts) == 1 else parts[crc32(key) % PARTS]

    def note(self, key: bytes, owner: HasExpiry) -> None:
        """Says that the key's owner has this expiry now; also when it has changed."""
        part = self._part(key)
        part.note(key, owner)
        if len(part.owners) > PART_KEYS_MAX and len(self.parts) == 1:
            self.parts = [Part() for _ in range(PARTS)]
            for each, its_owner in part.owners.items():
                self._part(each).note(each, its_owner)

    def note_own(self, key: bytes, owner: HasExpiry) -> None:
        """As note(), for one of `local`."""
        self.note(key, owner)
        if self.local is None:
            self.local = ExpiryIndex()
        self.local.note(key, owner)

    def forget(self, key: bytes) -> None:
        """Says that the key is gone, or has no expiry any more."""
        part = self._part(key)
        part.forget(key)
        if self.local is not None:
            self.local.forget(key)

    def clear(self) -> None:
        self.local = None
        self.parts = [Part()]

    def dismantled(self) -> Iterator[bool]:
        """Lets go of all, a few at a time."""
        for part in self.parts:
            while part.heap or part.owners:
                del part.heap[-DISMANTLED_KEYS:]
                for _ in range(min(DISMANTLED_KEYS, len(part.owners))):
                    part.owners.popitem()
                yield True
            part.owners.clear()

    def is_due(self, now_ms: int) -> bool:
        """Whether due() would look at any."""
        return any(part.heap and part.heap[0][0] < now_ms for part in self.parts)

    def due(self, now_ms: int, budget: int) -> list[bytes]:
        """Up to `budget` keys whose time is over, the earliest of a part first. They stay in the index until
        they are forgotten, but are not told of again: the caller removes them."""
        found: list[bytes] = []
        for _ in self.parts:
            budget = self.parts[self._next % len(self.parts)].due(now_ms, budget, found)
            if not budget:
                break
            self._next += 1
        return found

    def sample(self, random: Random, count: int) -> list[bytes]:
        """Up to `count` of the keys, each about as likely as any other but for those whose expiry has just
        been changed. A heap is a list, so that a place in it is found at once."""
        if len(self.parts) == 1 and len(self) <= count:
            return list(self)
        found: list[bytes] = []
        for _ in range(SAMPLE_TRIES * count):
            part = self.parts[random.randrange(len(self.parts))]
            at_ms, key = part.heap[random.randrange(len(part.heap))] if part.heap else (0, b"")
            owner = part.owners.get(key)
            if owner is not None and owner.expire_ms == at_ms:
                found.append(key)
                if len(found) == count:
                    return found
        return found or list(islice(self, count))
