"""The encoding of the values that a shard sends. Unlike a reply, it keeps their types and all digits.

Each value begins with a byte for its type. Lengths have 4 bytes and numbers 8, both little-endian.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from typing import Any

from starling.cluster.search.aggregation.values import ShownNumber, ShownString, items_of, shown_as

_NULL, _NUMBER, _STRING, _LIST, _SHOWN = b"_,$*="
_WITH_LENGTH, _WITH_NUMBER = struct.Struct("<BI"), struct.Struct("<Bd")
_MAX_DEPTH = 8


def write(value: Any, out: bytearray) -> None:
    """Takes a Value, in which an integer can stand for a number, and any collection for a list."""
    if isinstance(value, (ShownNumber, ShownString)):
        out.append(_SHOWN)
        write(value.shown, out)
    if isinstance(value, bytes):
        out += _WITH_LENGTH.pack(_STRING, len(value))
        out += value
    elif isinstance(value, (float, int)):
        out += _WITH_NUMBER.pack(_NUMBER, value)
    elif value is None:
        out.append(_NULL)
    else:
        out += _WITH_LENGTH.pack(_LIST, len(value))
        for each in value:
            write(each, out)


def read(chunks: Iterable[bytes]) -> Iterator[Any]:
    """Each chunk has whole values. Raises ValueError if one is damaged."""
    for chunk in chunks:
        at = 0
        while at < len(chunk):
            values: list[Any] = []
            try:
                at = _read(chunk, at, values, _MAX_DEPTH)
            except struct.error:
                raise ValueError("a value is cut off") from None
            yield values[0]


def _read(data: bytes, at: int, values: list[Any], depth: int) -> int:
    """Appends one value with at most `depth` levels, and returns where it ends."""
    if at >= len(data) or not depth:
        raise ValueError("a value is missing or nested too deeply")
    kind = data[at]
    if kind == _NULL:
        values.append(None)
        return at + 1
    if kind == _NUMBER:
        values.append(_WITH_NUMBER.unpack_from(data, at)[1])
        return at + 9
    if kind == _SHOWN:
        at = _read(data, _read(data, at + 1, values, 1), values, 1)
        values[-2:] = [shown_as(values[-1], values[-2])]
        return at
    length: int = _WITH_LENGTH.unpack_from(data, at)[1]
    at += 5
    if kind not in (_STRING, _LIST) or at + length > len(data):
        raise ValueError("a value has an unknown type or is cut off")
    if kind == _STRING:
        values.append(data[at : at + length])
        return at + length
    items: list[Any] = []
    for _ in range(length):
        at = _read(data, at, items, depth - 1)
    values.append(items_of(items))
    return at
