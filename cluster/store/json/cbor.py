"""Converts the CBOR in which Redis 8.8 saves a document to JSON text.

It accepts only what JSON can express. A general decoder would also follow tags such as shared references,
with which a short payload can stand for a huge document.

Sources: RFC 8949, and RFC 8746 for typed arrays.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator

from starling.cluster.store.json.scalars import quoted
from starling.protocol.rdb.errors import CorruptPayload, UnexpectedEnd
from starling.protocol.rdb.source import Source

_UNSIGNED, _NEGATIVE, _BYTES, _TEXT, _ARRAY, _MAP, _TAG, _SIMPLE = range(8)
_INDEFINITE, _BREAK = 31, 0xFF
_WORDS = {0xF4: b"false", 0xF5: b"true", 0xF6: b"null"}
_FLOATS = {0xF9: ">e", 0xFA: ">f", 0xFB: ">d"}
_BFLOAT16 = 65536
_TYPED_ARRAYS = dict(
    zip((64, 69, 70, 71, 72, 77, 78, 79, 84, 85, 86, _BFLOAT16), "BHIQbhiqefdf", strict=True)
)
"""The struct format for the elements of each little-endian array."""


def cbor_to_json(data: bytes, depth_max: int) -> bytes:
    """Raises CorruptPayload. The result must still be parsed, which refuses NaN and invalid UTF-8."""
    source, out = Source(data, 0, len(data)), bytearray()
    try:
        _write_value(out, source, depth_max)
    except (UnexpectedEnd, ValueError, struct.error) as error:
        # To the reader of a file, UnexpectedEnd would mean that more input will help.
        raise CorruptPayload(f"invalid CBOR in a JSON document: {error}") from None
    if source.position < len(data):
        raise CorruptPayload("invalid CBOR in a JSON document: bytes left over")
    return bytes(out)


def _write_value(out: bytearray, source: Source, levels: int) -> None:
    head = source.byte()
    major = head >> 5
    if major <= _NEGATIVE:
        number = _argument(source, head)
        out += b"%d" % (number if major == _UNSIGNED else -1 - number)
    elif major in (_ARRAY, _MAP):
        if not levels:
            raise ValueError("nested too deeply")
        out += b"[" if major == _ARRAY else b"{"
        for index, _ in enumerate(_items(source, head)):
            out += b"," if index else b""
            if major == _MAP:
                out += quoted(_string(source, source.byte(), _TEXT)) + b":"
            _write_value(out, source, levels - 1)
        out += b"]" if major == _ARRAY else b"}"
    elif major == _TAG:
        _write_typed_array(out, _argument(source, head), _string(source, source.byte(), _BYTES))
    elif head in _FLOATS:
        out += b"%a" % struct.unpack(_FLOATS[head], source.take(struct.calcsize(_FLOATS[head])))
    else:
        out += _WORDS.get(head) or quoted(_string(source, head, _TEXT))


def _argument(source: Source, head: int) -> int:
    short = head & 31
    if short > 27:
        raise ValueError(f"unexpected byte {head:#x}")
    return short if short < 24 else int.from_bytes(source.take(1 << short - 24))


def _items(source: Source, head: int) -> Iterator[object]:
    """Yields before each item of a container."""
    if head & 31 != _INDEFINITE:
        yield from range(_argument(source, head))
        return
    while source.byte() != _BREAK:
        source.position -= 1
        yield None


def _string(source: Source, head: int, major: int) -> bytes:
    if head >> 5 != major:
        raise ValueError(f"unexpected byte {head:#x}")
    return source.take(_argument(source, head))


def _write_typed_array(out: bytearray, tag: int, data: bytes) -> None:
    if tag not in _TYPED_ARRAYS:
        raise ValueError(f"unknown tag {tag}")
    if tag == _BFLOAT16:  # the upper half of a 32-bit float
        data = b"".join(b"\0\0" + data[at : at + 2] for at in range(0, len(data), 2))
    out += b"[%b]" % b",".join(b"%a" % each for each in struct.iter_unpack("<" + _TYPED_ARRAYS[tag], data))
