"""Declares cuckoo filters as RedisBloom's value type, and converts them to and from its formats."""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha1
from struct import Struct
from typing import Final, NamedTuple

from starling.cluster.store.bloom.allocations import allocations
from starling.cluster.store.cuckoo.table import Table
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import Field, SavedField
from starling.protocol.value_types import DeclaredValue, Mover, ValueType, declare

HEADER: Final = Struct("<QQQQHHH")
BUCKET_SIZE, ITERATIONS, EXPANSION = 2, 20, 1
"""The defaults, which the filters before encoding version 4 could not change."""
BUCKET_SIZE_MAX, ITERATIONS_MAX, EXPANSION_MAX, LAYERS_MAX = 255, 65535, 32768, 65535
_PIECE_BYTES = 128 << 10


class Header(NamedTuple):
    """The first chunk of CF.SCANDUMP."""

    items: int
    buckets: int
    """Those of the first layer."""
    deletions: int
    layers: int
    bucket_size: int
    iterations: int
    expansion: int

    def is_valid(self) -> bool:
        """Whether an untrusted header is safe to use. No command may make a valid filter invalid."""
        return (
            max(self.items, self.deletions) < 1 << 63
            and self.buckets.bit_count() == 1
            and 0 < self.layers <= (LAYERS_MAX if self.expansion == 1 else 64 if self.expansion else 1)
            and 0 < self.bucket_size <= BUCKET_SIZE_MAX
            and 0 < self.iterations <= ITERATIONS_MAX
            and self.expansion <= EXPANSION_MAX
            and self.expansion.bit_count() <= 1
        )

    def layer_sizes(self) -> list[int]:
        return [self.buckets * self.bucket_size * self.expansion**number for number in range(self.layers)]

    def filter_with(self, layers: list[bytearray]) -> CuckooFilter:
        return CuckooFilter(
            Table(layers, self.items, self.deletions, self.bucket_size, self.iterations, self.expansion)
        )


class CuckooFilter(DeclaredValue):
    __slots__ = ()

    def __init__(self, table: Table) -> None:
        self.root: Table = table

    def __len__(self) -> int:
        return len(self.root.layers) or 1

    def exceeds(self, size: int) -> bool:
        return self.root.size() > size


def header_of(table: Table) -> tuple[int, int, int, int, int, int, int]:
    """Returns the fields of a Header."""
    size, layers = table.bucket_size, table.layers
    buckets = len(layers[0]) // size
    return table.items, buckets, table.deletions, len(layers), size, table.iterations, table.expansion


def _load(version: int, fields: list[Field]) -> CuckooFilter:
    if version < 4:
        sized = [each for data in fields[3:] for each in (fields[1], data)]
        fields = [*fields[:3], 0, BUCKET_SIZE, ITERATIONS, EXPANSION, *sized]
    numbers = [each for each in fields[:7] if isinstance(each, int)]
    if len(numbers) == 7:
        layers, buckets, items, deletions, *options = numbers
        header = Header(items, buckets, deletions, layers, *options)
        found = [each for each in fields[8::2] if isinstance(each, bytes)]
        if (
            header.is_valid()
            and len(fields) == 7 + 2 * layers
            and [*map(len, found)] == header.layer_sizes()
            and fields[7::2] == [len(each) // header.bucket_size for each in found]
        ):
            return header.filter_with([*map(bytearray, found)])
    raise CorruptPayload("invalid cuckoo filter")


def _save(cuckoo: CuckooFilter) -> Iterator[SavedField]:
    items, buckets, deletions, layers, *options = header_of(cuckoo.root)
    yield from (layers, buckets, items, deletions, *options)
    for layer in cuckoo.root.layers:
        yield from (len(layer) // cuckoo.root.bucket_size, memoryview(layer))


def _commands(cuckoo: CuckooFilter, key: bytes) -> Iterator[list[bytes]]:
    """A new filter is empty, so chunks of zeros are left out."""
    yield [b"CF.LOADCHUNK", key, b"1", HEADER.pack(*header_of(cuckoo.root))]
    iterator = 1
    for layer in cuckoo.root.layers:
        for start in range(0, len(layer), _PIECE_BYTES):
            chunk = bytes(layer[start : start + _PIECE_BYTES])
            iterator += len(chunk)
            if chunk != bytes(len(chunk)):
                yield [b"CF.LOADCHUNK", key, b"%d" % iterator, chunk]


def _copy(cuckoo: CuckooFilter) -> CuckooFilter:
    return Header(*header_of(cuckoo.root)).filter_with([*map(bytearray, cuckoo.root.layers)])


def _digest(cuckoo: CuckooFilter) -> bytes:
    hashed = sha1(HEADER.pack(*header_of(cuckoo.root)), usedforsecurity=False)
    for layer in cuckoo.root.layers:
        hashed.update(layer)
    return hashed.digest()


def _free(cuckoo: CuckooFilter, count: int) -> Iterator[bool]:
    while cuckoo.root.layers:
        del cuckoo.root.layers[-count:]
        yield True


def _defragment(cuckoo: CuckooFilter, mover: Mover, _position: list[int]) -> bool:
    mover.move_attribute(cuckoo.root, "layers")
    for number in range(len(cuckoo.root.layers)):
        mover.move_item(cuckoo.root.layers, number)
    return True


declare(
    CuckooFilter,
    ValueType(
        name=b"MBbloomCF",
        rdb_version=4,
        readable_versions=(0, 1, 2, 3, 4),
        load=_load,
        save=_save,
        copy=_copy,
        digest=_digest,
        matches=lambda cuckoo, other: _digest(cuckoo) == _digest(other),
        size=lambda each, _samples: allocations([each, each.root, each.root.layers], each.root.layers),
        free=_free,
        defragment=_defragment,
        commands=_commands,
        checks_size=True,
    ),
)
