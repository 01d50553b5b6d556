"""The layout of a Bloom filter in memory, and the sizes of its layers.

A filter is one bytearray: a header, and then each layer's header and bits. RedisBloom calls a layer a
sub-filter. The headers are those of BF.SCANDUMP. membership.pyx repeats their offsets.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil, frexp, log
from struct import Struct
from typing import Final, NamedTuple, TypeAlias

EXACT_SIZE, HASH_64, NONSCALING = 1, 4, 8
"""The flags. Early filters lack the first two: their sizes are powers of two, and their hashes 32 bits."""

HEADER: Final = Struct("<QIII")
LAYER: Final = Struct("<QQQddIQB")

Blueprint: TypeAlias = tuple[int, list[tuple[int, bytes]]]
"""The size of a filter in bytes, and its headers with their positions."""

_unpack_header = HEADER.unpack_from
_new = tuple.__new__
"""Builds a named tuple without calling interpreted code."""

# The sizes of a layer depend on these exact digits.
_LN2, _LN2_SQUARED = 0.693147180559945, 0.480453013918201
_ITEM_BITS_MAX = 1600
"""The smallest error rate, 5e-324, needs 1,550."""
LAYERS_MAX: Final = 1100
"""Each layer halves the error rate, which is 0 before this many."""


class Header(NamedTuple):
    items: int
    layers: int
    flags: int
    expansion: int


class Layer(NamedTuple):
    size: int
    """In bytes."""
    bits: int
    items: int
    error_rate: float
    item_bits: float
    hashes: int
    capacity: int
    exponent: int
    """Unless it is 0, the layer has 2 ** exponent bits, whatever `bits` says."""

    def modulus(self) -> int:
        return 1 << self.exponent if self.exponent else self.bits


def header_of(data: bytes | bytearray) -> Header:
    return _new(Header, _unpack_header(data))


def layers_of(data: bytearray) -> list[tuple[Layer, int]]:
    """Returns each layer with the position of its bits, oldest first."""
    found, at = [], HEADER.size
    while at < len(data):
        layer = _new(Layer, LAYER.unpack_from(data, at))
        found.append((layer, at + LAYER.size))
        at += LAYER.size + layer.size
    return found


def new_layer(capacity: int, error_rate: float, flags: int) -> Layer:
    """Returns the header of an empty layer. The error rate must be between 0 and 1."""
    item_bits = -log(error_rate) / _LN2_SQUARED
    wanted, exponent = capacity * item_bits, 0
    if not flags & EXACT_SIZE:
        exponent = max(frexp(wanted)[1], 0)
        capacity += int(int(max((1 << exponent) - wanted, 0)) / item_bits)
        wanted = 1 << exponent
    size = (max(int(wanted), 1) + 63) // 64 * 8
    return Layer(size, size * 8, 0, error_rate, item_bits, ceil(_LN2 * item_bits), capacity, exponent)


def next_layer(data: bytearray) -> Layer | None:
    """Returns the layer that a full filter would add, or None if it cannot have another."""
    header, last = header_of(data), layers_of(data)[-1][0]
    capacity, error_rate = last.capacity * header.expansion, last.error_rate / 2
    if not capacity or not error_rate or header.layers == LAYERS_MAX:
        return None
    return new_layer(capacity, error_rate, header.flags)


def blueprint(header: Header, layers: Sequence[Layer]) -> Blueprint:
    size, headers = HEADER.size, [(0, HEADER.pack(*header))]
    for layer in layers:
        headers.append((size, LAYER.pack(*layer)))
        size += LAYER.size + layer.size
    return size, headers


def allocate(plan: Blueprint) -> bytearray:
    """Returns a filter in which no bit is set."""
    data = bytearray(plan[0])
    for start, header in plan[1]:
        data[start : start + len(header)] = header
    return data


def is_valid(header: Header, layers: Sequence[Layer]) -> bool:
    """Whether untrusted headers are safe to use: no bit is out of bounds, and an item takes bounded time.

    No command may make a valid filter invalid, or its RDB file could not be loaded.
    """
    return (
        0 < header.layers == len(layers) <= LAYERS_MAX
        and not header.flags & ~(EXACT_SIZE | HASH_64 | NONSCALING)
        and header.items == sum(layer.items for layer in layers) % (1 << 64)
        and header.expansion < 1 << 32
        and all(map(_is_valid_layer, layers))
    )


def _is_valid_layer(layer: Layer) -> bool:
    return (
        0 < layer.error_rate < 1
        and 0 < layer.item_bits < _ITEM_BITS_MAX
        and layer.hashes == ceil(_LN2 * layer.item_bits)
        and 0 < layer.capacity < 1 << 63
        and layer.exponent < 64
        and layer.bits <= layer.size * 8
        and 0 < layer.modulus() <= layer.size * 8 < layer.modulus() + 64
    )
