"""Reads from a Source that holds only a part of a large value.

These generators yield when they need more input. The caller may then drop the bytes before the source's
position, and must append others before it continues.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Final, TypeAlias, TypeVar

from starling.protocol.rdb import codes, versions
from starling.protocol.rdb.errors import UnexpectedEnd
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.streams import (
    read_consumer_header,
    read_group_header,
    read_pending,
    read_producers,
)

_T = TypeVar("_T")

Reading: TypeAlias = Generator[None, None, _T]


def arrived(source: Source, read: Callable[[Source], _T]) -> Reading[_T]:
    """Returns `read(source)`. It may be retried, so it must change nothing before its last read."""
    while True:
        start = source.position
        try:
            return read(source)
        except UnexpectedEnd:
            source.position = start
        yield


def repeated(source: Source, count: int, read: Callable[[Source], object]) -> Reading[None]:
    """Like arrived(), `count` times."""
    while count:
        start = source.position
        try:
            read(source)
            count -= 1
            continue
        except UnexpectedEnd:
            source.position = start
        yield


def counted(source: Source, read: Callable[[Source], object]) -> Reading[int]:
    """Reads a count and that many items. Returns the count."""
    count = yield from arrived(source, Source.length)
    yield from repeated(source, count, read)
    return count


def string_header(source: Source) -> tuple[int, int]:
    """Returns the size of a string in the file and, unless it is stored as an integer, in memory."""
    first = source.byte()
    if first == codes.ENCODED_LZF:
        return source.length(), source.length()
    if codes.ENCODED_INT8 <= first < codes.ENCODED_LZF:
        return 1 << first - codes.ENCODED_INT8, 0
    source.position -= 1
    size = source.length()
    return size, size


def can_be_large(kind: int, version: int) -> bool:
    """Whether this is a type in which Redis 4 and later, or Valkey, store values of any size."""
    # Redis and Valkey use the numbers from 22 on for different types.
    if kind >= codes.VALKEY_HASH_2 and (kind == codes.VALKEY_HASH_2) != (version >= versions.VALKEY_9):
        return False
    return kind == codes.STRING or kind in _ITEMS or kind in codes.STREAMS


def skip_large(source: Source, kind: int) -> Reading[None]:
    """Skips a value for which can_be_large() holds."""
    if kind == codes.STRING:
        left, _ = yield from arrived(source, string_header)
        while left > source.end - source.position:
            left, source.position = left - (source.end - source.position), source.end
            yield
        source.position += left
    elif kind in codes.STREAMS:
        yield from _skip_stream(source, kind)
    else:
        if kind == codes.HASH_METADATA:
            yield from arrived(source, Source.int64)
        yield from counted(source, _ITEMS[kind])


def _skip_stream(source: Source, kind: int) -> Reading[None]:
    yield from counted(source, _ITEMS[codes.HASH])
    yield from repeated(source, 3 if kind == codes.STREAM_LISTPACKS else 8, Source.length)
    for _ in range((yield from arrived(source, Source.length))):
        yield from arrived(source, lambda _: read_group_header(source, kind))
        yield from counted(source, read_pending)
        for _ in range((yield from arrived(source, Source.length))):
            yield from arrived(source, lambda _: read_consumer_header(source, kind))
            yield from counted(source, _RAW_ID)
        if kind == codes.STREAM_LISTPACKS_5:
            yield from counted(source, _RAW_ID)
    if kind >= codes.STREAM_LISTPACKS_4:
        yield from arrived(source, read_producers)


def _in_turn(*reads: Callable[[Source], object]) -> Callable[[Source], None]:
    def read_all(source: Source) -> None:
        for read in reads:
            read(source)

    return read_all


_RAW_ID: Final = _in_turn(Source.int64, Source.int64)
_ITEMS: Final[dict[int, Callable[[Source], None]]] = {
    codes.SET: Source.skip_string,
    codes.HASH: _in_turn(Source.skip_string, Source.skip_string),
    codes.HASH_METADATA: _in_turn(Source.length, Source.skip_string, Source.skip_string),
    codes.VALKEY_HASH_2: _in_turn(Source.skip_string, Source.skip_string, Source.int64),
    codes.ZSET_2: _in_turn(Source.skip_string, Source.int64),
    codes.LIST_QUICKLIST: Source.skip_string,
    codes.LIST_QUICKLIST_2: _in_turn(Source.length, Source.skip_string),
}
"""How to skip one item of each type of collection."""
