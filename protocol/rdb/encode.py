"""Encodes values as DUMP payloads and RDB files.

The default encodings are those of Redis 7.0. `version` selects those of a newer server (see versions.py).

Source: https://github.com/sripathikrishnan/redis-rdb-tools/wiki/Redis-RDB-Dump-File-Format
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from struct import Struct
from typing import Final

from starling.protocol.checksum import crc64
from starling.protocol.doubles import format_double
from starling.protocol.rdb import codes, producers, versions
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.packed import (
    AMBIGUOUS_SIZES,
    LISTPACK_EMPTY_BYTES,
    has_ambiguous_size,
    join_listpack,
    listpack_item,
    write_intset,
    write_listpack,
)
from starling.protocol.rdb.records import (
    RDB_VERSION,
    HashRecord,
    ListRecord,
    Record,
    SetRecord,
    SortedSetRecord,
    StreamRecord,
)
from starling.protocol.rdb.streams import detach_producers, stream_kind, write_stream, write_stream_in_steps
from starling.protocol.rdb.writer import Writer
from starling.protocol.value_types import BY_RDB_TYPE, DeclaredValue

_U64: Final = Struct("<Q")

_NODE_BYTES_MAX: Final = 8192
_NODE_ITEM_OVERHEAD: Final = 8
CHUNK_BYTES: Final = 64 * 1024


def dump_payload(record: Record, *, compress: bool = True, version: int = RDB_VERSION) -> bytes:
    """Returns a value's DUMP payload: type, value, version and checksum. `compress` allows LZF."""
    writer = Writer(compress, version)
    kind = record_type(record, version)
    writer.byte(kind)
    aux_value = b""
    if isinstance(record, StreamRecord):
        record, aux_value = detach_producers(record, version)
    write_record(writer, record)
    if aux_value:
        write_aux(writer, producers.AUX_FIELD, aux_value)
    return writer.payload(payload_version(kind, version))


def payload_version(kind: int, version: int) -> int:
    """Returns the version for the footer of a payload of the RDB type `kind`."""
    if kind in BY_RDB_TYPE:
        return BY_RDB_TYPE[kind].rdb_since
    # A server without field TTLs then rejects the payload by its version.
    oldest = versions.REDIS_7_4 if kind == codes.HASH_METADATA else RDB_VERSION
    return min(max(version, oldest), versions.VALKEY_9)


def file_chunks(
    writer: Writer,
    steps: Iterable[None],
    aux: Mapping[bytes, bytes],
    functions: Sequence[bytes],
    *,
    checksum: bool,
) -> Iterator[bytes]:
    """Yields an RDB file whose databases `steps` writes to `writer`. Each step ends a chunk."""
    writer.raw(versions.header(writer.version))
    for name, text in aux.items():
        write_aux(writer, name, text)
    write_functions(writer, functions)
    crc = 0
    for _ in chain(steps, _write_end(writer)):
        chunk = bytes(writer.out)
        writer.out.clear()
        if checksum:
            crc = crc64(chunk, crc)
        yield chunk
    yield _U64.pack(crc)


def _write_end(writer: Writer) -> Iterator[None]:
    writer.byte(codes.EOF)
    yield


def write_functions(writer: Writer, libraries: Iterable[bytes]) -> None:
    """Writes the source code of function libraries."""
    for code in libraries:
        writer.byte(codes.FUNCTION_2)
        writer.string(code)


def write_aux(writer: Writer, name: bytes, text: bytes) -> None:
    writer.byte(codes.AUX)
    writer.string(name)
    writer.string(text)


def write_database_header(writer: Writer, index: int, keys: int, expires: int) -> None:
    writer.byte(codes.SELECT)
    writer.length(index)
    writer.byte(codes.RESIZE)
    writer.length(keys)
    writer.length(expires)


def write_key(writer: Writer, key: KeyRecord) -> Iterator[None]:
    """Writes a key, and yields between the parts of a stream and at the end."""
    record = key.record
    if type(record) is StreamRecord:
        record, aux_value = detach_producers(record, writer.version)
        if aux_value:
            write_aux(writer, producers.AUX_FIELD, aux_value)
    write_key_metadata(writer, key.expire_ms, key.idle_s, key.frequency)
    kind = record_type(record, writer.version)
    writer.byte(kind)
    writer.string(key.key)
    if type(record) is StreamRecord:
        yield from write_stream_in_steps(writer, record, kind)
    else:
        write_record(writer, record)
    yield


def write_key_metadata(writer: Writer, expire_ms: int, idle_s: int | None, frequency: int | None) -> None:
    """Writes the expiry, LRU and LFU data of the key that follows."""
    if expire_ms:
        writer.byte(codes.EXPIRE_MS)
        writer.int64(expire_ms)
    if idle_s is not None:
        writer.byte(codes.IDLE)
        writer.length(idle_s)
    if frequency is not None:
        writer.byte(codes.FREQUENCY)
        writer.byte(frequency)


def record_type(record: Record, version: int) -> int:
    """Returns the RDB type in which write_record() writes a value."""
    match record:
        case bytes():
            return codes.STRING
        case ListRecord():
            return codes.LIST_QUICKLIST_2
        case SetRecord():
            return codes.SET_INTSET if record.encoding == "intset" else codes.SET
        case HashRecord():
            if record.expiries:
                return codes.VALKEY_HASH_2 if version >= versions.VALKEY_9 else codes.HASH_METADATA
            return codes.HASH_LISTPACK if _is_listpack(record) else codes.HASH
        case SortedSetRecord():
            return codes.ZSET_LISTPACK if _is_listpack(record) else codes.ZSET_2
        case StreamRecord():
            return stream_kind(record, version)
        case DeclaredValue():
            return record.rdb_type(version)


def _is_listpack(record: HashRecord | SortedSetRecord) -> bool:
    """Whether a value has the listpack encoding, and all servers agree on its listpack."""
    if not record.encoding.startswith("listpack"):
        return False
    if isinstance(record, HashRecord):
        return not has_ambiguous_size(chain.from_iterable(record.fields.items()))
    return not has_ambiguous_size(member for member, _ in record.members)


def write_record(writer: Writer, record: Record) -> None:
    """Writes a value without its type."""
    match record:
        case bytes():
            writer.string(record)
        case ListRecord():
            _quicklist(writer, record)
        case SetRecord(members, encoding):
            _set(writer, members, encoding)
        case HashRecord(fields, _, expiries):
            if expiries and writer.version >= versions.VALKEY_9:
                _valkey_hash(writer, fields, expiries)
            elif expiries:
                _hash_with_expiries(writer, fields, expiries)
            else:
                _hash(writer, fields, is_listpack=_is_listpack(record))
        case SortedSetRecord(members):
            _sorted_set(writer, members, is_listpack=_is_listpack(record))
        case StreamRecord():
            write_stream(writer, record, stream_kind(record, writer.version))
        case DeclaredValue():
            record.write_rdb(writer)


def _quicklist(writer: Writer, record: ListRecord) -> None:
    nodes = quicklist_nodes(record)
    writer.length(len(nodes))
    for kind, node in nodes:
        writer.length(kind)
        writer.string(node)


def _set(writer: Writer, members: Sequence[bytes], encoding: str) -> None:
    if encoding == "intset":
        writer.string(write_intset(map(int, members)))
        return
    writer.length(len(members))
    for member in members:
        writer.string(member)


def _hash(writer: Writer, fields: Mapping[bytes, bytes], *, is_listpack: bool) -> None:
    flat = chain.from_iterable(fields.items())
    if is_listpack:
        writer.string(write_listpack(flat))
        return
    writer.length(len(fields))
    for item in flat:
        writer.string(item)


def _hash_with_expiries(writer: Writer, fields: Mapping[bytes, bytes], expiries: Mapping[bytes, int]) -> None:
    """Writes a hash with field TTLs in Redis 7.4's format.

    The hash's earliest expiry time comes first. Each field is preceded by (its expiry - the earliest +
    1), or by 0 if it has no TTL.
    """
    first = min(expiries.values())
    writer.int64(first)
    writer.length(len(fields))
    for field, value in fields.items():
        writer.length(expiries[field] - first + 1 if field in expiries else 0)
        writer.string(field)
        writer.string(value)


def _valkey_hash(writer: Writer, fields: Mapping[bytes, bytes], expiries: Mapping[bytes, int]) -> None:
    writer.length(len(fields))
    for field, value in fields.items():
        writer.string(field)
        writer.string(value)
        writer.int64(expiries.get(field, -1))


def _sorted_set(writer: Writer, members: Sequence[tuple[bytes, float]], *, is_listpack: bool) -> None:
    if is_listpack:
        writer.string(write_listpack(chain.from_iterable((m, score_text(s)) for m, s in members)))
        return
    writer.length(len(members))
    for member, score in reversed(members):
        writer.string(member)
        writer.double(score)


def quicklist_nodes(record: ListRecord) -> list[tuple[int, bytes]]:
    """Returns the container type and the content of each node."""
    return [*each_quicklist_node(record)]


def each_quicklist_node(record: ListRecord) -> Iterator[tuple[int, bytes]]:
    """Splits a list into quicklist nodes as RPUSH would fill them.

    Listpack nodes hold up to 8 kB by a conservative estimate. Large elements become plain nodes, and so do
    those on whose listpack servers disagree.
    """
    packed: list[bytes] = []
    size = LISTPACK_EMPTY_BYTES
    for item in record.items:
        is_plain = len(item) >= record.plain_bytes or len(item) in AMBIGUOUS_SIZES
        if packed and (is_plain or size + len(item) + _NODE_ITEM_OVERHEAD > _NODE_BYTES_MAX):
            yield codes.NODE_PACKED, join_listpack(packed)
            packed, size = [], LISTPACK_EMPTY_BYTES
        if is_plain:
            yield codes.NODE_PLAIN, item
        else:
            packed.append(listpack_item(item))
            size += len(packed[-1])
    if packed:
        yield codes.NODE_PACKED, join_listpack(packed)


def score_text(score: float) -> bytes:
    """Formats a score for a listpack, which has no negative zero."""
    return format_double(score + 0.0)
