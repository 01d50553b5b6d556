"""The keys of one database: a table for each hash slot.

So a slot is counted, listed, moved and dropped in O(its keys).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import compress, islice
from random import Random
from sys import getsizeof
from typing import TypeAlias, TypeVar

from starling.cluster.spec.errors import WRONG_TYPE, CommandError
from starling.cluster.store.clock import Clock
from starling.cluster.store.expiry import ExpiryIndex
from starling.cluster.store.field_expiry import FieldExpiry
from starling.cluster.store.lazy_free import LazyFreeQueue, Members
from starling.cluster.store.random_keys import RANDOM_POOL, RandomKeys
from starling.cluster.store.scan import CURSOR_BITS, scan_members
from starling.cluster.store.table import KeyEntry, Slot, collection_in, put_in, value_in
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.sampler import Sampler
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.sparse_registers import EditableSketch
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.string import FloatResult, UnsharedInteger
from starling.protocol.keyslot import key_slot

Collection: TypeAlias = Hash | List | Set | SortedSet | Stream
Value: TypeAlias = bytes | bytearray | Collection
"""A string is bytes, or a bytearray (encoding "raw") once APPEND or SETRANGE has changed it in place."""

_TYPE_NAMES: dict[type, bytes] = {
    bytes: b"string",
    bytearray: b"string",
    EditableSketch: b"string",
    FloatResult: b"string",
    UnsharedInteger: b"string",
    Hash: b"hash",
    ExpiringHash: b"hash",
    List: b"list",
    Set: b"set",
    SortedSet: b"zset",
    Stream: b"stream",
}
TYPE_NAMES = frozenset(_TYPE_NAMES.values())

_V = TypeVar("_V", Hash, List, Set, SortedSet, Stream)

SLOTS = 16384
SLOT_BITS = 14
SLOT_WHOLE = 16
"""A slot with so few keys is returned in one piece by SCAN."""
SLOT_BIG = 4096
"""A slot with more keys is not sorted for SCAN: they are listed once, and the list is kept up to date."""
LISTED = 1 << CURSOR_BITS
"""Marks a place in such a list."""
END_OF_TIME_MS = (1 << 63) - 1


def type_name(value: Value) -> bytes:
    """The value's type as TYPE tells it."""
    return _TYPE_NAMES[value.__class__]  # not type(): a library command may have a proxy


_NOTHING = Slot()
"""A slot that has no keys: one dict for each would take a megabyte."""
_EMPTY = [_NOTHING] * SLOTS
"""The slots of every database that has no keys."""
_NONE_FILLED = bytearray(SLOTS)


class Keyspace:
    """One database. Each slot has a table as long as it has keys.

    `on_expired(key)` is called for each key that expiry removes, so that the engine can propagate its DEL;
    `on_fields_expired(key, fields, emptied)` for fields of a hash, and whether the key went with its last.
    `deletes_expired` is False on a replica: there an expired key reads as absent but waits for the primary's
    DEL. For a key to which a client of a writable replica has given its end no DEL will come: while
    `owns_expiry` says that we are one, those are noted, and expire_local() removes them.
    `hides_expired` is False while the primary's stream is applied: the primary's clock decides what was alive
    when it wrote. Were a replica to judge by its own, an INCR sent just before a key's end would find nothing
    here and begin anew without an expiry, and the copies would differ for ever.

    `on_new(key)`, `on_miss(key)` and `on_use(entry)`, where set, are called for each key that is added, for
    each that a reader looks for in vain, and for each that is read or about to be changed.

    `lazy_free`, where set, gets the collections that no key has any more.

    `hits`, `misses` and `expired` count since the start (or since they were set to 0).
    """

    def __init__(self, clock: Clock, index: int = 0) -> None:
        self.clock = clock
        self.index = index
        self.slots = _EMPTY
        self._filled = _NONE_FILLED
        """A byte for each slot, not 0 where it has keys: quicker to search than the tables."""
        self._count = 0
        self.expiry = ExpiryIndex()
        self.deletes_expired = True
        self.owns_expiry = False
        self.hides_expired = True
        self.on_expired: Callable[[bytes], None] = lambda _key: None
        self.field_expiry = FieldExpiry()
        self.on_fields_expired: Callable[[bytes, list[bytes], bool], None] = lambda _key, _fields, _gone: None
        self.on_new: Callable[[bytes], None] | None = None
        self.on_miss: Callable[[bytes], None] | None = None
        self.on_use: Callable[[KeyEntry], None] | None = None
        self.lazy_free: LazyFreeQueue | None = None
        self.hits = 0
        self.misses = 0
        self.expired = 0
        self._random = RandomKeys()
        self._lists: dict[int, Sampler] = {}

    # Reading

    def get(self, key: bytes) -> Value | None:
        """The live value, or None. Sets the access time; counts a hit or a miss."""
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < entry.expire_ms < self.clock.now_ms and self._is_over(key)):
            self.record_miss(key)
            return None
        self.hits += 1
        if self.on_use is not None:
            self.on_use(entry)
        entry.access_ms = self.clock.now_ms
        return value_in(entry)

    def entry(self, key: bytes) -> KeyEntry | None:
        """As get(), with expiry and access time."""
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < entry.expire_ms < self.clock.now_ms and self._is_over(key)):
            self.record_miss(key)
            return None
        self.hits += 1
        if self.on_use is not None:
            self.on_use(entry)
        entry.access_ms = self.clock.now_ms
        return entry

    def lookup_for_write(self, key: bytes) -> KeyEntry | None:
        """As entry(), for a command that is going to write: counts neither hit nor miss."""
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < entry.expire_ms < self.clock.now_ms and self._is_over(key)):
            return None
        if self.on_use is not None:
            self.on_use(entry)
        entry.access_ms = self.clock.now_ms
        return entry

    def peek(self, key: bytes) -> KeyEntry | None:
        """The live entry, or None. Touches no access time and counts nothing."""
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < entry.expire_ms < self.clock.now_ms and self._is_over(key)):
            return None
        return entry

    def stored(self, key: bytes) -> KeyEntry | None:
        """The entry, whether it is expired or not."""
        slot = self.slots[key_slot(key)]
        return slot.get(key)

    def exists(self, key: bytes) -> bool:
        """Whether there is a live key. Removes nothing."""
        entry = self.stored(key)
        return entry is not None and not (self.hides_expired and 0 < entry.expire_ms < self.clock.now_ms)

    def typed(self, key: bytes, kind: type[_V]) -> _V | None:
        """The live value when it is of that type. Raises CommandError(WRONG_TYPE)."""
        value = self.get(key)
        if value is None or type(value) is kind:
            return value
        return self._narrowed(key, value, kind, writes=False)

    def string(self, key: bytes) -> bytes | bytearray | None:
        """The live string. Raises CommandError(WRONG_TYPE)."""
        value = self.get(key)
        if value is None or isinstance(value, (bytes, bytearray)):
            return value
        raise CommandError(WRONG_TYPE)

    def typed_or_new(self, key: bytes, kind: type[_V]) -> _V:
        """The live value of that type; an empty one is added where the key is absent. Raises
        CommandError(WRONG_TYPE)."""
        entry = self.lookup_for_write(key)
        if entry is None:
            made = kind()
            self.put(key, made)
            return made
        value = value_in(entry)
        if type(value) is kind:
            return value
        narrowed = self._narrowed(key, value, kind, writes=True)
        if narrowed is None:
            narrowed = kind()
            self.put(key, narrowed)
        return narrowed

    def typed_for_write(self, key: bytes, kind: type[_V]) -> _V | None:
        """As typed(), for a command that is going to write: counts neither hit nor miss."""
        entry = self.lookup_for_write(key)
        if entry is None:
            return None
        value = value_in(entry)
        if type(value) is kind:
            return value
        return self._narrowed(key, value, kind, writes=True)

    def _narrowed(self, key: bytes, value: Value, kind: type[_V], *, writes: bool) -> _V | None:
        """What is left when the type is not the very one: a hash with expiring fields, or an error."""
        if isinstance(value, ExpiringHash) and isinstance(value, kind):
            return self._alive(key, value, writes=writes)
        raise CommandError(WRONG_TYPE)

    def _alive(self, key: bytes, value: ExpiringHash, *, writes: bool) -> Hash | None:
        """The hash without the fields whose time is over; None when none are left.

        As with whole keys, a replica does not remove them, but its clients do not see them; and while the
        primary's stream is applied, what the primary had not removed yet is there.
        """
        now_ms = self.clock.now_ms
        if not self.hides_expired or not value.is_due(now_ms):
            return value
        if self.deletes_expired:
            self._purge(key, value)
            return value if len(value) else None
        if writes:
            return value
        left = value.copy()
        left.purge(now_ms)
        return left if len(left) else None

    def _purge(self, key: bytes, value: ExpiringHash) -> None:
        gone = value.purge(self.clock.now_ms)
        emptied = not len(value) and self.delete(key)
        self.track_field_expiry(key, value)
        self.on_fields_expired(key, gone, emptied)

    # Writing

    def put(self, key: bytes, value: Value, expire_ms: int = 0) -> None:
        """Sets or replaces, with that expiry (unix milliseconds, 0 for none). To replace is a use."""
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is not None and entry.expire_ms:
            if entry.expire_ms < self.clock.now_ms and self._is_over(key):
                slot = self.slots[key_slot(key)]
                entry = slot.get(key)
            if entry is not None:
                self.expiry.forget(key)
        if entry is None:
            if slot is _NOTHING:
                slot = self._begin_slot(key)
            entry = slot.add(key, value, expire_ms, self.clock.now_ms)
            self._count += 1
            if self._lists and (listed := self._lists.get(key_slot(key))) is not None:
                listed.add(key)
            if self.on_new is not None:
                self.on_new(key)
        else:
            if self.on_use is not None:
                self.on_use(entry)
            if (old := put_in(entry, value)) is not None:
                self._let_go(old)
            entry.expire_ms = expire_ms
            entry.access_ms = self.clock.now_ms
        if expire_ms:
            self._note_expiry(key, entry)

    def load(self, key: bytes, value: Value, expire_ms: int = 0) -> bool:
        """put() for a snapshot's keys, in one look, and nobody is told. Whether the key was new."""
        slot = self.slots[key_slot(key)]
        is_new = slot.get(key) is None
        if slot is _NOTHING or self._lists or not is_new:
            self.put(key, value, expire_ms)
            if self.expiry.local is not None:
                self.expiry.local.forget(key)
            return is_new
        entry = slot.add(key, value, expire_ms, self.clock.now_ms)
        self._count += 1
        if expire_ms:
            self.expiry.note(key, entry)
        return True

    def replace_value(self, key: bytes, value: Value) -> None:
        """Sets or replaces; an expiry stays. For a caller that has used the key already."""
        entry = self.peek(key)
        if entry is None:
            self.put(key, value)
        elif (old := put_in(entry, value)) is not None:
            self._let_go(old)

    def delete(self, key: bytes) -> bool:
        """Removes a key; whether it was there, alive."""
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < entry.expire_ms < self.clock.now_ms and self._is_over(key)):
            return False
        self.delete_stored(key)
        return True

    def discard(self, key: bytes) -> bool:
        """Removes a key, expired or not: to nobody it has expired. Whether it was stored."""
        if self.stored(key) is None:
            return False
        self.delete_stored(key)
        return True

    def delete_stored(self, key: bytes) -> KeyEntry:
        """Removes a key that is stored, expired or not."""
        number = key_slot(key)
        slot = self.slots[number]
        entry = slot.pop(key)
        self._count -= 1
        count = len(slot)
        if not count & (count - 1):  # none, or a power of two: seldom enough to look, and to copy
            self.tighten(number)
        if entry.expire_ms:
            self.expiry.forget(key)
        if self._lists:
            self._unlist(key)
        if (old := collection_in(entry)) is not None:
            self._let_go(old)
        return entry

    def _let_go(self, value: Members) -> None:
        """A key has this value no longer."""
        if self.lazy_free is not None:
            self.lazy_free.add(value)

    def _begin_slot(self, key: bytes) -> Slot:
        if self.slots is _EMPTY:
            self.slots = _EMPTY.copy()
            self._filled = bytearray(SLOTS)
        number = key_slot(key)
        self._filled[number] = 1
        made = self.slots[number] = Slot()
        return made

    def tighten(self, slot: int) -> None:
        """Gives up the room that keys have left in a slot."""
        keys = self.slots[slot]
        if not keys:
            self.slots[slot] = _NOTHING
            self._filled[slot] = 0
        else:
            keys.tighten()

    def set_expire(self, key: bytes, at_ms: int) -> None:
        """Sets the expiry of a key that is there; 0 removes it."""
        entry = self.slots[key_slot(key)][key]
        entry.expire_ms = at_ms
        if at_ms:
            self._note_expiry(key, entry)
        else:
            self.expiry.forget(key)

    def _note_expiry(self, key: bytes, entry: KeyEntry) -> None:
        if self.owns_expiry and self.hides_expired:
            self.expiry.note_own(key, entry)
        else:
            self.expiry.note(key, entry)

    def set_access(self, key: bytes, at_ms: int) -> None:
        """Sets when a key that is there was last used."""
        self.slots[key_slot(key)][key].access_ms = at_ms

    def set_frequency(self, key: bytes, counter: int) -> None:
        """Sets how often a key that is there has been used: see cluster.store.frequency."""
        self.slots[key_slot(key)][key].frequency = counter

    # Whole

    def __len__(self) -> int:
        return self._count

    def may_have_keys(self) -> bool:
        """False where there have been none since it was last emptied."""
        return self.slots is not _EMPTY

    def fixed_bytes(self) -> int:
        """The memory that it takes however few keys it has: its tables over all slots."""
        tables = getsizeof(self.slots) + getsizeof(self._filled) if self.may_have_keys() else 0
        return tables + self._random.fixed_bytes()

    def keys(self) -> Iterator[bytes]:
        """The live keys, slot by slot. Removes nothing; the database must not change meanwhile."""
        now_ms = self.clock.now_ms
        for slot in filter(None, self.slots):
            for key, entry in slot.items():
                if not entry.expire_ms or entry.expire_ms >= now_ms:
                    yield key

    def slot_count(self, slot: int) -> int:
        """How many keys a slot has, expired ones that are still there among them."""
        return len(self.slots[slot])

    def filled_slots(self) -> tuple[int, ...]:
        """The slots that have keys."""
        return tuple(compress(range(SLOTS), self._filled))

    def slot_keys(self, slot: int, count: int) -> list[bytes]:
        """Up to `count` of a slot's keys."""
        return list(islice(self.slots[slot], count))

    def random_key(self, random: Random) -> bytes | None:
        """A live key, each as likely as any other that was here when the pool was last filled; None when
        there is none.

        A replica may not remove what has expired: where it finds nothing else it names an expired key.
        """
        tries = 0
        while (key := self._random.one(self.slots, self._filled, self._count, random)) is not None:
            tries += 1
            if self.peek(key) is not None or (tries > RANDOM_POOL and not self.deletes_expired):
                return key
        return None

    def sample(
        self, random: Random, count: int, before_ms: int = END_OF_TIME_MS
    ) -> list[tuple[bytes, KeyEntry]]:
        """Up to `count` keys, expired ones among them: see RandomKeys."""
        return self._random.sample(self.slots, self._filled, self._count, random, count, before_ms)

    def scan(self, cursor: int, count: int, end: int = SLOTS) -> tuple[int, list[bytes]]:
        """The next piece of a scan over all keys, or those of the slots below `end`: the cursor to go on with
        (0 at the end of all slots) and about `count` keys.

        The cursor is a slot and a place within that slot, so slots that others fill or empty meanwhile do no
        harm.
        """
        place, slot = cursor >> SLOT_BITS, cursor & (SLOTS - 1)
        found: list[bytes] = []
        while slot < end and len(found) < count:
            filled = self._filled.find(1, slot, end)
            if filled != slot:
                slot, place = filled if filled >= 0 else end, 0
                continue
            place, piece = self._scan_slot(slot, place, max(count - len(found), SLOT_WHOLE))
            found += piece
            if place:
                return place << SLOT_BITS | slot, found
            slot += 1
        return (slot if slot < SLOTS else 0), found

    def _scan_slot(self, slot: int, place: int, count: int) -> tuple[int, list[bytes]]:
        """The next piece of a slot that has keys. Its place is a hash or, with LISTED, one in the list of a
        big slot: how a scan has begun a slot it goes on."""
        keys, listed = self.slots[slot], self._lists.get(slot)
        if place & LISTED == 0 and (place or (listed is None and len(keys) <= SLOT_BIG)):
            return scan_members(keys, place, count)
        if listed is None:  # it is the first, or the list has gone with all keys and begins anew
            listed, place = Sampler(keys), 0
            self._lists[slot] = listed
        following, piece = listed.scan(place & (LISTED - 1), count)
        return (following | LISTED if following else 0), piece

    def _unlist(self, key: bytes) -> None:
        listed = self._lists.get(key_slot(key))
        if listed is not None:
            listed.remove(key)

    def clear(self) -> None:
        """Removes all keys."""
        self.slots, self._filled, self._count = _EMPTY, _NONE_FILLED, 0
        self._lists.clear()
        self.expiry.clear()
        self.field_expiry.clear()
        self._random.forget()

    def detach_all(self) -> Keyspace:
        """All keys, as a database that no client sees; this one is empty."""
        taken = Keyspace(self.clock, self.index)
        self.swap(taken)
        return taken

    def swap(self, other: Keyspace) -> None:
        """Exchanges the keys of two databases; what they count stays where it is."""
        self.slots, other.slots = other.slots, self.slots
        self._filled, other._filled = other._filled, self._filled
        self._count, other._count = other._count, self._count
        self._lists, other._lists = other._lists, self._lists
        self.expiry, other.expiry = other.expiry, self.expiry
        self.field_expiry.swap(other.field_expiry)
        for each in (self, other):
            each._random.forget()

    def clear_slot(self, slot: int) -> int:
        """Removes a slot's keys; how many there were."""
        dropped = self.slots[slot]
        if not dropped:
            return 0
        self.slots[slot] = _NOTHING
        self._filled[slot] = 0
        self._count -= len(dropped)
        self._lists.pop(slot, None)
        for key, entry in dropped.items():
            if entry.expire_ms:
                self.expiry.forget(key)
        return len(dropped)

    def expire_some(self, budget: int) -> int:
        """The active cycle: looks at up to `budget` expiries that are over; returns how many keys it
        removed."""
        if not self.deletes_expired:
            return 0
        removed = 0
        for key in self.expiry.due(self.clock.now_ms, budget):
            entry = self.slots[key_slot(key)].get(key)
            if entry is not None:
                self._remove_expired(key)
                removed += 1
        return removed

    def has_expired(self) -> bool:
        """Whether the active cycle, ours or a replica's own, has more to look at."""
        now_ms = self.clock.now_ms
        if not self.deletes_expired:
            return self.expiry.local is not None and self.expiry.local.is_due(now_ms)
        return self.expiry.is_due(now_ms) or self.field_expiry.is_due(now_ms)

    def expire_local(self, budget: int) -> None:
        """The active cycle of a replica, for what its own clients have given an end."""
        if self.expiry.local is not None:
            for key in self.expiry.local.due(self.clock.now_ms, budget):
                self._remove_expired(key)

    def record_miss(self, key: bytes) -> None:
        """A reader has looked for this key in vain."""
        self.misses += 1
        if self.on_miss is not None:
            self.on_miss(key)

    def expire_fields(self, budget: int) -> None:
        """The same for fields of hashes: looks at up to `budget` hashes."""
        if self.deletes_expired and self.field_expiry:
            for key, value in self.field_expiry.due(self._stored_value, self.clock.now_ms, budget):
                self._purge(key, value)

    def track_field_expiry(self, key: bytes, value: object, *, is_new: bool = False) -> None:
        """The fields of a key's value have other ends now, or (`is_new`) the value has come to this key."""
        self.field_expiry.note(self._stored_value, key, value, is_new=is_new)

    def has_expiring_fields(self) -> bool:
        """Whether there is a hash with a field that has an end."""
        return self.field_expiry.has_ends(self._stored_value)

    def _stored_value(self, key: bytes) -> Value | None:
        entry = self.stored(key)
        return None if entry is None else entry.value

    def _is_over(self, key: bytes) -> bool:
        """Whether an expired key must not be seen; removes it where that is ours to do."""
        if not self.hides_expired:
            return False
        if self.deletes_expired:
            self._remove_expired(key)
        return True

    def _remove_expired(self, key: bytes) -> None:
        self.delete_stored(key)
        self.expired += 1
        self.on_expired(key)
