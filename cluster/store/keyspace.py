"""One database as commands use it: lookups and writes that check types and record accesses."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import TypeVar

from starling.cluster.spec.errors import WRONG_TYPE, CommandError
from starling.cluster.store.clock import Clock
from starling.cluster.store.expiring_tables import ExpiringTables
from starling.cluster.store.key_entry import KeyEntry, expiry_of, touch, value_in
from starling.cluster.store.ledger import Ledger
from starling.cluster.store.random_keys import RANDOM_POOL
from starling.cluster.store.slot_tables import END_OF_TIME_MS
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.types import Collection, Value
from starling.protocol.keyslot import key_slot

_V = TypeVar("_V", bound=Collection)


class Keyspace(ExpiringTables):
    """One database. Its base classes store and expire the keys.

    The callbacks `on_new(key)`, `on_miss(key)` and `on_use(entry)` are optional. They run for each added key,
    each read of a missing key, and each lookup for reading or writing.

    `hits` and `misses` are counters since startup or their last reset.
    """

    def __init__(self, clock: Clock, index: int = 0) -> None:
        ExpiringTables.__init__(self, clock)
        self.index = index
        self.on_new: Callable[[bytes], None] | None = None
        self.on_miss: Callable[[bytes], None] | None = None
        self.on_use: Callable[[KeyEntry], None] | None = None
        self.touches = True
        """Whether lookups update a key's LRU and LFU data. They do not with CLIENT NO-TOUCH or under LRM."""
        self.hits = 0
        self.misses = 0

    # Reading

    def get(self, key: bytes) -> Value | None:
        """Returns the value, or None if missing or expired. Sets the access time and counts a hit or miss."""
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < expiry_of(entry) < self.clock.now_ms and self._expire_if_needed(key)):
            self.record_miss(key)
            return None
        self.hits += 1
        self._touch(entry)
        value: Value = value_in(entry)
        return value

    def entry(self, key: bytes) -> KeyEntry | None:
        """Returns the key's KeyEntry (value, expiry and access time), or None if it is missing or expired.

        Like get(), it updates the access time and counts a keyspace hit or miss.
        """
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < expiry_of(entry) < self.clock.now_ms and self._expire_if_needed(key)):
            self.record_miss(key)
            return None
        self.hits += 1
        self._touch(entry)
        return entry

    def lookup_for_write(self, key: bytes) -> KeyEntry | None:
        """Returns the key's KeyEntry (value, expiry and access time), or None if it is missing or expired.

        Like Redis's lookupKeyWrite(), it updates the access time but counts no keyspace hit or miss.
        """
        if self.ledger is not None:
            self.ledger.report(self.slots, key)
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < expiry_of(entry) < self.clock.now_ms and self._expire_if_needed(key)):
            return None
        self._touch(entry)
        return entry

    def _touch(self, entry: KeyEntry) -> None:
        if self.touches:
            if self.on_use is not None:
                self.on_use(entry)
            touch(entry, self.clock.monotonic_ms())

    def record_miss(self, key: bytes) -> None:
        """Counts a read of a missing key in keyspace_misses, and calls `on_miss` if it is set."""
        self.misses += 1
        if self.on_miss is not None:
            self.on_miss(key)

    def random_key(self, random: Random) -> bytes | None:
        """Returns a random unexpired key, or None if there is none.

        Random keys are drawn in batches, so a key added since the last batch cannot be chosen yet. A replica
        cannot delete the expired keys that it draws, so after many tries it gives up and returns an expired
        key.
        """
        tries = 0
        while (key := self._random.one(self.slots, self._filled, self._count, random)) is not None:
            tries += 1
            if self.peek(key) is not None or (tries > RANDOM_POOL and not self.deletes_expired):
                return key
        return None

    def typed(self, key: bytes, kind: type[_V]) -> _V | None:
        """Returns the value for reading, or None if missing. Raises WRONGTYPE unless it is a `kind`."""
        if self.ledger is not None:  # Some reads change the size, such as XREADGROUP and a first SSCAN.
            self.ledger.report_size(self.slots, key)
        value = self.get(key)
        if value is None or type(value) is kind:
            return value
        return self._narrowed(key, value, kind, writes=False)

    def string(self, key: bytes) -> bytes | bytearray | None:
        """Returns the string for reading, or None if missing. Raises WRONGTYPE for any other type."""
        value = self.get(key)
        if value is None or isinstance(value, (bytes, bytearray)):
            return value
        raise CommandError(WRONG_TYPE)

    def typed_or_new(self, key: bytes, kind: type[_V]) -> _V:
        """Returns the collection for writing, and creates an empty one if the key is missing.

        Raises a WRONGTYPE CommandError unless the value is of type `kind`.
        """
        entry = self.lookup_for_write(key)
        if entry is None:
            created = kind()
            self.put(key, created)
            return created
        value = value_in(entry)
        if type(value) is kind:
            return value
        narrowed = self._narrowed(key, value, kind, writes=True)
        if narrowed is None:
            narrowed = kind()
            self.put(key, narrowed)
        return narrowed

    def typed_for_write(self, key: bytes, kind: type[_V]) -> _V | None:
        """Like typed(), but for writing, so it counts no keyspace hit or miss."""
        entry = self.lookup_for_write(key)
        if entry is None:
            return None
        value = value_in(entry)
        if type(value) is kind:
            return value
        return self._narrowed(key, value, kind, writes=True)

    def hash_for(self, key: bytes, fields: list[bytes], writes: bool) -> Hash | None:
        """Like typed() or typed_for_write(), for a command that uses only `fields` of a hash.

        The time does not depend on how many other fields have expired; see without_expired_fields(). Extra
        names do no harm, so a handler can pass its whole request before it has parsed that.
        """
        if writes:
            entry = self.lookup_for_write(key)
            value = None if entry is None else value_in(entry)
        else:
            if self.ledger is not None:
                self.ledger.report_size(self.slots, key)
            value = self.get(key)
        if value is None or type(value) is Hash:
            return value
        if type(value) is ExpiringHash:
            return self.without_expired_fields(key, value, fields, writes)
        raise CommandError(WRONG_TYPE)

    def _narrowed(self, key: bytes, value: Value, kind: type[_V], writes: bool) -> _V | None:
        """Handles a lookup that expected a value of class `kind` but found another class.

        This is a WRONGTYPE error, except when a hash was expected and the value is a hash with field TTLs. In
        that case it returns the hash without its expired fields, or None if no fields remain.
        """
        if type(value) is ExpiringHash and (kind is Hash or isinstance(value, kind)):
            return self.without_expired_fields(key, value, None, writes)  # type: ignore[return-value]
        raise CommandError(WRONG_TYPE)

    # Writing

    def put(self, key: bytes, value: Value, expire_ms: int = 0) -> None:
        """Sets the value and expiry (unix milliseconds, 0 for none). Overwriting counts as an access."""
        if self.ledger is not None:
            self.ledger.report(self.slots, key)
        number = key_slot(key)
        slot = self.slots[number]
        entry = slot.get(key)
        if entry is not None and 0 < expiry_of(entry) < self.clock.now_ms and self._expire_if_needed(key):
            slot = self.slots[number]
            entry = slot.get(key)
        if entry is None:
            self._add(number, key, value, expire_ms)
            if self.on_new is not None:
                self.on_new(key)
        else:
            self._touch(entry)
            if (old := slot.overwrite(key, entry, value)) is not None or type(value) is not bytes:
                self._replaced(key, old, value)
            if expire_ms or expiry_of(entry):
                earliest_ms = slot.earliest_ms
                change = slot.set_expiry(key, entry, expire_ms)
                if change or slot.earliest_ms < earliest_ms:
                    self.expiry.update(number, slot, change)
        if self.owns_expiry or self.expiry.local is not None:
            self._track_local_expiry(key, expire_ms)

    def load(self, key: bytes, value: Value, expire_ms: int = 0) -> bool:
        """Stores a key that is being loaded from an RDB snapshot, and returns whether the key was new.

        It is faster than put() because it skips the `on_new` callback.
        """
        number = key_slot(key)
        slot = self.slots[number]
        if slot.get(key) is not None:
            self.put(key, value, expire_ms)
            self._track_local_expiry(key, 0)
            return False
        if self.ledger is not None:
            self.ledger.report(self.slots, key)
        self._add(number, key, value, expire_ms)
        return True

    def replace_value(self, key: bytes, value: Value) -> None:
        """Sets the value and keeps the TTL. It counts no access, since the caller's lookup did."""
        if self.ledger is not None:
            self.ledger.report(self.slots, key)
        entry = self.peek(key)
        if entry is None:
            self.put(key, value)
            return
        slot = self.slots[key_slot(key)]
        if (old := slot.overwrite(key, entry, value)) is not None or type(value) is not bytes:
            self._replaced(key, old, value)

    def set_access(self, key: bytes, at_ms: int) -> None:
        """Sets the last access time of an existing key."""
        self.slots[key_slot(key)][key].access_ms = max(at_ms, -END_OF_TIME_MS)

    def set_frequency(self, key: bytes, counter: int) -> None:
        """Sets the LFU counter of an existing key."""
        self.slots[key_slot(key)][key].frequency = counter

    def empty_copy(self) -> Keyspace:
        """Returns a new, empty database that can later be swapped with this one."""
        created = Keyspace(self.clock, self.index)
        created.ledger = None if self.sizes() is None else Ledger()
        return created

    def detach_all(self) -> Keyspace:
        """Moves all keys into a new database that no client can see, and returns that database."""
        taken = self.empty_copy()
        self.swap(taken)
        return taken
