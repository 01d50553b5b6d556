"""Writes a value of ordinary size with one command, and compares it with what the target holds.

Most values are read back with their type's own read command. That costs the target less than DUMP, which
compresses, and the reply does not depend on the server's encodings.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import Any

from starling.protocol.rdb.decode import parse_payload
from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import (
    HashRecord,
    ListRecord,
    Record,
    SetRecord,
    SortedSetRecord,
    StreamRecord,
)
from starling.protocol.value_types import DeclaredValue
from starling.tools.lib.bulk.writing.router import Request
from starling.tools.lib.client.connection import ServerError, as_dict

EXPIRY_SLACK_MS = 3000
"""Expiry times this close count as equal, because MIGRATE sends a relative TTL and so shifts them. Whatever
expires this soon may also be missing, because the clocks of the nodes differ.
"""
MISSING = -2
"""The reply to PEXPIRETIME for a key that does not exist."""
_ELEMENT_OVERHEAD_BYTES = 32
_SCORE_BYTES = 16


def elements(record: Record) -> Iterator[bytes]:
    """Yields the strings of which a value consists."""
    match record:
        case bytes():
            return iter((record,))
        case HashRecord(fields):
            return chain(fields, fields.values())
        case ListRecord(items) | SetRecord(items):
            return iter(items)
        case SortedSetRecord(members):
            return (member for member, _ in members)
        case StreamRecord():
            return (item for node in record.nodes for _, items in node.entries() for item in items)
        case DeclaredValue():
            if own := record.value_type().own_format:
                return own.strings(record)
            return iter((dump_payload(record, compress=False),))  # It can only be sent whole.


def weight(record: Record) -> int:
    """Estimates the bytes that a value takes in memory. Its RESTORE payload is normally smaller."""
    sizes = [*map(len, elements(record))]
    pending = sum(len(group.pending) for group in record.groups) if isinstance(record, StreamRecord) else 0
    return sum(sizes) + _ELEMENT_OVERHEAD_BYTES * (len(sizes) + 2 * pending)


def growth(record: Record, found: Any = None) -> int:
    """Estimates the bytes that a value adds in place of what the first of read_requests() has found."""
    held_bytes = 0
    if isinstance(record, StreamRecord | DeclaredValue):
        with suppress(CorruptPayload):
            held_bytes = weight(parse_payload(found)) if type(found) is bytes else 0
    elif isinstance(record, SortedSetRecord):
        members = found[::2] if type(found) is list else []
        held_bytes = weight(ListRecord(members)) + _SCORE_BYTES * (len(members) - len(record.members))
    elif type(found) in (bytes, list):
        held_bytes = weight(found if type(found) is bytes else ListRecord(found))
    return weight(record) - held_bytes


def without_expired_fields(record: HashRecord, now_ms: int) -> HashRecord:
    expiries = {field: at_ms for field, at_ms in (record.expiries or {}).items() if at_ms > now_ms}
    expired = (record.expiries or {}).keys() - expiries.keys()
    fields = {field: value for field, value in record.fields.items() if field not in expired}
    return HashRecord(fields, record.encoding, expiries)


def write_request(key: KeyRecord, rdb_version: int, usage: Request, *, replace: bool) -> Request:
    """Returns the command that creates the key. Without `replace`, it leaves an existing key alone.

    `usage` holds RESTORE's option for the key's LFU counter or idle time, if any.
    """
    record = key.record
    if type(record) is bytes and not usage:
        request: Request = (b"SET", key.key, record) if replace else (b"SET", key.key, record, b"NX")
        return (*request, b"PXAT", b"%d" % key.expire_ms) if key.expire_ms else request
    payload = dump_payload(record, compress=False, version=rdb_version)
    request = (b"RESTORE", key.key, b"%d" % key.expire_ms, payload, b"ABSTTL", *usage)
    return (*request, b"REPLACE") if replace else request


def read_requests(key: KeyRecord) -> tuple[Request, ...]:
    """Returns the commands whose replies matches() needs. The last one is PEXPIRETIME."""
    name, record = key.key, key.record
    expiry = (b"PEXPIRETIME", name)
    if type(record) is bytes:
        return (b"GET", name), expiry
    match record:
        case HashRecord(fields, _, expiries) if expiries:
            return (b"HGETALL", name), (b"HPEXPIRETIME", name, b"FIELDS", len(fields), *fields), expiry
        case HashRecord():
            return (b"HGETALL", name), expiry
        case ListRecord(items):
            return (b"LRANGE", name, 0, len(items)), expiry
        case SetRecord():
            return (b"SMEMBERS", name), expiry
        case SortedSetRecord(members):
            return (b"ZRANGE", name, 0, len(members), b"WITHSCORES"), expiry
    return (b"DUMP", name), expiry


def commands(key: KeyRecord) -> list[str]:
    """Returns the names of the commands that write_request() and read_requests() cannot do without."""
    reads = (name.decode() for name, *_ in read_requests(key) if isinstance(name, bytes))
    return ["SET" if type(key.record) is bytes else "RESTORE", *reads]


def has_wrong_type(replies: Sequence[Any]) -> bool:
    """Whether a reply is WRONGTYPE. Raises any other error reply."""
    for reply in replies:
        if isinstance(reply, ServerError):
            if reply.code != "WRONGTYPE":
                raise reply
            return True
    return False


def same_expiry(expire_ms: int, reply: int) -> bool:
    """Compares an expiry, or 0 for none, with a reply to PEXPIRETIME."""
    return abs(reply - expire_ms) <= EXPIRY_SLACK_MS if expire_ms else reply == -1


def may_have_expired(expire_ms: int, now_ms: int) -> bool:
    return 0 < expire_ms <= now_ms + EXPIRY_SLACK_MS


def lasting_fields(record: HashRecord, now_ms: int) -> Mapping[bytes, bytes]:
    """Returns the fields that cannot have expired yet."""
    if not (expiries := record.expiries):
        return record.fields
    items = record.fields.items()
    return {field: value for field, value in items if not may_have_expired(expiries.get(field, 0), now_ms)}


def all_identical(keys: Sequence[KeyRecord], replies: list[Any]) -> bool:
    """A shortcut for strings, which most keys are. It takes two replies for each key."""
    expiries = [key.expire_ms or -1 for key in keys]
    return replies[::2] == [key.record for key in keys] and replies[1::2] == expiries


def matches(key: KeyRecord, replies: Sequence[Any], now_ms: int) -> bool:
    """Whether the replies to read_requests() show the key's value and expiry, or its timely expiration."""
    record = key.record
    if has_wrong_type(replies):
        return False
    if replies[-1] == MISSING:
        is_emptied = isinstance(record, HashRecord) and not lasting_fields(record, now_ms)
        return is_emptied or may_have_expired(key.expire_ms, now_ms)
    return same_expiry(key.expire_ms, replies[-1]) and _same_value(record, replies, now_ms)


def _same_value(record: Record, replies: Sequence[Any], now_ms: int) -> bool:
    found = replies[0]
    match record:
        case bytes():
            return bool(found == record)
        case HashRecord(fields, _, expiries):
            held = as_dict(found)
            if not expiries:
                return held == fields
            lasting, times = lasting_fields(record, now_ms), dict(zip(fields, replies[1], strict=True))
            has_values = lasting.items() <= held.items() <= fields.items()
            return has_values and all(same_expiry(expiries.get(each, 0), times[each]) for each in lasting)
        case ListRecord(items):
            return bool(found == items)
        case SetRecord(members):
            return set(found) == set(members)
        case SortedSetRecord(members):
            return [*zip(found[::2], map(float, found[1::2]), strict=True)] == members
        case StreamRecord() | DeclaredValue():
            try:
                other = parse_payload(found or b"")
            except CorruptPayload:
                return False
            if isinstance(record, DeclaredValue):
                return type(other) is type(record) and record.value_type().matches(record, other)
            return isinstance(other, StreamRecord) and _stream_content(other) == _stream_content(record)


def _stream_content(stream: StreamRecord) -> object:
    """Leaves out the node layout, and the counters that servers recompute when they load a stream."""
    groups = {
        group.name: (
            group.last_id,
            sorted(group.pending),
            {consumer.name: sorted(consumer.pending) for consumer in group.consumers},
        )
        for group in stream.groups
    }
    entries = [entry for node in stream.nodes for entry in node.entries()]
    return entries, stream.last_id, stream.max_deleted_id, stream.entries_added, groups
