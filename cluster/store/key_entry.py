"""The record of one key: its value, expiry time and access time.

In the compiled build (key_entry.pyx), one allocation holds a key's metadata, its name and a short string
value. There a KeyEntry is a temporary handle, so compare entries with == and not with `is`.
"""

from __future__ import annotations

from typing import Any, Final, TypeAlias

from starling.cluster.store.values.storage import Freeable, LargeStorage

_Value: TypeAlias = Any
"""The type of a stored value: a string or a collection.

It is declared as Any because importing the real union, values.types.Value, would create an import cycle.
"""

INITIAL_FREQUENCY = 5
"""The LFU counter of a new key. It is above 0 so that the key is not evicted before it can be accessed."""

IS_PACKED = False
"""True in the compiled build, where a key's name and timestamps are stored inside its KeyEntry allocation.

Here they are separate Python objects. Memory estimates depend on this.
"""

KIND_MASK: Final = 0x7F

_ELEMENT_OVERHEAD_BYTES: Final = 36
"""What a bytes object takes on average beyond its marshalled form."""
_SHARED_BYTES_MAX: Final = 3
_SHARED_MAX: Final = 1024
_shared: Final[dict[bytes, bytes]] = {}
"""A cache of very short strings, shared between keys. Flags and small counters repeat in many keys, and each
separate object would take 48 bytes. Redis shares the integers below 10,000 for the same reason.
"""

_KINDS: Final[list[type[CollectionView]]] = []
_new: Final = object.__new__


def register_packed_type(kind: type[CollectionView]) -> None:
    """Registers a collection class, such as Hash, whose small instances are stored as one serialized buffer.

    The class gets a number, which is stored with the buffer to identify its type.
    """
    kind.kind_number = len(_KINDS)
    _KINDS.append(kind)


class PackedData(bytes):
    """The serialized elements of a small hash, list, set or sorted set.

    The first byte holds the type, and a flag that is set once OBJECT ENCODING no longer reports listpack or
    intset.
    """

    __slots__ = ()


class DecodedData:
    """What a key's table entry holds for a packed collection that is too long to decode on each access.

    `size` is the length that its PackedData would have. `positions` maps the elements that searches compare
    to their positions, or is None. `layout` is the start and step of those searches.
    """

    __slots__ = ("elements", "is_converted", "kind", "layout", "positions", "searches", "size")

    def __init__(
        self, kind: type[CollectionView], elements: list[bytes], size: int, is_converted: bool
    ) -> None:
        self.kind = kind
        self.elements = elements
        self.size = size
        self.is_converted = is_converted
        self.positions: dict[bytes, int] | None = None
        self.layout = (0, 1)
        self.searches = 0

    def __sizeof__(self) -> int:
        objects = self.size + _ELEMENT_OVERHEAD_BYTES * len(self.elements)
        return object.__sizeof__(self) + objects + self.elements.__sizeof__() + self.positions.__sizeof__()


class CollectionView:
    """A handle to a hash, list, set or sorted set whose data is stored in a KeyEntry (a key's table record).

    The handle holds only `_home`, a reference to that KeyEntry. Handles are created on lookup instead of
    being stored, which saves one object per key. A small collection is then just serialized bytes in the
    KeyEntry.

    Several handles may refer to one collection. Storing a handle under another key moves the collection to
    that key. A handle reads as empty once its KeyEntry holds another value.
    """

    __slots__ = ("_home",)

    kind_number = 0

    def __init__(self) -> None:
        """Creates an empty collection, held by a KeyEntry of its own until it is stored under a key."""
        self._home = KeyEntry(None, 0, 0)
        self._home.held = PackedData((self.kind_number, 0))

    def __eq__(self, other: object) -> bool:
        """Returns whether both handles refer to the same stored collection. Contents are not compared."""
        return isinstance(other, CollectionView) and other._home is self._home

    __hash__ = None  # type: ignore[assignment]

    def move_to(self, home: KeyEntry) -> None:
        if self._home is not home:
            home.held = self._home.held
            self._home.held = PackedData((self.kind_number, 0))
            self._home = home


Storable: TypeAlias = bytes | bytearray | CollectionView | Freeable
"""The type of a value that can be stored under a key: a string, a handle to a collection, or a stream."""


class KeyEntry:
    """The record stored for one key: its value, expiry time (0 for none) and last access time.

    `expire_ms` is Unix time, `access_ms` monotonic time, and `frequency` the LFU counter. Create instances
    with Slot.add().
    """

    __slots__ = ("access_ms", "expire_ms", "frequency", "held")

    def __init__(self, value: Storable | None, expire_ms: int, access_ms: int) -> None:
        self.held: Any = b""
        put_in(self, value)
        self.expire_ms = expire_ms
        self.access_ms = access_ms
        self.frequency = INITIAL_FREQUENCY

    @property
    def value(self) -> _Value:
        return value_in(self)

    @value.setter
    def value(self, value: Storable) -> None:
        put_in(self, value)


def value_in(entry: KeyEntry) -> _Value:
    """Returns `entry.value`, but faster. A collection is returned as a new handle to its data."""
    held = entry.held
    if type(held) is bytes:
        return held
    if type(held) is DecodedData or isinstance(held, LargeStorage):
        kind = held.kind
    elif type(held) is PackedData:
        kind = _KINDS[held[0] & KIND_MASK]
    else:
        return held
    view: CollectionView = _new(kind)
    view._home = entry
    return view


def put_in(entry: KeyEntry, value: Storable | None) -> Freeable | None:
    """Stores a key's new value.

    If the old value was a large collection, returns its storage so that the caller can free it lazily.
    Returns None if the old value was a string or a small serialized collection.
    """
    old = None if type(entry.held) is bytes else collection_in(entry)
    if type(value) is bytes:
        entry.held = value if len(value) > _SHARED_BYTES_MAX else _shared.get(value) or _share(value)
    elif isinstance(value, CollectionView) and _KINDS[value.kind_number] is type(value):
        value.move_to(entry)
    else:
        entry.held = value
    return old


def _share(value: bytes) -> bytes:
    if len(_shared) >= _SHARED_MAX:
        _shared.clear()
    _shared[value] = value
    return value


def collection_in(entry: KeyEntry) -> Freeable | None:
    """Returns the object that holds a key's collection, for lazy freeing.

    Returns None for a string, and for a small collection that is stored as serialized bytes.
    """
    return None if isinstance(entry.held, (bytes, bytearray, DecodedData)) else entry.held


def expiry_of(entry: KeyEntry) -> int:
    """Returns `entry.expire_ms`. Compiled code calls this, and the next two functions, for speed."""
    return entry.expire_ms


def access_of(entry: KeyEntry) -> int:
    return entry.access_ms


def touch(entry: KeyEntry, now_ms: int) -> None:
    """Sets the key's last access time."""
    entry.access_ms = now_ms


def string_size(entry: KeyEntry) -> int:
    """Returns the length of the key's string, or -1 if the key holds a collection."""
    held = entry.held
    return len(held) if isinstance(held, (bytes, bytearray)) and type(held) is not PackedData else -1


def flat_bytes(_entry: KeyEntry) -> int:
    """Returns the memory of a key with a plain string or a packed collection, if that is known without
    examining Python objects, and otherwise -1. Only the compiled build knows it.
    """
    return -1
