"""Declares count-min sketches as RedisBloom's value type, and converts them to and from its format."""

from __future__ import annotations

from hashlib import sha1

from starling.cluster.store.bloom.allocations import allocations
from starling.cluster.store.cms.counters import Counters
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import Field
from starling.protocol.value_types import DeclaredValue, Mover, ValueType, declare


class CountMinSketch(DeclaredValue):
    __slots__ = ()

    def __init__(self, counters: Counters) -> None:
        self.root: Counters = counters

    def exceeds(self, size: int) -> bool:
        return len(self.root.cells) > size


def _load(_version: int, fields: list[Field]) -> CountMinSketch:
    match fields:
        case int(width), int(depth), int(total), bytes(cells) if 0 < len(cells) == 4 * width * depth:
            return CountMinSketch(Counters(width, depth, total, bytearray(cells)))
    raise CorruptPayload("invalid count-min sketch")


def _numbers(sketch: CountMinSketch) -> tuple[int, int, int]:
    return sketch.root.width, sketch.root.depth, sketch.root.total


def _digest(sketch: CountMinSketch) -> bytes:
    return b"%d %d %d " % _numbers(sketch) + sha1(sketch.root.cells, usedforsecurity=False).digest()


def _defragment(sketch: CountMinSketch, mover: Mover, _position: list[int]) -> bool:
    mover.move_attribute(sketch.root, "cells")
    return True


declare(
    CountMinSketch,
    ValueType(
        name=b"CMSk-TYPE",
        rdb_version=0,
        readable_versions=(0,),
        load=_load,
        save=lambda sketch: (*_numbers(sketch), memoryview(sketch.root.cells)),
        copy=lambda sketch: CountMinSketch(Counters(*_numbers(sketch), sketch.root.cells.copy())),
        digest=_digest,
        matches=lambda sketch, other: _digest(sketch) == _digest(other),
        size=lambda sketch, _samples: allocations([sketch, sketch.root], [sketch.root.cells]),
        free=lambda _sketch, _count: iter(()),
        defragment=_defragment,
        checks_size=True,
    ),
)
