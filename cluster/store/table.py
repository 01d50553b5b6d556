"""A slot's keys, each with its entry: a dict.

The compiled form has a table of its own behind the same interface (table.pyx), in which an entry holds its
key, and a short string as well, in one piece of memory.
"""

from __future__ import annotations

from collections.abc import Iterable
from random import Random
from typing import TYPE_CHECKING, Any, Final

from starling.cluster.store.tightening import tighten
from starling.cluster.store.values.large import Large

if TYPE_CHECKING:
    from starling.cluster.store.keyspace import Value
    from starling.cluster.store.lazy_free import Members
    from starling.cluster.store.values.hash import Hash
    from starling.cluster.store.values.list import List
    from starling.cluster.store.values.set import Set
    from starling.cluster.store.values.sorted_set import SortedSet

START = 5
"""The frequency of a new key, so that it is not evicted before it had its chance."""

IS_PACKED = False
"""Whether key and times lie in the entry, and are no objects of their own."""

DRAWN_SLOT_MAX = 4096
"""Of a slot with more keys none are drawn for one sample alone: where the table is a dict, that takes a look
at all."""

KIND_MASK: Final = 0x7F

_SHARED_BYTES_MAX: Final = 3
_SHARED_MAX: Final = 1024
_shared: Final[dict[bytes, bytes]] = {}
"""Very short strings that were stored lately. Flags and small counters are the same in many keys, and as an
object each would take 48 bytes. Redis shares the numbers below 10,000 for the same reason."""

_KINDS: Final[list[type[View]]] = []
_new: Final = object.__new__


def admit(kind: type[View]) -> None:
    """From now on collections of this kind lie in entries."""
    kind.kind_number = len(_KINDS)
    _KINDS.append(kind)


class Words(bytes):
    """The words of a small collection; the first byte has the number of its kind, and a bit of its own."""

    __slots__ = ()


class View:
    """What an entry gives out for a collection: this has nothing but the entry where the collection lies.

    A small one lies there as its words, which spares an object for each key. So there may be several views of
    one, and one that is put into another entry takes the collection with it. A view of an entry that has got
    another value is empty.
    """

    __slots__ = ("_home",)

    kind_number = 0

    def __init__(self) -> None:
        """An empty one, in an entry of its own."""
        self._home = KeyEntry(None, 0, 0)
        self._home.held = Words((self.kind_number, 0))

    def __eq__(self, other: object) -> bool:
        """Whether both show the same collection, not merely equal ones."""
        return isinstance(other, View) and other._home is self._home

    __hash__ = None  # type: ignore[assignment]

    def move_to(self, home: KeyEntry) -> None:
        if self._home is not home:
            home.held = self._home.held
            self._home.held = Words((self.kind_number, 0))
            self._home = home


class KeyEntry:
    """A key's value, its expiry (unix milliseconds, 0 for none) and its last access (unix milliseconds).

    `frequency` says how often it is used, where uses are counted: see cluster.store.frequency. Slot.add()
    makes entries.
    """

    __slots__ = ("access_ms", "expire_ms", "frequency", "held")

    def __init__(self, value: Value | None, expire_ms: int, access_ms: int) -> None:
        self.held: Any = b""
        put_in(self, value)
        self.expire_ms = expire_ms
        self.access_ms = access_ms
        self.frequency = START

    @property
    def value(self) -> Value:
        return value_in(self)

    @value.setter
    def value(self, value: Any) -> None:
        put_in(self, value)


def value_in(entry: KeyEntry) -> Value:
    """As `entry.value`: a property takes longer than a function."""
    held = entry.held
    value: Value = held
    if type(held) is Large:
        kind = held.kind
    elif type(held) is Words:
        kind = _KINDS[held[0] & KIND_MASK]
    else:
        return value
    view: Hash | List | Set | SortedSet = _new(kind)
    view._home = entry
    return view


def put_in(entry: KeyEntry, value: Value | None) -> Members | None:
    """Sets `entry.value`; what collection_in() has given before."""
    old = None if type(entry.held) is bytes else collection_in(entry)
    if type(value) is bytes:
        entry.held = value if len(value) > _SHARED_BYTES_MAX else _shared.get(value) or _share(value)
    elif isinstance(value, View) and _KINDS[value.kind_number] is type(value):
        value.move_to(entry)
    else:
        entry.held = value
    return old


def _share(value: bytes) -> bytes:
    if len(_shared) >= _SHARED_MAX:
        _shared.clear()
    _shared[value] = value
    return value


def collection_in(entry: KeyEntry) -> Members | None:
    """What an entry has that may have many members: no string, and no words."""
    return None if isinstance(entry.held, (bytes, bytearray)) else entry.held


class Slot(dict[bytes, KeyEntry]):
    """The keys of one slot, in the order in which they have come."""

    __slots__ = ()

    def add(self, key: bytes, value: Value, expire_ms: int, access_ms: int) -> KeyEntry:
        """Adds a key that is not there."""
        entry = self[key] = KeyEntry(value, expire_ms, access_ms)
        return entry

    def read_items(self) -> Iterable[tuple[bytes, KeyEntry]]:
        """As items(), for a forked child that changes nothing. The compiled form gives copies: to count a
        reference to an entry is to write to its page, which the child then no longer shares."""
        return self.items()

    def draw(self, random: Random, count: int) -> list[bytes]:
        """So many times one of the keys, each as likely as any other; there are some."""
        return random.choices(list(self), k=count)

    def shed(self, count: int) -> list[KeyEntry]:
        """Takes out up to so many entries; the slot is not asked for any of the others then."""
        return [self.popitem()[1] for _ in range(min(count, len(self)))]

    def tighten(self) -> None:
        """Gives up the room that keys have left, where that is much: a dict does not shrink by itself, and
        eviction would find no end while the memory of keys that have gone stays."""
        tighten(self, 0)


def gather(slots: list[Slot], random: Random, count: int, before_ms: int) -> list[tuple[bytes, KeyEntry]]:
    """Looks at up to `count` keys: all of one slot after the other, and drawn ones of the slot that has too
    many for that. Returns, with their entries, the first of them and those last used before that unix time.
    """
    found: list[tuple[bytes, KeyEntry]] = []
    for slot in filter(None, slots):
        if len(slot) > count:
            if len(slot) <= DRAWN_SLOT_MAX:
                found += [(key, slot[key]) for key in slot.draw(random, count)]
            break
        count -= len(slot)
        found += slot.items()
    return found[:1] + [pair for pair in found[1:] if pair[1].access_ms < before_ms]
