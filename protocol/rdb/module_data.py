"""Reads and writes the data of Redis modules: a type id, and then fields that describe their own layout."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from functools import cache, lru_cache, partial
from string import ascii_lowercase, ascii_uppercase, digits
from struct import unpack
from typing import Final, TypeAlias, TypeVar, cast

from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.large_strings import BLOCK_BYTES, read_string, write_string
from starling.protocol.rdb.partial_reads import Reading, arrived, string_header
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer

Field: TypeAlias = bytes | int
"""A string, or the bits of a number."""
SavedField: TypeAlias = bytes | memoryview | int | float
"""A string, an unsigned integer or a double."""
_T = TypeVar("_T")
Loading: TypeAlias = Generator[int, list[Field], _T]
"""Builds a value in steps. It yields the number of fields that it needs next, and is sent those."""

_NAME_CHARACTERS: Final = ascii_uppercase + ascii_lowercase + digits + "-_"
_WRONG_LENGTH: Final = "module data has too many or too few fields"
_VERSIONS: Final = 1 << 10
_END, _SIGNED, _UNSIGNED, _FLOAT, _DOUBLE, _STRING = range(6)


@cache
def module_id(name: bytes, version: int) -> int:
    """Returns the id for a type's name and encoding version."""
    bits = 0
    for character in name.decode():
        bits = bits << 6 | _NAME_CHARACTERS.index(character)
    return bits * _VERSIONS + version


def read_id(source: Source) -> tuple[str, int]:
    """Returns a type's name and encoding version."""
    bits, version = divmod(source.length(), _VERSIONS)
    return unpack_name(bits, 9), version


@lru_cache(maxsize=64)
def unpack_name(bits: int, characters: int) -> str:
    return "".join(_NAME_CHARACTERS[bits >> 6 * shift & 63] for shift in reversed(range(characters)))


def read_fields(source: Source) -> Iterator[Field]:
    while (opcode := source.length()) != _END:
        yield source.string() if opcode == _STRING else _number(source, opcode)


def read_large_fields(source: Source) -> Reading[list[Field]]:
    """Like read_fields(), while the data arrives."""
    fields: list[Field] = []
    while (opcode := (yield from arrived(source, Source.length))) != _END:
        fields.append((yield from _large_field(source, opcode)))
    return fields


def _large_field(source: Source, opcode: int) -> Reading[Field]:
    return read_string(source) if opcode == _STRING else arrived(source, partial(_number, opcode=opcode))


def load_fields(loading: Loading[_T], fields: list[Field]) -> _T:
    """Runs a loader on all fields of a value. Raises CorruptPayload unless it needs exactly those."""
    start, end = 0, next(loading)
    try:
        while end <= len(fields):
            start, end = end, end + loading.send(fields[start:end])
    except StopIteration as stop:
        if end == len(fields):
            return cast("_T", stop.value)
    raise CorruptPayload(_WRONG_LENGTH)


def load_large_fields(loading: Loading[_T], source: Source) -> Reading[_T]:
    """Like load_fields(), while the data arrives."""
    count = next(loading)
    while True:
        fields: list[Field] = []
        while len(fields) < count and (opcode := (yield from arrived(source, Source.length))) != _END:
            fields.append((yield from _large_field(source, opcode)))
        if len(fields) < count:
            raise CorruptPayload(_WRONG_LENGTH)
        try:
            count = loading.send(fields)
        except StopIteration as stop:
            if (yield from arrived(source, Source.length)) != _END:
                raise CorruptPayload(_WRONG_LENGTH) from None
            return cast("_T", stop.value)


def string_bytes(source: Source) -> int:
    """Skips the fields, and returns the size of their strings without decompressing any."""
    size = 0
    while (opcode := source.length()) != _END:
        if opcode == _STRING:
            start = source.position
            size += string_header(source)[1]
            source.position = start
            source.skip_string()
        else:
            _number(source, opcode)
    return size


def _number(source: Source, opcode: int) -> int:
    if opcode in (_SIGNED, _UNSIGNED):
        return source.length()
    if opcode in (_FLOAT, _DOUBLE):
        return int.from_bytes(source.take(4 if opcode == _FLOAT else 8), "little")
    raise CorruptPayload(f"unknown opcode {opcode} in module data")


def skip_fields(source: Source) -> None:
    for _ in read_fields(source):
        pass


def as_double(bits: int) -> float:
    """Returns the double in a field."""
    value: float = unpack("<d", bits.to_bytes(8, "little"))[0]
    return value


def write_fields(writer: Writer, fields: Iterable[SavedField]) -> Iterator[None]:
    """Writes all fields of a value, and yields after each block of output."""
    for field in fields:
        if isinstance(field, int):
            writer.length(_UNSIGNED)
            writer.length(field)
        elif isinstance(field, float):
            writer.length(_DOUBLE)
            writer.double(field)
        else:
            writer.length(_STRING)
            if len(field) > BLOCK_BYTES:
                yield from write_string(writer, field)
            else:
                writer.string(bytes(field))
        if len(writer.out) > BLOCK_BYTES:
            yield
    writer.length(_END)
