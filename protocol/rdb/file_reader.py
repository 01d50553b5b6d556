"""Parses an RDB file incrementally, as it arrives from disk or from a primary.

Only the latest chunk and the current incomplete value are buffered. Every length is checked against the
available bytes before anything is allocated, so a corrupt input cannot use more memory than its own size.

Source: https://github.com/sripathikrishnan/redis-rdb-tools/wiki/Redis-RDB-Dump-File-Format
"""

from __future__ import annotations

from collections.abc import Iterator
from struct import Struct
from typing import Final

from starling.protocol.checksum import crc64
from starling.protocol.rdb import codes
from starling.protocol.rdb.decode import Source, UnexpectedEnd, is_empty
from starling.protocol.rdb.errors import BytesLeftOver, CorruptFile, CorruptPayload
from starling.protocol.rdb.file_records import AuxField, FilePart, FunctionLibrary, KeyRecord
from starling.protocol.rdb.records import RDB_VERSION

_I64: Final = Struct("<q")
_U64: Final = Struct("<Q")
_HEADER_BYTES: Final = 9
_CHECKSUM_SINCE: Final = 5


def decode_file(data: bytes, databases: int = 2**31) -> Iterator[FilePart]:
    """Yields the keys, auxiliary fields and function libraries of a complete RDB file, in order.

    Empty collections are skipped, as in Redis. A database index of `databases` or more is rejected. Raises
    CorruptFile at the first invalid byte, or at the end for a wrong checksum; the caller must then discard
    what was yielded. Raises BytesLeftOver if data follows the end of the file.
    """
    reader = FileReader(databases)
    reader.feed(data)
    reader.end()
    yield from reader.parts()
    if reader.offset < len(data):
        raise BytesLeftOver(reader.offset)


class FileReader:
    """An incremental RDB parser. Call feed() and then parts() for each chunk, and end() after the last.

    `is_done` becomes True once the file has ended correctly, and rest() returns any bytes after it. With
    `checksum` False the final CRC is not verified, as with `rdbchecksum no`.
    """

    def __init__(self, databases: int = 2**31, *, checksum: bool = True) -> None:
        self.is_done = False
        self._checksum = checksum
        self._databases = databases
        self._database = 0
        self._version = 0
        self._source = Source(b"", 0, 0)
        self._base = 0
        self._crc = 0
        self._mark = 0
        self._chunks: list[bytes] = []
        self._unjoined_bytes = 0
        self._wanted_bytes = 0
        self._is_last = False

    @property
    def offset(self) -> int:
        """The file offset at which the next record starts."""
        return self._base + self._source.position

    def feed(self, data: bytes) -> None:
        """Appends the next chunk of the file."""
        self._chunks.append(data)
        self._unjoined_bytes += len(data)

    def end(self) -> None:
        """Declares the end of the input, which makes an incomplete record an error."""
        self._is_last = True

    def rest(self) -> bytes:
        """Returns the buffered bytes that are not parsed yet. Once the RDB file has ended, these are what
        follows it.
        """
        self._join()
        return self._source.data[self._source.position :]

    def parts(self) -> Iterator[FilePart]:
        """Yields each key, auxiliary field and function library that has fully arrived. Raises
        CorruptFile.
        """
        if self.is_done or (self._unjoined_bytes < self._wanted_bytes and not self._is_last):
            return
        self._join()
        source, start = self._source, self._source.position
        try:
            if not self._version:
                self._read_version(source)
            while not self.is_done:
                start = self._mark = source.position
                part = self._next(source)
                if part is not None:
                    yield part
        except UnexpectedEnd as short:
            # feed() and end() may have been called while this generator was suspended.
            if self._is_last and not self._chunks:
                raise CorruptFile(self._base + self._mark, str(short)) from None
            source.position = start
            # Retry an incomplete value only when its buffered size has doubled, which keeps parsing linear.
            self._wanted_bytes = source.end - start
        except CorruptPayload as corruption:
            raise CorruptFile(self._base + self._mark, str(corruption)) from None

    def _join(self) -> None:
        if not self._chunks:
            return
        source = self._source
        used = source.position
        if used and not self.is_done:
            self._crc = crc64(source.data[:used], self._crc)
        self._base += used
        data = b"".join((source.data[used:], *self._chunks))
        self._chunks.clear()
        self._unjoined_bytes = self._wanted_bytes = 0
        source.data, source.position, source.end = data, 0, len(data)

    def _read_version(self, source: Source) -> None:
        magic = source.data[:_HEADER_BYTES]
        digits = magic[5:]
        if not b"REDIS0000"[:5].startswith(magic[:5]) or not (digits.isdigit() or not digits):
            raise CorruptPayload("Wrong signature: not an RDB file")
        if len(magic) < _HEADER_BYTES:
            if self._is_last:
                raise CorruptPayload("Wrong signature: not an RDB file")
            raise UnexpectedEnd
        version = int(digits)
        if not 1 <= version <= RDB_VERSION:
            self._mark = 5
            raise CorruptPayload(f"Can't handle RDB format version {version}")
        self._version = version
        source.position = _HEADER_BYTES

    def _next(self, source: Source) -> FilePart | None:
        """Parses one key with its TTL and LRU/LFU data, or one other RDB opcode, and returns the record.

        Returns None for an empty collection, and for an opcode that has no record, such as SELECTDB or EOF.
        """
        expire_ms, idle_s, frequency = 0, None, None
        while True:
            self._mark = source.position
            code = source.byte()
            if code == codes.STRING:
                key = source.string()
                return KeyRecord(self._database, key, source.string(), expire_ms, idle_s, frequency)
            if code == codes.EXPIRE_MS:
                expire_ms = _I64.unpack(source.take(8))[0]
            elif code == codes.EXPIRE_S:
                expire_ms = int.from_bytes(source.take(4), "little", signed=True) * 1000
            elif code == codes.IDLE:
                idle_s = source.length()
            elif code == codes.FREQUENCY:
                frequency = source.byte()
            elif code in _NO_VALUES:
                return self._other(code, source)
            else:
                key, record = source.string(), source.value(code)
                if is_empty(record):
                    return None
                return KeyRecord(self._database, key, record, expire_ms, idle_s, frequency)

    def _other(self, code: int, source: Source) -> FilePart | None:
        match code:
            case codes.SELECT:
                database = source.length()
                if database >= self._databases:
                    raise CorruptPayload(f"created by a server with more than {self._databases} databases")
                self._database = database
            case codes.AUX:
                return AuxField(source.string(), source.string())
            case codes.FUNCTION_2:
                return FunctionLibrary(offset=self._base + source.position - 1, code=source.string())
            case codes.RESIZE:
                source.length()
                source.length()
            case codes.EOF:
                self._end(source)
            case _:
                what = "module data" if code == codes.MODULE_AUX else "pre-release functions"
                raise CorruptPayload(f"Unsupported: {what}")
        return None

    def _end(self, source: Source) -> None:
        if self._version >= _CHECKSUM_SINCE:
            self._mark = source.position
            seen = crc64(source.data[: source.position], self._crc)
            stored = _U64.unpack(source.take(8))[0]
            if self._checksum and stored and stored != seen:
                raise CorruptPayload("Wrong RDB checksum")
        self.is_done = True


_NO_VALUES: Final = frozenset(
    (
        codes.SELECT,
        codes.AUX,
        codes.FUNCTION_2,
        codes.RESIZE,
        codes.EOF,
        codes.MODULE_AUX,
        codes.FUNCTION_PRE_GA,
    )
)
