"""The storage of one database: a separate table for each hash slot, and the indexes over them.

Counting, listing, migrating or dropping a slot therefore costs O(keys in that slot).
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, compress, islice
from random import Random
from sys import getsizeof
from typing import Protocol

from starling.cluster.store.clock import Clock
from starling.cluster.store.expiry import ExpiryIndex
from starling.cluster.store.field_expiry import FieldExpiry
from starling.cluster.store.key_entry import KeyEntry, collection_in, expiry_of
from starling.cluster.store.ledger import Ledger
from starling.cluster.store.observer import KeyObserver
from starling.cluster.store.random_keys import RandomKeys
from starling.cluster.store.scan import key_batches, scan_slots
from starling.cluster.store.table import Slot
from starling.cluster.store.values.storage import STEP_ELEMENTS, Freeable
from starling.cluster.store.values.types import Value
from starling.protocol.keyslot import SLOTS, key_slot
from starling.protocol.value_types import INDEXED, ValueIndex

END_OF_TIME_MS = (1 << 63) - 1

_EMPTY_SLOT = Slot()
"""The table shared by all empty slots. A separate dict for each would take a megabyte."""
_EMPTY_SLOTS = [_EMPTY_SLOT] * SLOTS
"""The list of 16384 empty per-slot tables that all empty databases share, to save memory."""
_NONE_FILLED = bytearray(SLOTS)
_ARRAYS_BYTES = getsizeof(_EMPTY_SLOTS) + getsizeof(_NONE_FILLED)
_VISIBLE, _HIDDEN = 1, 2


class LazyFree(Protocol):
    """The queue that frees a database's large deleted values in small steps (see lazy_free.py)."""

    def add(self, value: Freeable) -> None: ...

    def add_slot(self, slot: Slot) -> None: ...


class SlotTables:
    """A database's keys as they are stored, expired or not. A slot has its own table only while it has keys.

    A slot is hidden while an atomic slot migration imports it. Its keys can be reached by name or by slot,
    and snapshots include them. They are not counted, listed, sampled, evicted or deleted by expiry.

    `lazy_free`, if set, receives deleted and overwritten collections.
    """

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.slots = _EMPTY_SLOTS
        self._filled = _NONE_FILLED
        """One byte per slot: 0 if it is empty, else _VISIBLE or _HIDDEN. It is fast to search."""
        self._count = 0
        self.hidden_slots: set[int] = set()
        self._postponed_hashes: dict[int, set[bytes]] = {}
        """For each hidden slot, the hashes that the field expiry index must get back when it is revealed."""
        self.expiry = ExpiryIndex()
        self.field_expiry = FieldExpiry()
        self.indexes: dict[type, ValueIndex] = {}
        """By the class of the values. They have exactly the stored keys, expired and hidden ones too."""
        self.lazy_free: LazyFree | None = None
        self.ledger: Ledger | KeyObserver | None = None
        """What each change of a key is reported to."""
        self._random = RandomKeys(expiring_only=False)
        self._random_expiring = RandomKeys(expiring_only=True)

    def stored(self, key: bytes) -> KeyEntry | None:
        """Returns the key's entry even if it has expired, or None if the key is not stored."""
        slot = self.slots[key_slot(key)]
        return slot.get(key)

    def _stored_value(self, key: bytes) -> Value | None:
        entry = self.stored(key)
        return None if entry is None else entry.value

    def _add(self, number: int, key: bytes, value: Value, expire_ms: int) -> None:
        slot = self.slots[number]
        if slot is _EMPTY_SLOT:
            slot = self._create_slot(number)
        slot.add(key, value, expire_ms, self.clock.monotonic_ms())
        if not slot.is_hidden:
            self._count += 1
            if expire_ms:
                self.expiry.update(number, slot, 1)
        if type(value) is not bytes and type(value) in INDEXED:
            self.reindex(key)

    def _replaced(self, key: bytes, old: Freeable | None, value: Value | None) -> None:
        """Follows a deletion or overwrite in which more than plain strings are involved."""
        if old is not None:
            self._free_lazily(old)
        if type(old) in INDEXED or type(value) in INDEXED:
            self.reindex(key)

    def reindex(self, key: bytes) -> None:
        """Makes the indexes agree with what is stored at a key."""
        value = self._stored_value(key)
        if type(value) in INDEXED and type(value) not in self.indexes:
            self.indexes[type(value)] = INDEXED[type(value)]()
        for kind, index in self.indexes.items():
            index.update(key, value if type(value) is kind else None)

    def discard(self, key: bytes) -> bool:
        """Deletes a key, even an expired one, without reporting an expiry. Returns whether it existed."""
        if self.stored(key) is None:
            return False
        self.delete_stored(key)
        return True

    def delete_stored(self, key: bytes) -> KeyEntry:
        """Deletes a key without checking its TTL, and returns its KeyEntry. The key must be present."""
        if self.ledger is not None:
            self.ledger.report(self.slots, key)
        number = key_slot(key)
        slot = self.slots[number]
        entry = slot.pop(key)
        if not slot.is_hidden:
            self._count -= 1
        if expiry_of(entry):
            self.expiry.update(number, slot, -1)
        if self.expiry.local is not None:
            self.expiry.set_local(key, 0)
        if not slot.count & (slot.count - 1):  # zero or a power of two, so the cost of shrinking is amortized
            self.shrink_slot(number)
        if (old := collection_in(entry)) is not None:
            self._replaced(key, old, None)
        return entry

    def _free_lazily(self, value: Freeable) -> None:
        """Queues a removed collection to be freed in small steps, if this database has such a queue."""
        # The queue checks the size too, but it is not compiled, and most collections are small.
        if self.lazy_free is not None and len(value) > STEP_ELEMENTS:
            self.lazy_free.add(value)

    def _create_slot(self, number: int) -> Slot:
        if self.slots is _EMPTY_SLOTS:
            self.slots = _EMPTY_SLOTS.copy()
            self._filled = bytearray(SLOTS)
        created = self.slots[number] = Slot()
        created.is_hidden = len(self.hidden_slots) > 0 and number in self.hidden_slots
        self._filled[number] = _HIDDEN if created.is_hidden else _VISIBLE
        return created

    def shrink_slot(self, slot: int) -> None:
        """Releases the unused memory of a slot's table, or the whole table if the slot is empty."""
        keys = self.slots[slot]
        if keys.count:
            keys.shrink()
        else:
            self.slots[slot] = _EMPTY_SLOT
            self._filled[slot] = 0

    def track_field_expiry(self, key: bytes, value: object, *, is_new: bool = False) -> None:
        """Updates the index after a hash's field TTLs changed. Pass `is_new` if it was just stored here."""
        self.field_expiry.add(self._stored_value, key, value, is_new=is_new)

    def has_expiring_fields(self) -> bool:
        """Returns whether any hash has a field with a TTL."""
        return self.field_expiry.has_expiring_fields(self._stored_value)

    def count_expiring_hashes(self, all_items: int) -> int:
        """Returns the number of hashes that active expiry watches. See FieldExpiry.count()."""
        return self.field_expiry.count(self._stored_value, all_items) if self.field_expiry else 0

    def __len__(self) -> int:
        return self._count

    def stored_count(self) -> int:
        """Returns the number of keys, including those in hidden slots."""
        if not self.may_have_keys():
            return 0
        return self._count + sum([self.slots[slot].count for slot in self.hidden_slots])

    def may_have_keys(self) -> bool:
        """Returns False only if no key has been added since the database was created or cleared."""
        return self.slots is not _EMPTY_SLOTS

    def fixed_bytes(self) -> int:
        """Returns the bytes of the arrays of 16384 slots, which do not grow with the number of keys."""
        if self.slots is _EMPTY_SLOTS:
            return 0
        return (
            _ARRAYS_BYTES
            + self.expiry.fixed_bytes()
            + self._random.fixed_bytes()
            + self._random_expiring.fixed_bytes()
        )

    def observe(self, observer: KeyObserver | None) -> None:
        """Sets or removes the observer. It stays with this database when the keys are swapped."""
        sizes = self.sizes()
        self.ledger = observer
        self._set_sizes(sizes)

    def sizes(self) -> Ledger | None:
        """Returns the ledger of key sizes. It exists only where the allocator cannot report its total."""
        return self.ledger.sizes if isinstance(self.ledger, KeyObserver) else self.ledger

    def _set_sizes(self, sizes: Ledger | None) -> None:
        if isinstance(self.ledger, KeyObserver):
            self.ledger.sizes = sizes
        else:
            self.ledger = sizes

    def report_change(self, key: bytes) -> None:
        """Reports an edit of a value that the latest lookup for writing did not return."""
        if self.ledger is not None:
            self.ledger.report(self.slots, key)

    def _report_slot(self, keys: Slot) -> None:
        if isinstance(self.ledger, KeyObserver):
            self.ledger.report_slot(keys)

    def _keys_replaced(self, sizes: Ledger | None) -> None:
        self._forget_samples()
        self._set_sizes(sizes)
        if isinstance(self.ledger, KeyObserver):
            self.ledger.report_all()

    def ledger_bytes(self) -> int:
        """Returns the bytes that the keys take from malloc. The first call starts the ledger for that."""
        sizes = self.sizes()
        if sizes is None:
            sizes = Ledger()
            self._set_sizes(sizes)
            for slot in self.filled_slots() if self.stored_count() else ():
                for key in self.slots[slot]:
                    sizes.report(self.slots, key)
        return sizes.total_bytes(self.slots, self.expiry) if self.may_have_keys() else 0

    def slot_count(self, slot: int) -> int:
        """Returns the number of keys in a slot, including expired keys that are still stored."""
        return len(self.slots[slot])

    def filled_slots(self) -> tuple[int, ...]:
        """Returns the numbers of the slots that have keys."""
        return tuple(compress(range(SLOTS), self._filled))

    def slot_keys(self, slot: int, count: int) -> list[bytes]:
        """Returns up to `count` keys of a slot."""
        return list(islice(self.slots[slot], count))

    def keys(self) -> Iterator[bytes]:
        """Iterates over the unexpired keys, slot by slot. The database must not change meanwhile."""
        return chain.from_iterable(key_batches(self.slots, self._filled, self.clock.now_ms))

    def scan(self, cursor: int, count: int, end: int = SLOTS) -> tuple[int, list[bytes]]:
        return scan_slots(self.slots, self._filled, cursor, count, end)

    def sample(
        self, random: Random, count: int, before_ms: int = END_OF_TIME_MS
    ) -> list[tuple[bytes, KeyEntry]]:
        """Returns up to `count` random (key, entry) pairs for eviction. Expired keys may be among them.

        Keys accessed at or after `before_ms` may be left out.
        """
        return self._random.sample(self.slots, self._filled, self._count, random, count, before_ms)

    def sample_expiring(
        self, random: Random, count: int, before_ms: int = END_OF_TIME_MS
    ) -> list[tuple[bytes, KeyEntry]]:
        """Like sample(), for the keys that have a TTL."""
        expiry = self.expiry
        return self._random_expiring.sample(self.slots, expiry.filled, expiry.count, random, count, before_ms)

    def clear(self) -> None:
        """Deletes all keys."""
        self.slots, self._filled, self._count = _EMPTY_SLOTS, _NONE_FILLED, 0
        self.expiry = ExpiryIndex()
        self.field_expiry.clear()
        self.indexes = {}
        self._postponed_hashes.clear()
        self._keys_replaced(None if self.sizes() is None else Ledger())

    def _forget_samples(self) -> None:
        self._random.reset()
        self._random_expiring.reset()

    def swap(self, other: SlotTables) -> None:
        """Exchanges the keys of two databases, but not their statistics, callbacks or hidden slots."""
        hidden = [(each, slot) for each in (self, other) for slot in each.hidden_slots]
        for each, slot in hidden:
            each.reveal_slot(slot)
        self.slots, other.slots = other.slots, self.slots
        self._filled, other._filled = other._filled, self._filled
        self._count, other._count = other._count, self._count
        self.expiry, other.expiry = other.expiry, self.expiry
        self.field_expiry.swap(other.field_expiry)
        self.indexes, other.indexes = other.indexes, self.indexes
        for each, slot in hidden:
            each.hide_slot(slot)
        sizes = self.sizes()
        self._keys_replaced(other.sizes())
        other._keys_replaced(sizes)

    def hide_slot(self, slot: int) -> None:
        """Hides a slot's present and future keys until reveal_slot(), even across clear() and swap()."""
        self.hidden_slots.add(slot)
        keys = self.slots[slot]
        if keys.count and not keys.is_hidden:
            self._report_slot(keys)
            self.expiry.remove_slot(slot, keys)
            self._count -= keys.count
            self._filled[slot], keys.is_hidden = _HIDDEN, True

    def reveal_slot(self, slot: int) -> None:
        """Makes a hidden slot an ordinary one again."""
        self.hidden_slots.discard(slot)
        keys = self.slots[slot]
        if keys.is_hidden:
            self._report_slot(keys)
            self._filled[slot], keys.is_hidden = _VISIBLE, False
            self._count += keys.count
            self.expiry.update(slot, keys, keys.expiring)
            self._forget_samples()
        for key in sorted(self._postponed_hashes.pop(slot, ())):
            self.track_field_expiry(key, self._stored_value(key), is_new=True)

    def drop_slot(self, slot: int) -> int:
        """Deletes all keys of a slot and returns how many there were. Their memory is freed lazily."""
        dropped = self.slots[slot]
        count = dropped.count
        if not count:
            return 0
        self._report_slot(dropped)
        self.slots[slot] = _EMPTY_SLOT
        self._filled[slot] = 0
        self._postponed_hashes.pop(slot, None)
        self.expiry.remove_slot(slot, dropped)
        if not dropped.is_hidden:
            self._count -= count
        if self.ledger is not None or self.expiry.local is not None:
            for key in dropped:
                if self.expiry.local is not None:
                    self.expiry.set_local(key, 0)
                if self.ledger is not None:
                    self.ledger.report_size(self.slots, key)
        for index in self.indexes.values():
            for key in dropped:
                index.update(key, None)
        if self.lazy_free is not None:
            self.lazy_free.add_slot(dropped)
        return count
