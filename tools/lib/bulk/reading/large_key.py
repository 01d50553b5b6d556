"""Reads a large value of an RDB file in pieces, so that it never has to fit in memory.

A collection is stored as a count followed by that many elements. A piece is decoded by presenting the next
few elements to the ordinary decoder with a smaller count, so this module need not know their encodings.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from functools import partial

from starling.protocol.rdb import codes, versions
from starling.protocol.rdb.decode import read_record
from starling.protocol.rdb.errors import CorruptPayload, UnexpectedEnd
from starling.protocol.rdb.large_strings import Decompressor
from starling.protocol.rdb.records import Record, StreamRecord
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.rdb.stream_order import last_ordered_id
from starling.protocol.rdb.streams import attach_producers, unpack_node
from starling.protocol.value_types import OwnFormat, own_format

_WINDOW_BYTES = 64 << 10
_PIECE_BYTES = 16 << 10
_STRING_PIECE_BYTES = 256 << 10

_COLLECTIONS = {
    *(codes.LIST, codes.SET, codes.ZSET, codes.ZSET_2, codes.HASH, codes.LIST_QUICKLIST),
    *(codes.LIST_QUICKLIST_2, codes.HASH_METADATA, codes.HASH_METADATA_PRE_GA, codes.VALKEY_HASH_2),
}
_STREAMS = {
    *(codes.STREAM_LISTPACKS, codes.STREAM_LISTPACKS_2, codes.STREAM_LISTPACKS_3),
    *(codes.STREAM_LISTPACKS_4, codes.STREAM_LISTPACKS_5),
}


def encode_length(size: int) -> bytes:
    """Encodes a length in RDB's 64-bit form."""
    return b"\x81" + size.to_bytes(8, "big")


class _Cursor:
    """A position in an open RDB file."""

    def __init__(self, descriptor: int, version: int, offset: int) -> None:
        self._descriptor = descriptor
        self.version = version
        self.offset = offset

    def at(self, offset: int) -> _Cursor:
        return _Cursor(self._descriptor, self.version, offset)

    def peek(self, size: int) -> bytes:
        return os.pread(self._descriptor, size, self.offset)

    def parse[T](self, read: Callable[[Source], T], prefix: bytes = b"") -> T:
        """Applies `read` to `prefix` and the bytes at the cursor, and advances past those that it took."""
        size = _WINDOW_BYTES
        while True:
            data = prefix + self.peek(size)
            source = Source(data, 0, len(data), self.version)
            try:
                result = read(source)
            except UnexpectedEnd:
                if len(data) - len(prefix) < size:
                    raise
                size *= 2
            else:
                self.offset += source.position - len(prefix)
                return result

    def length(self) -> int:
        return self.parse(lambda source: source.length())


class LargeKey:
    """A key whose value stays in the file. `expire_ms` is in unix milliseconds, or 0 for no TTL.

    `producers` is a stream's idempotency state, if the file has it in an auxiliary field. `on_read` receives
    the file offset after each piece, and `convert` can change each piece.
    """

    def __init__(self, database: int, key: bytes, expire_ms: int, kind: int, start: _Cursor) -> None:
        self.database = database
        self.key = key
        self.expire_ms = expire_ms
        self.idle_s: int | None = None
        self.frequency: int | None = None
        self.producers = b""
        self.on_read: Callable[[int], None] = lambda _: None
        self.convert: Callable[[Record], Record] = lambda piece: piece
        self._kind = kind
        self._start = start
        self._end = 0

    def pieces(self) -> Iterator[Record]:
        """Yields the value as consecutive parts of the same type. Raises CorruptPayload.

        Every piece of a stream has the whole stream's length, ids and consumer groups.
        """
        cursor = self._start.at(self._start.offset)
        pieces: Iterator[Record]
        if self._kind == codes.STRING:
            pieces = _string(cursor)
        elif self._kind in _STREAMS:
            pieces = _stream(cursor, self._kind, self.producers)
        elif own := own_format(self._kind, cursor.version):
            pieces = _declared(cursor, own)
        else:
            pieces = _collection(cursor, self._kind)
        for piece in pieces:
            self.on_read(cursor.offset)
            yield self.convert(piece)
        self._end = cursor.offset

    def declared_value(self) -> Record | None:
        """Returns an empty value of its type, if that is a declared one. Raises CorruptPayload."""
        own = own_format(self._kind, self._start.version)
        return None if own is None else self._start.at(self._start.offset).parse(own.begin)[0]

    def end(self) -> int:
        """Returns the file offset just past the value."""
        if not self._end:
            for _ in self.pieces():
                pass
        return self._end


def large_key_at(descriptor: int, header: bytes, offset: int, database: int) -> LargeKey | None:
    """Returns the key whose record starts at `offset`, or None if the record cannot be read in pieces."""
    cursor = _Cursor(descriptor, versions.parse_header(header, relaxed=True), offset)
    return cursor.parse(partial(_key_header, database, cursor))


def _key_header(database: int, cursor: _Cursor, source: Source) -> LargeKey | None:
    """Reads everything before a value, which leaves the cursor at its start."""
    expire_ms, idle_s, frequency = 0, None, None
    while True:
        code = source.byte()
        if code == codes.EXPIRE_MS:
            expire_ms = int.from_bytes(source.take(8), "little", signed=True)
        elif code == codes.EXPIRE_S:
            expire_ms = int.from_bytes(source.take(4), "little", signed=True) * 1000
        elif code == codes.IDLE:
            idle_s = source.length()
        elif code in codes.ENTERPRISE_HINTS:
            source.length()
        elif code == codes.FREQUENCY:
            frequency = source.byte()
        elif (
            code == codes.STRING
            or code in _COLLECTIONS
            or code in _STREAMS
            or own_format(code, cursor.version)
        ):
            key = LargeKey(database, source.string(), expire_ms, code, cursor)
            key.idle_s, key.frequency = idle_s, frequency
            return key
        else:
            return None


def _value(kind: int, source: Source) -> Record:
    return read_record(source, kind)


def _collection(cursor: _Cursor, kind: int) -> Iterator[Record]:
    earliest_expiry = cursor.parse(lambda source: source.take(8 if kind == codes.HASH_METADATA else 0))
    left, count = cursor.length(), 1
    while left:
        count, start = min(count, left), cursor.offset
        yield cursor.parse(partial(_value, kind), earliest_expiry + encode_length(count))
        left -= count
        count = max(1, min(2 * count, count * _PIECE_BYTES // (cursor.offset - start)))


def _declared(cursor: _Cursor, own: OwnFormat) -> Iterator[Record]:
    empty, left = cursor.parse(own.begin)

    def read_piece(source: Source) -> tuple[Record, int]:
        piece = empty.copy()
        if (rest := own.add(piece, source, left)) == left:
            raise UnexpectedEnd
        return piece, rest

    while left:
        piece, left = cursor.parse(read_piece)
        yield piece


def _stream(cursor: _Cursor, kind: int, producers: bytes) -> Iterator[Record]:
    count = cursor.length()
    tail = cursor.at(cursor.offset)
    for _ in range(2 * count):
        tail.parse(lambda source: source.skip_string())
    length = tail.length()
    # The ids and groups follow the nodes. Decode them as those of a stream with no nodes and a length of 0.
    stream = tail.parse(partial(_value, kind), b"\0\0")
    assert isinstance(stream, StreamRecord)
    stream.length = length
    if producers:
        attach_producers(stream, producers)
    yield stream
    last_id: int | None = 0
    for _ in range(count):
        node = cursor.parse(_stream_node)
        last_id = last_ordered_id([node] if node.live_count else [], last_id or 0)
        if last_id is None or last_id > stream.last_id:
            raise CorruptPayload("Stream IDs out of order. A node that loads the file repairs them")
        length -= node.live_count
        ids = (stream.last_id, stream.first_id, stream.max_deleted_id)
        yield StreamRecord([node], stream.length, *ids, stream.entries_added, stream.groups)
    if length:
        raise CorruptPayload("Stream length inconsistent with its nodes")
    cursor.offset = tail.offset


def _stream_node(source: Source) -> StreamNode:
    return unpack_node(int.from_bytes(source.string(), "big"), source.string())


def _string(cursor: _Cursor) -> Iterator[bytes]:
    first = cursor.peek(1)
    if first == bytes((codes.ENCODED_LZF,)):
        cursor.offset += 1
        yield from _decompress(cursor)
    elif first >= bytes((codes.ENCODED_INT8,)):
        yield cursor.parse(lambda source: source.string())
    else:
        left = cursor.length()
        yield b""
        while left:
            if not (piece := cursor.peek(min(left, _STRING_PIECE_BYTES))):
                raise UnexpectedEnd
            cursor.offset += len(piece)
            left -= len(piece)
            yield piece


def _decompress(cursor: _Cursor) -> Iterator[bytes]:
    packed_left, left = cursor.length(), cursor.length()
    decompressor = Decompressor()
    while packed_left:
        used, block = decompressor.next_block(cursor.peek(min(packed_left, _WINDOW_BYTES)))
        if not used:
            raise UnexpectedEnd
        yield block
        cursor.offset += used
        packed_left -= used
        left -= len(block)
    if left:
        raise CorruptPayload("LZF: not the declared size")
