"""Decodes the values in DUMP payloads and RDB files, for the RDB versions in versions.py.

Every length is checked against the available bytes before anything is allocated, so a corrupt input cannot
use more memory than its own size.

Source: https://github.com/sripathikrishnan/redis-rdb-tools/wiki/Redis-RDB-Dump-File-Format
"""

from __future__ import annotations

from collections.abc import Callable
from math import isnan
from struct import Struct
from typing import Final

from starling.protocol.integers import parse_integer
from starling.protocol.rdb import codes, foreign, producers, versions
from starling.protocol.rdb.errors import CorruptPayload, UnexpectedEnd, UnsupportedType
from starling.protocol.rdb.legacy import read_ziplist, read_zipmap
from starling.protocol.rdb.module_data import read_fields, read_id
from starling.protocol.rdb.packed import read_intset, read_listpack
from starling.protocol.rdb.records import (
    FIELD_EXPIRY_MAX_MS,
    HashRecord,
    ListRecord,
    Record,
    SetRecord,
    SortedSetRecord,
    StreamRecord,
)
from starling.protocol.rdb.source import Source, open_payload
from starling.protocol.rdb.streams import attach_producers, read_stream
from starling.protocol.rdb.templates import Templates, read_template_hash
from starling.protocol.value_types import DeclaredValue, declared_type, own_format

_U64: Final = Struct("<Q")

_PRODUCERS: Final = bytes((codes.AUX, len(producers.AUX_FIELD))) + producers.AUX_FIELD
_SPECIAL_SCORES: Final = {253: "nan", 254: "inf", 255: "-inf"}


def parse_payload(payload: bytes, *, checksum: bool = True) -> Record:
    """Decodes the value in a DUMP payload. Raises BadFooter, UnsupportedType or another CorruptPayload.

    As in Redis, extra bytes between the value and the footer are ignored.
    """
    return payload_record(open_payload(payload, checksum))


def payload_record(source: Source) -> Record:
    """Like parse_payload(), for a payload that open_payload() has checked."""
    kind = source.byte()
    if kind == codes.KEY_META and versions.REDIS_8_6 <= source.version < versions.VALKEY_9:
        if required := foreign.skip_key_metadata(source):
            raise UnsupportedType(required)
        kind = source.byte()
    record = read_record(source, kind)
    if is_empty(record):
        raise CorruptPayload("empty collection")
    if isinstance(record, StreamRecord) and has_producers(source):
        source.take(len(_PRODUCERS))
        attach_producers(record, source.string())
    return record


def has_producers(source: Source) -> bool:
    """Returns whether a stream in a DUMP payload is followed by the state of its idempotent producers."""
    return source.data.startswith(_PRODUCERS, source.position, source.end)


def is_empty(record: Record) -> bool:
    """Returns whether the record is an empty collection, which Redis does not store."""
    match record:
        case bytes() | DeclaredValue() | StreamRecord():
            return False
        case ListRecord(items):
            return not items
        case HashRecord(fields):
            return not fields
        case SetRecord(members) | SortedSetRecord(members):
            return not members


def read_record(source: Source, kind: int, templates: Templates | None = None) -> Record:
    """Reads a value of the RDB type `kind`. Raises UnsupportedType or another CorruptPayload."""
    reader = (_VALKEY_READERS if source.version >= versions.VALKEY_9 else _REDIS_READERS).get(kind)
    if reader is not None:
        return reader(source)
    if kind in codes.TEMPLATE_HASHES and versions.has_templates(source.version):
        return read_template_hash(source, kind, templates or {})
    if own := own_format(kind, source.version):
        value, count = own.begin(source)
        if own.add(value, source, count):
            raise UnexpectedEnd
        return value
    if name := foreign.new_type_name(kind, source.version):
        raise UnsupportedType(name)
    what = "pre-release module" if kind == codes.MODULE_PRE_GA else "unknown"
    raise CorruptPayload(f"Unsupported: {what} value (type {kind})")


def _module_value(source: Source) -> DeclaredValue:
    start = source.position
    name, version = read_id(source)
    declared = declared_type(name, version)
    if declared is None:
        source.position = start
        raise UnsupportedType(foreign.skip_value(source, codes.MODULE_2))
    return declared.load(version, [*read_fields(source)])


def _distinct(members: list[bytes], what: str) -> list[bytes]:
    if len(set(members)) != len(members):
        raise CorruptPayload(f"Duplicate {what} members detected")
    return members


def _pairs(items: list[bytes]) -> list[tuple[bytes, bytes]]:
    if len(items) % 2:
        raise CorruptPayload("a field without a value")
    return list(zip(items[::2], items[1::2], strict=True))


def _hash(items: list[bytes], encoding: str) -> HashRecord:
    pairs = _pairs(items)
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise CorruptPayload("Duplicate hash fields detected")
    return HashRecord(fields, encoding)


def _expiring_hash(triples: list[tuple[bytes, bytes, int | None]], encoding: str) -> HashRecord:
    """Builds a hash from (field, value, expiry in unix milliseconds or None)."""
    fields = {field: value for field, value, _ in triples}
    if len(fields) != len(triples):
        raise CorruptPayload("Duplicate hash fields detected")
    expiries = {field: at_ms for field, _, at_ms in triples if at_ms is not None}
    if not all(0 < at_ms <= FIELD_EXPIRY_MAX_MS for at_ms in expiries.values()):
        raise CorruptPayload("hash field expiry out of range")
    return HashRecord(fields, encoding, expiries)


def _hash_metadata(source: Source, base_ms: int) -> HashRecord:
    """Reads a hash in which each field is preceded by its expiry minus `base_ms`, or by 0 if it has none."""
    triples: list[tuple[bytes, bytes, int | None]] = []
    for _ in range(source.length()):
        delta = source.length()
        triples.append((source.string(), source.string(), base_ms + delta if delta else None))
    return _expiring_hash(triples, "hashtable")


def _hash_listpack_ex(source: Source, skipped_bytes: int) -> HashRecord:
    """Reads a listpack of field, value and expiry (0 for none), which may follow the earliest expiry."""
    source.take(skipped_bytes)
    items = read_listpack(source.string())
    times = [parse_integer(text) for text in items[2::3]]
    if len(items) % 3 or None in times:
        raise CorruptPayload("a field without a value or an expiry")
    expiries = [at_ms or None for at_ms in times]
    return _expiring_hash(list(zip(items[::3], items[1::3], expiries, strict=True)), "listpackex")


def _valkey_hash(source: Source) -> HashRecord:
    """Reads a hash in which each value is followed by the field's expiry, or by -1 if it has none."""
    triples: list[tuple[bytes, bytes, int | None]] = []
    for _ in range(source.length()):
        field, value, at_ms = source.string(), source.string(), source.int64()
        triples.append((field, value, None if at_ms == -1 else min(at_ms or 1, FIELD_EXPIRY_MAX_MS)))
    return _expiring_hash(triples, "hashtable")


def _sorted_set(pairs: list[tuple[bytes, float]], encoding: str) -> SortedSetRecord:
    _distinct([member for member, _ in pairs], "zset")
    if any(isnan(score) for _, score in pairs):
        raise CorruptPayload("Zset with NAN score detected")
    return SortedSetRecord(sorted(pairs, key=lambda pair: (pair[1], pair[0])), encoding)


def _packed_sorted_set(items: list[bytes]) -> SortedSetRecord:
    return _sorted_set([(member, _score(text)) for member, text in _pairs(items)], "listpack")


def _score(text: bytes) -> float:
    try:
        return float(text.decode("ascii"))
    except ValueError:
        raise CorruptPayload("score is not a number") from None


def _text_scores(source: Source) -> SortedSetRecord:
    """Reads a sorted set whose scores are length-prefixed text, the format before RDB version 8."""
    pairs = []
    for _ in range(source.length()):
        member, size = source.string(), source.byte()
        special = _SPECIAL_SCORES.get(size)
        pairs.append((member, float(special) if special else _score(source.take(size))))
    return _sorted_set(pairs, "skiplist")


def _binary_scores(source: Source) -> SortedSetRecord:
    pairs = [(source.string(), source.double()) for _ in range(source.length())]
    return _sorted_set(pairs, "skiplist")


def _ziplist_nodes(source: Source) -> ListRecord:
    items: list[bytes] = []
    for _ in range(source.length()):
        items += read_ziplist(source.string())
    return ListRecord(items)


def _quicklist(source: Source) -> ListRecord:
    items: list[bytes] = []
    for _ in range(source.length()):
        container = source.length()
        if container == codes.NODE_PLAIN:
            items.append(source.string())
        elif container == codes.NODE_PACKED:
            items += read_listpack(source.string())
        else:
            raise CorruptPayload("Quicklist integrity check failed")
    return ListRecord(items)


_READERS: Final[dict[int, Callable[[Source], Record]]] = {
    codes.STRING: lambda source: source.string(),
    codes.LIST: lambda source: ListRecord(source.strings(source.count(1))),
    codes.SET: lambda source: SetRecord(_distinct(source.strings(source.count(1)), "set"), "hashtable"),
    codes.ZSET: _text_scores,
    codes.HASH: lambda source: _hash(source.strings(2 * source.count(2)), "hashtable"),
    codes.ZSET_2: _binary_scores,
    codes.MODULE_2: _module_value,
    codes.HASH_ZIPMAP: lambda source: _hash(read_zipmap(source.string()), "listpack"),
    codes.LIST_ZIPLIST: lambda source: ListRecord(read_ziplist(source.string())),
    codes.SET_INTSET: lambda source: SetRecord(read_intset(source.string()), "intset"),
    codes.ZSET_ZIPLIST: lambda source: _packed_sorted_set(read_ziplist(source.string())),
    codes.HASH_ZIPLIST: lambda source: _hash(read_ziplist(source.string()), "listpack"),
    codes.LIST_QUICKLIST: _ziplist_nodes,
    codes.HASH_LISTPACK: lambda source: _hash(read_listpack(source.string()), "listpack"),
    codes.ZSET_LISTPACK: lambda source: _packed_sorted_set(read_listpack(source.string())),
    codes.LIST_QUICKLIST_2: _quicklist,
    codes.SET_LISTPACK: lambda source: SetRecord(
        _distinct(read_listpack(source.string()), "set"), "listpack"
    ),
    codes.STREAM_LISTPACKS: lambda source: read_stream(source, codes.STREAM_LISTPACKS),
    codes.STREAM_LISTPACKS_2: lambda source: read_stream(source, codes.STREAM_LISTPACKS_2),
    codes.STREAM_LISTPACKS_3: lambda source: read_stream(source, codes.STREAM_LISTPACKS_3),
}
_REDIS_READERS: Final[dict[int, Callable[[Source], Record]]] = {
    **_READERS,
    codes.HASH_METADATA_PRE_GA: lambda source: _hash_metadata(source, 0),
    codes.HASH_LISTPACK_EX_PRE_GA: lambda source: _hash_listpack_ex(source, 0),
    codes.HASH_METADATA: lambda source: _hash_metadata(source, _U64.unpack(source.take(8))[0] - 1),
    codes.HASH_LISTPACK_EX: lambda source: _hash_listpack_ex(source, 8),
    codes.STREAM_LISTPACKS_4: lambda source: read_stream(source, codes.STREAM_LISTPACKS_4),
    codes.STREAM_LISTPACKS_5: lambda source: read_stream(source, codes.STREAM_LISTPACKS_5),
}
_VALKEY_READERS: Final[dict[int, Callable[[Source], Record]]] = {
    **_READERS,
    codes.VALKEY_HASH_2: _valkey_hash,
}
