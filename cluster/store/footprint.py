"""Estimates the memory that keys and values occupy, for MEMORY USAGE and for eviction.

Python's allocator serves objects of up to 512 bytes from pools, rounded up to 16 bytes. Larger objects come
from malloc. The two are counted separately here because the ledger (ledger.py) needs only the larger ones.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable
from itertools import islice
from sys import getrefcount, getsizeof
from typing import Any, Final

from sortedcontainers import SortedList

from starling.cluster.store.key_entry import IS_PACKED, KeyEntry, collection_in, flat_bytes, value_in
from starling.cluster.store.table import Slot
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.sparse_registers import EditableSketch
from starling.cluster.store.values.storage import LargeStorage
from starling.cluster.store.values.stream_pending import PendingEntry
from starling.protocol.value_types import DECLARED, DeclaredValue

POOLED_BYTES_MAX = 512
STEP_BYTES = 16
CHUNK_HEADER_BYTES = 8
DEPTH_MAX = 8
"""How many levels of references are followed to measure a value. Anything deeper must be a reference
cycle.
"""

TABLE_SHARE_BYTES: Final = 14 if IS_PACKED else 40
"""One key's share of its slot's hash table at a typical load factor."""

SAMPLED_MEMBERS = 5

SEEN_MAX = 4096
"""While one value is measured, at most this many of its objects are remembered to avoid counting them
twice.
"""

EXPIRY_TUPLE_BYTES = 56
"""The size of a key's item in the expiry heap. The compiled build has no such item."""

_LEAVES = (bytes, bytearray, int, float, str, bool, type(None), type)
_SEQUENCES = (list, tuple, set, frozenset, deque)
_SHARED_INTEGERS = range(-5, 257)
_OWN_REFERENCES: Final = (lambda obj: getrefcount(obj))(object())
"""What getrefcount() reports for a function argument that nothing else refers to. It varies by Python
version.
"""

_EMPTY_SIZES: Final = {kind: getsizeof(kind()) for kind in (dict, list, set, bytearray, EditableSketch, Slot)}
"""The size in bytes of an empty container of each type.

A container that reports a larger size keeps the extra bytes in a separate allocation.
"""

_DEQUE_BLOCK_BYTES: Final = getsizeof(deque(range(65))) - getsizeof(deque())
_DEQUE_HEAD_BYTES: Final = getsizeof(deque()) - _DEQUE_BLOCK_BYTES

_SORTED_LIST_BYTES: Final = 64
"""The bytes that a sortedcontainers.SortedList uses for its instance attributes.

They are not measured, because reading the object's __dict__ would make Python allocate more.
"""

_OWNED_ATTRIBUTES: Final[dict[type, tuple[str, ...]]] = {
    PendingEntry: ("delivered_ms",),
}
"""For these types, the only attributes that count toward an object's memory size.

Their other attributes refer to objects that are counted elsewhere.
"""


class Footprint:
    """Adds up the memory that objects use.

    `small_blocks` and `small_bytes` count the allocations of up to 512 bytes, which Python serves from its
    own pools. `large_bytes` counts the rest.
    """

    __slots__ = ("_seen", "large_bytes", "small_blocks", "small_bytes")

    def __init__(self) -> None:
        self._seen: set[int] = set()
        self.small_blocks = 0.0
        self.small_bytes = 0.0
        self.large_bytes = 0.0

    @property
    def total_bytes(self) -> int:
        return int(self.small_bytes + self.large_bytes)

    def add(self, obj: Any, samples: int, weight: float = 1.0, depth: int = DEPTH_MAX) -> None:
        """Adds the memory of an object and everything it contains to the total, multiplied by `weight`.

        For a collection, only the first `samples` elements (0 for all) are measured and the rest is
        extrapolated.
        """
        if obj is None or isinstance(obj, type) or (type(obj) is int and obj in _SHARED_INTEGERS):
            return
        if id(obj) in self._seen:
            return
        if len(self._seen) < SEEN_MAX:
            self._seen.add(id(obj))
        if isinstance(obj, LargeStorage):
            blocks, small_bytes, large_bytes = obj.allocations()
            self.small_blocks += weight * blocks
            self.small_bytes += weight * small_bytes
            self.large_bytes += weight * large_bytes
            return
        self.add_shallow(obj, weight)
        if depth and not isinstance(obj, _LEAVES):
            self._add_contents(obj, samples, weight, depth)

    def add_declared(self, value: DeclaredValue, samples: int) -> None:
        """Adds the memory of a value of a declared type."""
        for size, count in value.value_type().size(value, samples):
            self.count(size, count)

    def _add_contents(self, obj: Any, samples: int, weight: float, depth: int) -> None:
        if isinstance(obj, SortedList):
            self._sorted_list(obj, weight)
        elif isinstance(obj, _SEQUENCES):
            self._members(obj, obj, samples, weight, depth)
        else:
            if isinstance(obj, dict):
                self._members(obj, obj.items(), samples, weight, depth, in_pairs=True)
            for attribute in _attributes(obj):
                self.add(attribute, samples, weight, depth - 1)

    def add_shallow(self, obj: Any, weight: float) -> None:
        """Adds the object's own memory, multiplied by `weight`, without the objects that it refers to."""
        size = getsizeof(obj)
        if isinstance(obj, deque):
            self.count(_DEQUE_HEAD_BYTES, weight)
            self.count(_DEQUE_BLOCK_BYTES, weight * ((size - _DEQUE_HEAD_BYTES) // _DEQUE_BLOCK_BYTES))
            return
        head = _EMPTY_SIZES.get(type(obj), size)
        self.count(head, weight)
        if size > head:
            self.count(size - head, weight)

    def _sorted_list(self, obj: SortedList, weight: float) -> None:
        """Adds the memory of a SortedList's internal lists and tuples. Its elements are counted elsewhere."""
        self.count(_SORTED_LIST_BYTES, weight)
        for container in (obj._lists, obj._maxes, obj._index, *obj._lists):
            self.add_shallow(container, weight)
        if obj and isinstance(obj[0], tuple):
            self.count(getsizeof(obj[0]), weight * len(obj))

    def _members(
        self,
        container: Collection[Any],
        members: Iterable[Any],
        samples: int,
        weight: float,
        depth: int,
        *,
        in_pairs: bool = False,
    ) -> None:
        sampled = min(len(container), samples) if samples else len(container)
        if not sampled:
            return
        each = weight * len(container) / sampled
        for member in islice(members, sampled):
            for part in member if in_pairs else (member,):
                self.add(part, samples, each, depth - 1)

    def count(self, size: int, weight: float = 1.0) -> None:
        """Adds `weight` allocations of `size` bytes, rounded up as the allocator does."""
        if size <= POOLED_BYTES_MAX:
            self.small_blocks += weight
            self.small_bytes += weight * _rounded(size)
        else:
            self.large_bytes += weight * _rounded(size)


def _rounded(size: int) -> int:
    """Returns the memory that an allocation of this size takes."""
    return -(-(size + (CHUNK_HEADER_BYTES if size > POOLED_BYTES_MAX else 0)) // STEP_BYTES) * STEP_BYTES


def footprint(key: bytes, entry: KeyEntry, samples: int) -> Footprint:
    """Returns the memory of a key and its value, with its share of the key table and the expiry index."""
    found = Footprint()
    found.count(getsizeof(entry))
    value = value_in(entry)
    if not IS_PACKED:
        found.add(key, samples)
        found.add(entry.access_ms, samples, 1 / reference_count(entry.access_ms))
        found.add(entry.expire_ms, samples)
    if isinstance(value, Packed):
        found.add(value.storage(), samples)
        if value.held_bytes():
            found.count(value.held_bytes())
    elif type(value) in DECLARED:
        found.add_declared(value, samples)
    # An inline value is a new object on each read, except for the bytes objects of length 0 or 1, which
    # Python caches.
    elif not IS_PACKED or (value is value_in(entry) and (type(value) is not bytes or len(value) > 1)):
        found.add(value, samples)
    if not IS_PACKED and entry.expire_ms:
        found.count(EXPIRY_TUPLE_BYTES)
    found.large_bytes += TABLE_SHARE_BYTES
    return found


def usage_bytes(key: bytes, entry: KeyEntry, samples: int) -> int:
    """Returns footprint().total_bytes, which the compiled build knows at once for most keys."""
    size = flat_bytes(entry)
    if size >= 0:
        return size + TABLE_SHARE_BYTES
    storage = collection_in(entry) if IS_PACKED else None
    if isinstance(storage, LargeStorage):
        _, small_bytes, large_bytes = storage.allocations()
        return _rounded(entry.__sizeof__()) + small_bytes + large_bytes + TABLE_SHARE_BYTES
    return footprint(key, entry, samples).total_bytes


def estimated_bytes(key: bytes, entry: KeyEntry, samples: int) -> int:
    """Like usage_bytes(). In the pure-Python build it is approximate for a string, and ten times as fast."""
    if not IS_PACKED and type(value := value_in(entry)) is bytes:
        return len(key) + len(value) + (_EXPIRING_STRING_BYTES if entry.expire_ms else _STRING_BYTES)
    return usage_bytes(key, entry, samples)


def slot_bytes(slot: Slot, keys_max: int) -> int:
    """Returns the memory of a slot's keys. If it has more than `keys_max`, the rest is extrapolated."""
    total = measured = 0
    if slot.count:
        for key, entry in islice(slot.items(), max(1, keys_max)):
            total += estimated_bytes(key, entry, SAMPLED_MEMBERS)
            measured += 1
    return round(total * (slot.count / max(1, measured)))


def reference_count(obj: object) -> int:
    """Returns how many references an object has, not counting those made by this call, and at least 1.

    It is used to divide the size of a shared object among its users. For example, keys written in the same
    millisecond share one access time object.
    """
    return max(1, getrefcount(obj) - _OWN_REFERENCES)


def _attributes(obj: Any) -> Iterable[Any]:
    """Returns the values of the object's `__slots__` attributes that count toward its size."""
    owned = _OWNED_ATTRIBUTES.get(type(obj))
    if owned is None:
        slots = (kind.__dict__.get("__slots__", ()) for kind in type(obj).__mro__)
        owned = tuple(name for each in slots for name in ((each,) if isinstance(each, str) else each))
    return (getattr(obj, name, None) for name in owned if not name.startswith("__"))


def _string_overhead_bytes(expire_ms: int) -> int:
    """Returns the overhead of a typical string key beyond the bytes of its name and value."""
    key, value = bytes(20), bytes(20)
    return footprint(key, Slot().add(key, value, expire_ms, 0), 0).total_bytes - len(key) - len(value)


_STRING_BYTES: Final = _string_overhead_bytes(0)
_EXPIRING_STRING_BYTES: Final = _string_overhead_bytes(1 << 40)
