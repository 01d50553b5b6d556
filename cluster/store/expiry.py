"""Finds a database's expired keys, for active expiry.

Each slot's table indexes its own keys (see table.py). This module finds the slots that are due. It keeps a
lower bound on the expiry times for each group of slots, and another for the whole database. Extending a TTL,
deleting a key or dropping a slot leaves the bounds valid. A bound is recomputed when its time has passed.
"""

from __future__ import annotations

from sys import getsizeof

from starling.cluster.store.table import NEVER_MS, Slot

GROUPS = 256
GROUP_SLOTS = 64

_NO_BOUNDS = [NEVER_MS] * GROUPS
_NONE_FILLED = bytearray(GROUPS * GROUP_SLOTS)
_ARRAYS_BYTES = getsizeof(_NONE_FILLED) + getsizeof(_NO_BOUNDS)


class ExpiryIndex:
    """Counts and finds the keys that have a TTL, except those in hidden slots.

    `filled` has one byte per slot, which is 1 if the slot has such keys.

    `local` holds the keys whose TTL was set by a client of a writable replica, without their values. The
    primary never sends a DEL for those. It is None until there is such a key.
    """

    __slots__ = ("_bounds", "_earliest_ms", "_next", "count", "filled", "local")

    def __init__(self) -> None:
        self.local: Slot | None = None
        self.count = 0
        # All databases share these two arrays until they have a key with a TTL.
        self.filled = _NONE_FILLED
        self._bounds = _NO_BOUNDS
        self._earliest_ms = NEVER_MS
        self._next = 0

    def __len__(self) -> int:
        return self.count

    def fixed_bytes(self) -> int:
        """Returns the bytes of the arrays, which do not grow with the number of keys."""
        return 0 if self.filled is _NONE_FILLED else _ARRAYS_BYTES

    def update(self, number: int, slot: Slot, change: int) -> None:
        """Notes that TTLs in a slot have changed, and that `change` more of its keys have one."""
        if slot.is_hidden:
            return
        if change:
            if self.filled is _NONE_FILLED:
                self.filled, self._bounds = _NONE_FILLED[:], _NO_BOUNDS[:]
            self.count += change
            self.filled[number] = slot.expiring > 0
        if change < 0:
            return
        group = number // GROUP_SLOTS
        bound_ms = self._bounds[group]
        if slot.expiring and slot.earliest_ms < bound_ms:
            self._bounds[group] = slot.earliest_ms
            self._earliest_ms = min(self._earliest_ms, slot.earliest_ms)

    def remove_slot(self, number: int, slot: Slot) -> None:
        """Forgets the keys of a slot that is about to be hidden or dropped."""
        if slot.expiring and not slot.is_hidden:
            self.count -= slot.expiring
            self.filled[number] = 0

    def set_local(self, key: bytes, at_ms: int) -> None:
        """Records an expiry time that a client of a writable replica has set. 0 removes the key."""
        if self.local is None:
            self.local = Slot()
        entry = self.local.get(key)
        if entry is None:
            if at_ms:
                self.local.add(key, b"", at_ms, 0)
        elif at_ms:
            self.local.set_expiry(key, entry, at_ms)
        else:
            self.local.pop(key)
            if not self.local.count & (self.local.count - 1):
                self.local.shrink()

    def is_due(self, now_ms: int) -> bool:
        """Returns whether a key may have expired."""
        return self._earliest_ms < now_ms

    def due(self, slots: list[Slot], now_ms: int, budget: int) -> list[bytes]:
        """Returns up to `budget` expired keys, and fewer if outdated bounds use up the budget.

        The caller must delete the keys. The next call continues with the same group of slots.
        """
        found: list[bytes] = []
        if self._earliest_ms >= now_ms:
            return found
        for _ in range(GROUPS):
            bound_ms = self._bounds[self._next]
            if bound_ms < now_ms:
                budget = self._search_group(slots, now_ms, budget, found)
                if not budget:
                    break
            self._next = (self._next + 1) % GROUPS
        self._earliest_ms = min(self._bounds)
        return found

    def _search_group(self, slots: list[Slot], now_ms: int, budget: int, found: list[bytes]) -> int:
        bound_ms = NEVER_MS
        for number in range(self._next * GROUP_SLOTS, (self._next + 1) * GROUP_SLOTS):
            if self.filled[number]:
                slot = slots[number]
                if budget and slot.earliest_ms < now_ms:
                    budget = slot.due(now_ms, budget, found)
                bound_ms = min(bound_ms, slot.earliest_ms)
        self._bounds[self._next] = bound_ms
        return budget
