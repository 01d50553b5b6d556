"""Reads and writes the data of Redis modules: a type id, and then fields that describe their own layout."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, lru_cache
from string import ascii_lowercase, ascii_uppercase, digits
from typing import Final, TypeAlias

from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.large_strings import BLOCK_BYTES, write_string
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer

Field: TypeAlias = bytes | int
"""A string, or the bits of a number."""

_NAME_CHARACTERS: Final = ascii_uppercase + ascii_lowercase + digits + "-_"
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
        if opcode == _STRING:
            yield source.string()
        elif opcode in (_SIGNED, _UNSIGNED):
            yield source.length()
        elif opcode in (_FLOAT, _DOUBLE):
            yield int.from_bytes(source.take(4 if opcode == _FLOAT else 8), "little")
        else:
            raise CorruptPayload(f"unknown opcode {opcode} in module data")


def skip_fields(source: Source) -> None:
    for _ in read_fields(source):
        pass


def write_fields(writer: Writer, string: bytes) -> Iterator[None]:
    """Writes a string as the only field, and yields after each block of a large one."""
    writer.length(_STRING)
    if len(string) > BLOCK_BYTES:
        yield from write_string(writer, string)
    else:
        writer.string(string)
    writer.length(_END)
