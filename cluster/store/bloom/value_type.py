"""Declares Bloom filters as RedisBloom's value type, and converts them to and from its formats."""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha1

from starling.cluster.store.bloom.allocations import allocations
from starling.cluster.store.bloom.layout import (
    HEADER,
    LAYER,
    LAYERS_MAX,
    Blueprint,
    Header,
    Layer,
    allocate,
    blueprint,
    header_of,
    is_valid,
    layers_of,
)
from starling.cluster.store.bloom.membership import locate
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import Field, SavedField, as_double
from starling.protocol.value_types import DeclaredValue, ValueType, declare

_PIECE_BYTES = 128 << 10


class BloomFilter(DeclaredValue):
    """A scalable Bloom filter. layout.py describes its `root`."""

    __slots__ = ()

    def __init__(self, data: bytearray) -> None:
        self.root: bytearray = data

    def exceeds(self, size: int) -> bool:
        return len(self.root) > size

    def grow(self, layer: Layer) -> None:
        """Appends an empty layer. After a MemoryError, nothing has changed."""
        header, end = header_of(self.root), len(self.root)
        zeros = bytes(LAYER.size + layer.size)
        try:
            self.root += zeros
        except BufferError:  # The traceback of a failed save may still hold a view.
            self.root = self.root + zeros
        LAYER.pack_into(self.root, end, *layer)
        HEADER.pack_into(self.root, 0, *header._replace(layers=header.layers + 1))

    def headers(self) -> bytes:
        """Returns the first chunk of BF.SCANDUMP."""
        layers = [self.root[start - LAYER.size : start] for _, start in layers_of(self.root)]
        return b"".join((self.root[: HEADER.size], *layers))

    def chunk(self, offset: int, size_max: int) -> bytes:
        """Returns bits of one layer, or nothing beyond the end."""
        start, end = locate(self.root, offset)
        end = min(end, start + size_max)
        # A view saves a copy, but takes longer to make than a short one.
        return bytes(memoryview(self.root)[start:end] if end - start > 4096 else self.root[start:end])


def parse_headers(chunk: bytes) -> Blueprint | None:
    """Reads the first chunk of BF.SCANDUMP. Returns None if it is invalid."""
    if len(chunk) < HEADER.size:
        return None
    header = header_of(chunk)
    if header.layers > LAYERS_MAX or len(chunk) != HEADER.size + header.layers * LAYER.size:
        return None
    layers = [*map(Layer._make, LAYER.iter_unpack(chunk[HEADER.size :]))]
    return blueprint(header, layers) if is_valid(header, layers) else None


def _load(version: int, fields: list[Field]) -> BloomFilter:
    """Version 1 added the sizes in bits, 2 the flags, and 4 the expansion."""
    at, step = (2, 2, 3, 3, 4)[version], 8 if version else 6
    numbers = [each for each in fields[:at] if isinstance(each, int)]
    if len(numbers) == at:
        header = Header(*numbers, *(0, 2)[at - 2 :])
        found = [_load_layer(version, fields[start : start + step]) for start in range(at, len(fields), step)]
        layers = [layer for layer, _ in found]
        if is_valid(header, layers):
            data = allocate(blueprint(header, layers))
            for (_, start), (_, bits) in zip(layers_of(data), found, strict=True):
                memoryview(data)[start : start + len(bits)] = bits
            return BloomFilter(data)
    raise CorruptPayload("invalid Bloom filter")


def _load_layer(version: int, fields: list[Field]) -> tuple[Layer, bytes]:
    match fields if version else [*fields[:4], 0, 0, *fields[4:]]:
        case int(capacity), int(rate), int(hashes), int(width), int(bits), int(power), bytes(data), int(
            items
        ):
            item_bits = as_double(width)
            if not version and 0 < capacity * item_bits < 1 << 63:
                bits = int(capacity * item_bits)
            return Layer(len(data), bits, items, as_double(rate), item_bits, hashes, capacity, power), data
    raise CorruptPayload("invalid Bloom filter: unexpected module data")


def _save(bloom: BloomFilter) -> Iterator[SavedField]:
    yield from header_of(bloom.root)
    for each, start in layers_of(bloom.root):
        yield from (each.capacity, each.error_rate, each.hashes, each.item_bits, each.bits, each.exponent)
        yield from (memoryview(bloom.root)[start : start + each.size], each.items)


def _commands(bloom: BloomFilter, key: bytes) -> Iterator[list[bytes]]:
    """A new filter has no bit set, so chunks of zeros are left out."""
    yield [b"BF.LOADCHUNK", key, b"1", bloom.headers()]
    offset = 0
    while chunk := bloom.chunk(offset, _PIECE_BYTES):
        offset += len(chunk)
        if chunk != bytes(len(chunk)):
            yield [b"BF.LOADCHUNK", key, b"%d" % (offset + 1), chunk]


declare(
    BloomFilter,
    ValueType(
        name=b"MBbloom--",
        rdb_version=4,
        readable_versions=(0, 1, 2, 3, 4),
        load=_load,
        save=_save,
        copy=lambda bloom: BloomFilter(bloom.root.copy()),
        digest=lambda bloom: sha1(bloom.root, usedforsecurity=False).digest(),
        matches=lambda bloom, other: bloom.root == other.root,
        size=lambda bloom, _samples: allocations([bloom], [bloom.root]),
        # The root is one allocation, which the store frees and moves by itself.
        free=lambda _bloom, _count: iter(()),
        defragment=lambda _bloom, _mover, _position: True,
        commands=_commands,
        checks_size=True,
    ),
)
