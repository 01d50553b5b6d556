"""Declares t-digests as RedisBloom's value type, and converts them to and from its format.

The module data has the compression, the minimum, the maximum, the capacity, the numbers of merged nodes,
unmerged nodes and compressions, and the merged and unmerged weights. The means of the merged nodes follow,
and then their weights. Unmerged nodes have no place in it, so all nodes are saved as merged ones.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterator
from hashlib import sha1
from math import isfinite
from sys import float_info, getsizeof

from starling.cluster.store.tdigest.sketch import COMPRESSION_MAX, EXACT_WEIGHT, Sketch
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import Field, SavedField
from starling.protocol.value_types import DeclaredValue, Mover, ValueType, declare

_HEADER_FIELDS = 9
_WEIGHT_MAX = 2e19
"""Above all that a write can leave, or the RDB file could not be loaded."""
_EMPTY_BYTES = getsizeof(bytearray())


class TDigest(DeclaredValue):
    __slots__ = ()

    def __init__(self, sketch: Sketch) -> None:
        self.root: Sketch = sketch

    def exceeds(self, size: int) -> bool:
        return bool(16 * self.root.count > size)


def _load(_version: int, fields: list[Field]) -> TDigest:
    bits = array("Q", [each for each in fields if isinstance(each, int)])
    if not _HEADER_FIELDS <= len(bits) == len(fields):
        raise CorruptPayload("invalid t-digest: unexpected module data")
    numbers = array("d", bits.tobytes())
    compression, smallest, largest = numbers[:3]
    capacity, count, _, compressions = bits[3:7]
    weight = numbers[7] + numbers[8]
    if not (
        1 <= compression <= COMPRESSION_MAX
        and compression.is_integer()
        and count <= capacity == 6 * compression + 10
        and compressions < 1 << 63
        and len(fields) == _HEADER_FIELDS + 2 * count
        and 0 <= weight <= _WEIGHT_MAX
    ):
        raise CorruptPayload("invalid t-digest")
    sketch = Sketch(int(compression))
    sketch.compressions = compressions
    sketch.resize(sketch.room_for(count + 1))
    for at in range(_HEADER_FIELDS, _HEADER_FIELDS + count):
        _load_node(sketch, numbers[at], numbers[at + count])
        if not at & 4095:
            handle_signals()
    if weight - sketch.weight == 1 and sketch.count < sketch.room:
        _recover(sketch, smallest, largest)
    sketch.finish_write()
    if sketch.weight > _WEIGHT_MAX:
        raise CorruptPayload("invalid t-digest: too many observations")
    return TDigest(sketch)


def _load_node(sketch: Sketch, mean: float, weight: float) -> None:
    if weight:  # RedisBloom 2.8 makes an empty node of the observation that it has lost.
        if not (isfinite(mean) and weight >= 1 and float(weight).is_integer()):
            raise CorruptPayload("invalid t-digest: invalid centroid")
        sketch.append(mean, weight)


def _recover(sketch: Sketch, smallest: float, largest: float) -> None:
    """RedisBloom 2.8 saves no node for a sole observation. It may still be the minimum or maximum."""
    if sketch.weight >= EXACT_WEIGHT:
        return
    if not sketch.count or smallest < sketch.extreme(is_largest=False):
        _load_node(sketch, smallest, 1)
    elif largest > sketch.extreme(is_largest=True):
        _load_node(sketch, largest, 1)


def _save(value: TDigest) -> Iterator[SavedField]:
    sketch = value.root
    nodes = memoryview(sketch.packed()).cast("d")
    ends = (nodes[0], nodes[-2]) if nodes else (float_info.max, -float_info.max)
    counts = (sketch.capacity(), sketch.count, 0, sketch.compressions)
    yield from (float(sketch.compression), *ends, *counts, sketch.weight, 0.0)
    yield from nodes[::2]
    yield from nodes[1::2]


def _digest(value: TDigest) -> bytes:
    sketch = value.root
    hashed = sha1(sketch.packed(), usedforsecurity=False)
    return b"%d %d %b" % (sketch.compression, sketch.compressions, hashed.digest())


def _allocations(value: TDigest, _samples: int) -> list[tuple[int, float]]:
    sizes = (getsizeof(value), getsizeof(value.root), _EMPTY_BYTES, getsizeof(value.root.data) - _EMPTY_BYTES)
    return [(size, 1) for size in sizes if size]


def _defragment(value: TDigest, mover: Mover, _position: list[int]) -> bool:
    mover.move_attribute(value.root, "data")
    return True


declare(
    TDigest,
    ValueType(
        name=b"TDIS-TYPE",
        rdb_version=0,
        readable_versions=(0,),
        load=_load,
        save=_save,
        copy=lambda value: TDigest(value.root.copy()),
        digest=_digest,
        matches=lambda value, other: _digest(value) == _digest(other),
        size=_allocations,
        free=lambda _value, _count: iter(()),
        defragment=_defragment,
    ),
)
