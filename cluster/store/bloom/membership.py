"""Finds, tests and sets the bits of a Bloom filter, which must be valid. layout.py describes its bytes."""

from __future__ import annotations

from struct import unpack_from

from starling.cluster.store.bloom.layout import HASH_64, HEADER, LAYER, Layer, header_of, layers_of
from starling.cluster.store.bloom.murmur import early_hashes
from starling.cluster.store.values.hyperloglog import murmur64a

_SEED = 0xC6A4A7935BD1E995
_MASK = (1 << 64) - 1


def contains(data: bytearray, item: bytes) -> bool:
    first, step = _hashes(data, item)
    return any(_has(data, layer, start, first, step) for layer, start in layers_of(data))


def add(data: bytearray, item: bytes) -> int:
    """Returns 1 for a new item, 0 if it seems present, and -1 if it is new but the last layer is full."""
    first, step = _hashes(data, item)
    for layer, start in layers_of(data):
        if _has(data, layer, start, first, step):
            return 0
    if layer.items >= layer.capacity:
        return -1
    modulus = layer.modulus()
    for number in range(layer.hashes):
        bit = (first + number * step & _MASK) % modulus
        data[start + (bit >> 3)] |= 1 << (bit & 7)
    LAYER.pack_into(data, start - LAYER.size, *layer[:2], layer.items + 1, *layer[3:])
    items, *rest = HEADER.unpack_from(data)
    HEADER.pack_into(data, 0, items + 1 & _MASK, *rest)
    return 1


def item_count(data: bytearray) -> int:
    count: int = unpack_from("<q", data)[0]
    return count


def totals(data: bytearray) -> tuple[int, int]:
    """Returns the capacity of all layers, modulo 2 ** 63, and the bytes of their bits."""
    layers = [layer for layer, _ in layers_of(data)]
    return sum(each.capacity for each in layers) & _MASK >> 1, sum(each.size for each in layers)


def locate(data: bytearray, offset: int) -> tuple[int, int]:
    """Returns the position in `data` of a byte of the bits, and the end of its layer, or two zeros."""
    for layer, start in layers_of(data):
        if 0 <= offset < layer.size:
            return start + offset, start + layer.size
        offset -= layer.size
    return 0, 0


def _hashes(data: bytearray, item: bytes) -> tuple[int, int]:
    if not header_of(data).flags & HASH_64:
        return early_hashes(item)
    first = murmur64a(item, _SEED)
    return first, murmur64a(item, first)


def _has(data: bytearray, layer: Layer, start: int, first: int, step: int) -> bool:
    modulus = layer.modulus()
    for number in range(layer.hashes):
        bit = (first + number * step & _MASK) % modulus
        if not data[start + (bit >> 3)] >> (bit & 7) & 1:
            return False
    return True
