"""Reads and writes the elements of an array in Redis's RDB format.

A value has the number of elements, 0 or else 1 and the index before the cursor, and then an index, a tag and
a value for each element. Redis keeps a decimal as a double if it prints as the same text. Starling writes
it as a string, which Redis reads as well.
"""

from __future__ import annotations

from collections.abc import Iterator

from starling.cluster.store.arrays.elements import INDEX_MAX, Elements
from starling.cluster.store.arrays.slices import Walk
from starling.cluster.store.arrays.spans import integer_text
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.doubles import format_shortest
from starling.protocol.rdb.encode import CHUNK_BYTES
from starling.protocol.rdb.errors import CorruptPayload, UnexpectedEnd
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer

_STRING, _INTEGER, _DOUBLE, _SHORT_STRING = 0, 1, 2, 3
_SHORT_BYTES_MAX = 7
_PLAIN_MAX = float(1 << 62)
"""Redis prints a whole number up to this one with all its digits."""
_INDEX_MAX = INDEX_MAX


def read_header(source: Source, elements: Elements) -> int:
    """Sets the cursor, and returns the number of elements."""
    count, has_cursor = source.length(), source.length()
    if not count or has_cursor > 1:
        raise CorruptPayload("invalid array header")
    elements.cursor = _read_index(source) + 1 if has_cursor else 0
    return count


def read_elements(source: Source, elements: Elements, count: int) -> int:
    """Adds those of `count` elements that have arrived, and returns the number of the others."""
    start = source.position
    try:
        while count:
            index = _read_index(source)
            elements.put(index, _read_value(source))
            start, count = source.position, count - 1
            if count & 0xFFF == 0xFFF:
                handle_signals()
    except UnexpectedEnd:
        source.position = start
    return count


def _read_index(source: Source) -> int:
    index = source.length()
    if index > _INDEX_MAX:
        raise CorruptPayload("array index out of range")
    return index


def _read_value(source: Source) -> bytes:
    tag = source.length()
    if tag == _INTEGER:
        return integer_text(source.int64())
    if tag == _DOUBLE:
        return _double_text(source.double())
    if tag != _STRING and tag != _SHORT_STRING:
        raise CorruptPayload(f"array element of unknown kind {tag}")
    return source.string()


def _double_text(number: float) -> bytes:
    """Returns the text that Redis has stored as this double."""
    if -_PLAIN_MAX <= number <= _PLAIN_MAX and number == int(number):
        return b"%.1f" % number
    text = format_shortest(number)
    return text + b".0" if text.lstrip(b"-").isdigit() else text


def write_array(writer: Writer, elements: Elements) -> Iterator[None]:
    """Yields after each chunk of output."""
    writer.length(elements.count)
    writer.length(1 if elements.cursor else 0)
    if elements.cursor:
        writer.length(elements.cursor - 1)
    walk = elements.walk(0, _INDEX_MAX)
    while _write_some(writer, walk, len(writer.out) + CHUNK_BYTES):
        yield


def _write_some(writer: Writer, walk: Walk, full: int) -> bool:
    while walk.advance():
        writer.length(walk.index)
        if walk.is_integer:
            writer.length(_INTEGER)
            writer.int64(walk.number)
        else:
            writer.length(_STRING if walk.end - walk.start > _SHORT_BYTES_MAX else _SHORT_STRING)
            writer.string(walk.text())
        if len(writer.out) >= full:
            return True
    return False
