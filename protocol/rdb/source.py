"""Reads the primitives of the RDB format: lengths, strings and numbers.

Every length is checked against the available bytes before anything is allocated.

Source: https://github.com/sripathikrishnan/redis-rdb-tools/wiki/Redis-RDB-Dump-File-Format
"""

from __future__ import annotations

from struct import Struct
from typing import Final

from starling.protocol import lzf
from starling.protocol.checksum import crc64
from starling.protocol.rdb import codes, versions
from starling.protocol.rdb.errors import BadFooter, CorruptPayload, UnexpectedEnd

_DOUBLE: Final = Struct("<d")
_U64: Final = Struct("<Q")
_LZF: Final = codes.ENCODED_LZF
_FOOTER_BYTES: Final = 10


class Source:
    """A cursor that reads RDB primitives from `data`. Reading past `end` raises UnexpectedEnd.

    `version` is the RDB version, which decides what the type numbers mean.
    """

    __slots__ = ("data", "end", "position", "version")

    def __init__(self, data: bytes, position: int, end: int, version: int = versions.REDIS_7_0) -> None:
        self.version = version
        self.data = data
        self.position = position
        self.end = end

    def take(self, size: int) -> bytes:
        data, start = self.data, self.position
        if size > self.end - start:
            raise UnexpectedEnd
        self.position = start + size
        return data[start : self.position]

    def byte(self) -> int:
        data, position = self.data, self.position
        if position >= self.end:
            raise UnexpectedEnd
        self.position = position + 1
        return data[position]

    def length(self) -> int:
        data, position = self.data, self.position
        if position >= self.end:
            raise UnexpectedEnd
        first = data[position]
        self.position = position + 1
        if first < 0x40:
            return first
        if first < 0x80 and position + 1 < self.end:
            self.position = position + 2
            return (first & 0x3F) << 8 | data[position + 1]
        if first >= 0xC0:
            raise CorruptPayload("a string where a length should be")
        return self._length(first)

    def _length(self, first: int) -> int:
        """Reads the rest of a multi-byte length, given its first byte (64 or more)."""
        if first < 0x80:
            return (first & 0x3F) << 8 | self.byte()
        if first == 0x80:
            return int.from_bytes(self.take(4), "big")
        if first == 0x81:
            return int.from_bytes(self.take(8), "big")
        raise CorruptPayload(f"unknown length encoding {first}")

    def string(self) -> bytes:
        # Handle plain strings of common lengths inline, because they make up most of a file.
        data, position = self.data, self.position
        if position >= self.end:
            raise UnexpectedEnd
        first = data[position]
        if first < 0x40:
            start = position + 1
            stop = start + first
        elif first < 0x80 and position + 1 < self.end:
            start = position + 2
            stop = start + ((first & 0x3F) << 8 | data[position + 1])
        else:
            return self._special_string()
        if stop > self.end:
            raise UnexpectedEnd
        self.position = stop
        return data[start:stop]

    def _special_string(self) -> bytes:
        first = self.data[self.position]
        self.position += 1
        if first == _LZF:
            packed, size = self.length(), self.length()
            try:
                return lzf.decompress(self.take(packed), size)
            except lzf.CorruptLzf as corruption:
                raise CorruptPayload(str(corruption)) from None
        if first < 0xC0:
            return self.take(self._length(first))
        if first > codes.ENCODED_LZF:
            raise CorruptPayload(f"unknown string encoding {first & 0x3F}")
        width = 1 << (first - codes.ENCODED_INT8)
        return b"%d" % int.from_bytes(self.take(width), "little", signed=True)

    def skip_string(self) -> None:
        """Skips a string without decompressing it."""
        first = self.byte()
        if first < 0xC0:
            size = first if first < 0x40 else self._length(first)
        elif first == _LZF:
            size = self.length()
            self.length()
        elif first < _LZF:
            size = 1 << (first - codes.ENCODED_INT8)
        else:
            raise CorruptPayload(f"unknown string encoding {first & 0x3F}")
        if size > self.end - self.position:
            raise UnexpectedEnd
        self.position += size

    def count(self, each_bytes: int) -> int:
        """Reads an item count. Raises UnexpectedEnd unless `each_bytes` remain for every item."""
        count = self.length()
        if count * each_bytes > self.end - self.position:
            raise UnexpectedEnd
        return count

    def strings(self, count: int) -> list[bytes]:
        return [self.string() for _ in range(count)]

    def double(self) -> float:
        value: float = _DOUBLE.unpack(self.take(8))[0]
        return value

    def int64(self) -> int:
        """Reads a signed integer of eight bytes, little-endian."""
        return int.from_bytes(self.take(8), "little", signed=True)


def open_payload(payload: bytes, checksum: bool = True, relaxed: bool = False) -> Source:
    """Validates a DUMP payload's footer (RDB version and CRC) and returns a cursor over the data before it.

    Raises BadFooter if the version is unknown and `relaxed` is not set, or if the CRC is wrong and `checksum`
    is set.
    """
    body = len(payload) - _FOOTER_BYTES
    if body < 0:
        raise BadFooter("payload cut short")
    version = int.from_bytes(payload[body : body + 2], "little")
    if not (relaxed or versions.is_known(version)):
        raise BadFooter("payload of a later version")
    stored = _U64.unpack_from(payload, body + 2)[0]
    if checksum and (stored or not versions.may_omit_checksum(version)) and crc64(payload[:-8]) != stored:
        raise BadFooter("payload with a wrong checksum")
    return Source(payload, 0, body, version)
