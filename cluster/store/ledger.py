"""Adds up the memory that a database takes from malloc, for systems whose allocator cannot report it.

Python counts its small objects everywhere, so only allocations of over 512 bytes are missing: long strings,
and the tables of slots and large collections. Sampling keys would miss one huge key among many small ones, so
the ledger keeps the size of every key that has such an allocation.

The database reports each key before it may change, and those keys are measured later, in batches. Large
collections know their size, except for streams. Measuring a stream after each write would cost more than the
write. Its last size is scaled to its new length instead, and it is queued to be scanned in short steps when
there is time. A new stream, or one whose length has doubled or halved, is estimated from a sample until its
scan ends.
"""

from __future__ import annotations

from collections.abc import Iterable
from sys import getsizeof
from typing import Any, Final

from starling.cluster.store.expiry import ExpiryIndex
from starling.cluster.store.footprint import CHUNK_HEADER_BYTES, POOLED_BYTES_MAX, Footprint
from starling.cluster.store.key_entry import IS_PACKED, KeyEntry, collection_in, value_in
from starling.cluster.store.table import Slot
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.storage import LargeStorage, shrink_dict
from starling.cluster.store.values.stream import Stream
from starling.protocol.keyslot import key_slot
from starling.protocol.value_types import DeclaredValue
from starling.protocol.values import mutable

BATCH_KEYS: Final = 256
"""Reported keys are measured once this many have gathered, so that no request pays for more."""
MEASURED_NODES: Final = 128
"""The sample size for a longer stream. One step of its scan covers as many nodes."""
SAMPLED_MEMBERS: Final = 8

_BYTES_HEADER: Final = getsizeof(b"")
_IS_LONG: Final = (POOLED_BYTES_MAX - _BYTES_HEADER).__lt__


@mutable
class _Scan:
    """The progress of measuring every node of one stream."""

    step: int = 0
    count: int = 0
    size: float = 0.0
    """The malloc'd bytes of the `count` nodes seen so far."""
    must_repeat: bool = False
    """Whether the stream may have changed after the first step."""


class Ledger:
    """The malloc'd bytes of one database's keys. The methods take the database's per-slot tables."""

    def __init__(self) -> None:
        self._total_bytes = 0
        self._key_bytes: dict[bytes, int] = {}
        self._table_bytes: dict[int, int] = {}
        self._measured: dict[bytes, tuple[int, int]] = {}
        """The length and bytes of each stream when it was last measured."""
        self._outdated: dict[bytes, _Scan] = {}
        """The streams whose size is only an estimate, in the order of their next steps."""
        self._reported: set[bytes] = set()
        self._reported_earlier: set[bytes] = set()
        """The previous batch. It waits for the next, since a command may still be changing its last keys."""

    def report(self, slots: list[Slot], key: bytes) -> None:
        """Notes that a key is about to be added, changed or deleted."""
        if len(self._reported) >= BATCH_KEYS:
            self._update(slots, self._reported_earlier)
            self._reported_earlier, self._reported = self._reported, set()
        self._reported.add(key)

    report_size = report

    def total_bytes(self, slots: list[Slot], expiry: ExpiryIndex) -> int:
        """Returns the malloc'd bytes of the keys, the slot tables, the expiry index and the ledger itself."""
        self._update(slots, self._reported | self._reported_earlier)
        self._reported, self._reported_earlier = set(), set()
        tables: list[Any] = [self._key_bytes, self._table_bytes, self._measured, self._outdated]
        for each in tables:
            shrink_dict(each)
        local_bytes = 0 if expiry.local is None else _table_bytes(expiry.local)
        return self._total_bytes + local_bytes + sum(map(_chunk_bytes, map(getsizeof, tables)))

    def measure_next(self, slots: list[Slot]) -> bool:
        """Scans a part of the stream that has waited longest. Returns False if none is waiting."""
        if not self._outdated:
            return False
        key = next(iter(self._outdated))
        scan = self._outdated.pop(key)
        entry = slots[key_slot(key)].get(key)
        value = None if entry is None else collection_in(entry)
        if not isinstance(value, Stream):
            return True  # The key was reported, so the next update records its size.
        if _advance(scan, value):
            self._outdated[key] = scan
            return True
        # Scaling corrects for the nodes that came or went between the steps.
        size = int(_structure_bytes(value) + scan.size * len(value._nodes) / max(1, scan.count))
        self._measured[key] = (len(value), size)
        self._record(self._key_bytes, key, size + _chunk_bytes(getsizeof(key)))
        if scan.must_repeat:
            self._outdated[key] = _Scan()
        return True

    def _update(self, slots: list[Slot], keys: Iterable[bytes]) -> None:
        for key in keys:
            number = key_slot(key)
            slot = slots[number]
            entry = slot.get(key)
            collection = None if entry is None else collection_in(entry)
            if isinstance(collection, Stream):
                size = self._stream_bytes(key, collection)
            else:
                size = 0 if entry is None else _value_bytes(entry)
                self._measured.pop(key, None)
                self._outdated.pop(key, None)
            if entry is not None and _IS_LONG(len(key)):
                size += _chunk_bytes(getsizeof(key))
            self._record(self._key_bytes, key, size)
            self._record(self._table_bytes, number, _table_bytes(slot))

    def _record(self, sizes: dict[Any, int], name: object, size: int) -> None:
        if size:
            self._total_bytes += size - sizes.get(name, 0)
            sizes[name] = size
        else:
            self._total_bytes -= sizes.pop(name, 0)

    def _stream_bytes(self, key: bytes, value: Stream) -> int:
        length = len(value)
        measured_length, size = self._measured.get(key, (0, 0))
        if measured_length < 2 * length < 4 * measured_length:
            scan = self._outdated.setdefault(key, _Scan())
            scan.must_repeat = scan.step > 0
            return size * length // measured_length
        size = int(_structure_bytes(value) + _sampled_bytes(value))
        self._measured[key] = (length, size)
        self._outdated[key] = _Scan()
        return size


def _chunk_bytes(size: int) -> int:
    """Returns the bytes that malloc uses for an object of this size, or 0 if Python's pools hold it."""
    return size + CHUNK_HEADER_BYTES if size > POOLED_BYTES_MAX else 0


def _table_bytes(slot: Slot) -> int:
    """Returns the malloc'd bytes of a slot's table and of its expiry index."""
    return _chunk_bytes(getsizeof(slot)) + (0 if IS_PACKED else _chunk_bytes(getsizeof(slot.heap)))


def _value_bytes(entry: KeyEntry) -> int:
    """Returns the malloc'd bytes of any value but a stream."""
    storage = collection_in(entry)
    if isinstance(storage, LargeStorage):
        return storage.allocations()[2]
    if isinstance(storage, DeclaredValue):
        found = Footprint()
        found.add_declared(storage, SAMPLED_MEMBERS)
        return int(found.large_bytes)
    if not IS_PACKED:
        return _chunk_bytes(getsizeof(entry.held))
    value = value_in(entry)
    return _chunk_bytes(value.held_bytes() if isinstance(value, Packed) else getsizeof(value))


def _structure_bytes(value: Stream) -> float:
    """Returns the malloc'd bytes of a stream without those of its nodes."""
    found = Footprint()
    found.add_shallow(value._nodes, 1)
    found.add(value.groups, SAMPLED_MEMBERS)
    found.add(value.producers, SAMPLED_MEMBERS)
    return found.large_bytes


def _sampled_bytes(value: Stream) -> float:
    """Estimates the malloc'd bytes of a stream's nodes from a sample."""
    nodes = value._nodes[:: len(value._nodes) // MEASURED_NODES + 1]
    return _extrapolate(list(map(_node_bytes, nodes)), len(value._nodes) / max(1, len(nodes)))


def _extrapolate(sizes: list[Any], factor: float) -> float:
    """Scales up a sample. The largest few count only once: a rare huge element, multiplied, would cause the
    eviction of other keys.
    """
    sizes.sort()
    usual = sizes[:-SAMPLED_MEMBERS]
    return float(sum(sizes) + (factor - 1) * sum(usual + usual[-1:] * SAMPLED_MEMBERS))


def _advance(scan: _Scan, value: Stream) -> bool:
    """Adds a stream's next nodes to its scan. Returns whether more follow."""
    nodes = value._nodes[scan.step * MEASURED_NODES : (scan.step + 1) * MEASURED_NODES]
    scan.step += 1
    scan.count += len(nodes)
    scan.size += sum(map(_node_bytes, nodes))
    return scan.step * MEASURED_NODES < len(value._nodes)


def _node_bytes(node: object) -> float:
    found = Footprint()
    found.add(node, SAMPLED_MEMBERS)
    return found.large_bytes
