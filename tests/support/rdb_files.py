"""Reads and writes whole RDB files as records, without a keyspace."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from starling.protocol.rdb.encode import CHUNK_BYTES, file_chunks, write_database_header, write_key
from starling.protocol.rdb.errors import BytesLeftOver
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import FilePart, KeyRecord
from starling.protocol.rdb.records import RDB_VERSION
from starling.protocol.rdb.writer import Writer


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


@dataclass(slots=True)
class DatabaseRecord:
    """One database for encode_file(): its index, key count, count of keys with a TTL, and its keys."""

    index: int
    keys: int
    expires: int
    records: Iterable[KeyRecord]


def encode_file(
    databases: Iterable[DatabaseRecord],
    aux: Mapping[bytes, bytes],
    functions: Sequence[bytes] = (),
    *,
    compress: bool = True,
    checksum: bool = True,
    version: int = RDB_VERSION,
) -> Iterator[bytes]:
    """Yields an RDB file in chunks of 64 kB plus at most one value. Empty databases are omitted.

    `compress` is rdbcompression and `checksum` is rdbchecksum. As in Redis, a file without a checksum ends in
    eight zero bytes.
    """
    writer = Writer(compress, version)
    return file_chunks(writer, _write_databases(writer, databases), aux, functions, checksum=checksum)


def _write_databases(writer: Writer, databases: Iterable[DatabaseRecord]) -> Iterator[None]:
    for database in databases:
        if database.keys:
            write_database_header(writer, database.index, database.keys, database.expires)
        for key in database.records:
            yield from (None for _ in write_key(writer, key) if len(writer.out) >= CHUNK_BYTES)
