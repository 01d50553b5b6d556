"""The hash table of one slot, which maps each key to a KeyEntry (its value, expiry and access time).

In this pure-Python version it is a dict. The compiled build has a custom table with the same interface.
"""

from __future__ import annotations

from collections.abc import Iterable
from heapq import heapify, heappop, heappush
from random import Random
from typing import Final

from starling.cluster.store.key_entry import KeyEntry, Storable, put_in
from starling.cluster.store.values.storage import Freeable, shrink_dict

DRAWN_SLOT_MAX = 4096
"""Eviction sampling (gather()) skips a slot with more keys than this, because a random pick from it is
O(N).
"""

NEVER_MS = (1 << 63) - 1
"""The earliest expiry time of a table in which no key has a TTL."""

HEAP_SLACK: Final = 4
"""A slot's expiry heap is rebuilt once it has more than 2 * (keys with a TTL) + HEAP_SLACK items."""


class Slot(dict[bytes, KeyEntry]):
    """The keys of one hash slot, in insertion order, with an index of their expiry times.

    `count` is the number of keys and `expiring` the number of those with a TTL. No key expires before
    `earliest_ms`. `is_hidden` belongs to the Keyspace.

    The index is a min-heap, in which each key with a TTL has an item (time, key) that is not later than its
    expiry. Extending or removing a TTL therefore needs no new item.
    """

    __slots__ = ("_listed", "count", "earliest_ms", "expiring", "heap", "is_hidden")

    def __init__(self) -> None:
        self.count = self.expiring = 0
        self.earliest_ms = NEVER_MS
        self.is_hidden = False
        self.heap: list[tuple[int, bytes]] = []
        self._listed: list[bytes] | None = None

    def add(self, key: bytes, value: Storable, expire_ms: int, access_ms: int) -> KeyEntry:
        """Adds a key that must not exist yet, and returns its entry."""
        entry = self[key] = KeyEntry(value, 0, access_ms)
        self.count += 1
        if self._listed is not None:
            self._listed.append(key)
            if len(self._listed) > 2 * self.count:
                self._listed = None
        if expire_ms:
            self.set_expiry(key, entry, expire_ms)
        return entry

    def pop(self, key: bytes) -> KeyEntry:  # type: ignore[override]
        """Removes a key and returns its entry. Raises KeyError if it is missing."""
        entry = dict.pop(self, key)
        self.count -= 1
        if entry.expire_ms and self.expiring:
            self.expiring -= 1
            self._compact_heap()
        return entry

    def overwrite(self, _key: bytes, entry: KeyEntry, value: Storable) -> Freeable | None:
        """Like put_in(). The compiled build also resizes the key's allocation to suit the new value."""
        return put_in(entry, value)

    def set_expiry(self, key: bytes, entry: KeyEntry, at_ms: int) -> int:
        """Sets a key's expiry time, or removes it if `at_ms` is 0. Returns the change of `expiring`."""
        old_ms, entry.expire_ms = entry.expire_ms, at_ms
        change = max(bool(at_ms) - bool(old_ms), -self.expiring)
        self.expiring += change
        if at_ms and (not old_ms or at_ms < old_ms):
            heappush(self.heap, (at_ms, key))
            self.earliest_ms = self.heap[0][0]
        self._compact_heap()
        return change

    def _compact_heap(self) -> None:
        if len(self.heap) > 2 * self.expiring + HEAP_SLACK:
            entries = ((key, self.get(key)) for key in {key for _, key in self.heap})
            self.heap = [(entry.expire_ms, key) for key, entry in entries if entry and entry.expire_ms]
            heapify(self.heap)

    def due(self, now_ms: int, budget: int, found: list[bytes]) -> int:
        """Appends keys that expired before `now_ms` to `found`, and returns the unused part of `budget`.

        Each such key costs one unit, and so does each outdated part of the index. The caller must delete the
        keys, because they may not be reported again.
        """
        heap = self.heap
        expired: dict[bytes, None] = {}
        while budget and heap and heap[0][0] < now_ms:
            budget -= 1
            _, key = heappop(heap)
            entry = self.get(key)
            if entry is not None and entry.expire_ms >= now_ms:
                heappush(heap, (entry.expire_ms, key))
            elif entry is not None and entry.expire_ms:
                expired[key] = None
        found += expired
        self.earliest_ms = heap[0][0] if heap else NEVER_MS
        return budget

    def list_keys(self, found: list[bytes], alive_at_ms: int = 0, expiring_only: bool = False) -> None:
        """Appends the keys to `found`, except those that expire before `alive_at_ms`."""
        for key, entry in self.items():
            if not 0 < entry.expire_ms < alive_at_ms and (entry.expire_ms or not expiring_only):
                found.append(key)

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """Performs one SCAN step. Returns the next cursor (0 at the end) and about `count` keys.

        The cursor is below 2**25 for up to 30 million keys. That leaves room for the slot and a routed scan's
        fingerprint in the 53 bits of a JavaScript number, as which node-redis 4 parses it.

        It walks a list of the keys from the end. Rebuilding that list moves keys only toward the start, so a
        key that exists throughout the scan is never missed.
        """
        if self._listed is None:
            self._listed = list(self)
        end = min(cursor, len(self._listed)) if cursor else len(self._listed)
        start = max(0, end - count)
        found = [key for key in self._listed[start:end] if key in self]
        if not start:
            self._listed = None
        return start, found

    def read_items(self) -> Iterable[tuple[bytes, KeyEntry]]:
        """Returns (key, KeyEntry) pairs for a forked child process that only reads, as in BGSAVE.

        The compiled build yields copies, because changing an entry's reference count would force a
        copy-on-write of its memory page.
        """
        return self.items()

    def draw(self, random: Random, count: int, expiring_only: bool = False) -> list[bytes]:
        """Returns up to `count` random keys, with repeats. `expiring_only` selects keys with a TTL."""
        keys: list[bytes] = []
        if expiring_only and self.heap:
            picked = random.choices(self.heap, k=4 * count)  # at least half of the items are valid
            keys = [key for _, key in picked if key in self and self[key].expire_ms]
            if keys:
                return keys[:count]
            self.list_keys(keys, 0, expiring_only)
        elif not expiring_only:
            keys = list(self)
        return random.choices(keys, k=count) if keys else []

    def free_some(self, count: int) -> list[KeyEntry]:
        """Removes and returns up to `count` entries of a flushed slot, which allows no lookups afterwards."""
        taken = [self.popitem()[1] for _ in range(min(count, len(self)))]
        self.count = len(self)
        del self.heap[2 * self.count :]
        return taken

    def shrink(self) -> None:
        """Releases unused table memory if there is a lot of it.

        A dict never shrinks by itself, and eviction would not stop while the memory of deleted keys stayed in
        use.
        """
        self._listed = None
        shrink_dict(self, 0)


def gather(
    slots: list[Slot], random: Random, count: int, before_ms: int, expiring_only: bool = False
) -> list[tuple[bytes, KeyEntry]]:
    """Samples up to `count` keys from consecutive slots, and returns (key, entry) pairs for eviction.

    It takes every key of each slot until the next slot would exceed `count`, and draws the rest randomly from
    that slot. Keys accessed at or after `before_ms` are then dropped from the sample, except that the first
    key is always kept. Hidden slots are skipped, and with `expiring_only` so are keys without a TTL.
    """
    found: list[tuple[bytes, KeyEntry]] = []
    for slot in filter(None, slots):
        size = 0 if slot.is_hidden else slot.expiring if expiring_only else slot.count
        if size > count:
            if size <= DRAWN_SLOT_MAX:
                found += [(key, slot[key]) for key in slot.draw(random, count, expiring_only)]
            break
        if size:
            count -= size
            found += [pair for pair in slot.items() if pair[1].expire_ms] if expiring_only else slot.items()
    return found[:1] + [pair for pair in found[1:] if pair[1].access_ms < before_ms]
