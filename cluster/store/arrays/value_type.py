"""Declares arrays as a value type."""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha1
from sys import getsizeof

from starling.cluster.store.arrays.elements import INDEX_MAX, Elements
from starling.cluster.store.arrays.rdb import read_elements, read_header, write_array
from starling.protocol.rdb.source import Source
from starling.protocol.value_types import DeclaredValue, Mover, OwnFormat, ValueType, declare

_ELEMENTS_PER_COMMAND = 500
_COMMAND_BYTES = 128 << 10
_EMPTY_BYTES = getsizeof(bytearray())
_BUFFER_HEADER_BYTES = getsizeof(b"")


class Array(DeclaredValue):
    """A sparse array. As with other collections, its key is deleted with its last element."""

    __slots__ = ()

    def __init__(self) -> None:
        self.root: Elements = Elements()

    def __len__(self) -> int:
        return 1 + 2 * len(self.root.slices)

    def encoding(self) -> str:
        return "sliced-array"

    def exceeds(self, size: int) -> bool:
        for part in self.root.slices:
            size -= len(part)
            if size < 0:
                return True
        return False


def _begin(source: Source) -> tuple[Array, int]:
    array = Array()
    return array, read_header(source, array.root)


def _copy(array: Array) -> Array:
    copy = Array()
    copy.root.slices = [*map(bytearray.copy, array.root.slices)]
    copy.root.count, copy.root.cursor = array.root.count, array.root.cursor
    return copy


def _first(array: Array) -> Array:
    piece = Array()
    piece.root.put(*next(array.root.items()))
    return piece


def _digest(array: Array) -> bytes:
    """The slices depend on the order of the writes, so this hashes the elements."""
    state = sha1(b"%d" % array.root.cursor, usedforsecurity=False)
    for index, text in array.root.items():
        state.update(b" %d %d %b" % (index, len(text), text))
    return state.digest()


def _batches(array: Array) -> Iterator[dict[bytes, bytes]]:
    """Yields the values by index, as many at a time as suit one request."""
    batch: dict[bytes, bytes] = {}
    size = 0
    for index, text in array.root.items():
        if batch and (len(batch) == _ELEMENTS_PER_COMMAND or size + len(text) > _COMMAND_BYTES):
            yield batch
            batch, size = {}, 0
        batch[b"%d" % index] = text
        size += len(text)
    yield batch


def _commands(array: Array, key: bytes) -> Iterator[list[bytes]]:
    for batch in _batches(array):
        yield [b"ARMSET", key, *(arg for pair in batch.items() for arg in pair)]
    if array.root.cursor:
        yield [b"ARSEEK", key, b"%d" % array.root.cursor]


def _lookups(array: Array, key: bytes) -> Iterator[tuple[list[bytes], object]]:
    for batch in _batches(array):
        yield [b"ARMGET", key, *batch], [*batch.values()]
    cursor = array.root.cursor  # In RESP2, an index beyond the signed integers is a string.
    yield [b"ARNEXT", key], cursor if cursor < 1 << 63 else b"%d" % cursor if cursor <= INDEX_MAX else None


def _allocations(array: Array, samples: int) -> Iterator[tuple[int, float]]:
    slices = array.root.slices
    yield from ((getsizeof(each), 1) for each in (array, array.root, slices))
    yield _EMPTY_BYTES, len(slices)
    sampled = slices[:: len(slices) // samples + 1] if samples else slices
    for part in sampled:
        yield getsizeof(part) - _EMPTY_BYTES + _BUFFER_HEADER_BYTES, len(slices) / len(sampled)


def _free(array: Array, count: int) -> Iterator[bool]:
    while array.root.slices:
        del array.root.slices[-count:]
        yield True


def _defragment(array: Array, mover: Mover, position: list[int]) -> bool:
    if not position:
        mover.move_attribute(array.root, "slices")
        position.append(0)
    while position[0] < len(array.root.slices):
        mover.move_item(array.root.slices, position[0])
        position[0] += 1
        if mover.is_spent():
            break
    return position[0] >= len(array.root.slices)


declare(
    Array,
    ValueType(
        name=b"array",
        copy=_copy,
        digest=_digest,
        matches=lambda array, other: _digest(array) == _digest(other),
        size=_allocations,
        free=_free,
        defragment=_defragment,
        commands=_commands,
        own_format=OwnFormat(
            begin=_begin,
            add=lambda array, source, count: read_elements(source, array.root, count),
            write=lambda array, writer: write_array(writer, array.root),
            count=lambda array: array.root.count,
            first=_first,
            strings=lambda array: (text for _, text in array.root.items()),
            lookups=_lookups,
            count_command="ARCOUNT",
            piece_commands="ARMSET ARSEEK ARMGET ARNEXT",
        ),
    ),
)
