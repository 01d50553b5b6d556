"""Reduces a key's value to a digest, which depends neither on its encoding nor on its pieces."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from xxhash import xxh3_128, xxh3_128_digest, xxh3_128_intdigest

from starling.cluster.store.digest import registers_or_string
from starling.protocol.rdb.records import (
    HashRecord,
    ListRecord,
    Record,
    SetRecord,
    SortedSetRecord,
    StreamRecord,
)
from starling.protocol.value_types import DeclaredValue
from starling.tools.lib.bulk.writing import values

_SKETCH_BYTES_MAX = 64 << 10


class State(NamedTuple):
    """A key that does not exist has no digest. `expire_ms` is 0 for no TTL."""

    digest: bytes = b""
    expire_ms: int = 0

    def exists_at(self, now_ms: int) -> bool:
        return bool(self.digest) and not 0 < self.expire_ms <= now_ms

    def explains(self, live: State, now_ms: int) -> bool:
        """Whether a key in this state can have become the live one without a write."""
        if not live.digest:
            return not self.digest or values.may_have_expired(self.expire_ms, now_ms)
        return live.digest == self.digest and values.same_expiry(self.expire_ms, live.expire_ms or -1)


class Value(NamedTuple):
    digest: bytes
    size_bytes: int
    field_expire_ms: int = 0
    """When the first hash field expires, or 0."""


def describe(record: Record, now_ms: int) -> Value:
    if type(record) is not bytes:
        return describe_pieces([record], now_ms)
    is_sketch = record.startswith(b"HYLL") and len(record) < _SKETCH_BYTES_MAX
    return Value(xxh3_128_digest(registers_or_string(record) if is_sketch else record), len(record))


def describe_pieces(pieces: Iterable[Record], now_ms: int) -> Value:
    """The hash fields that have expired by `now_ms` do not count."""
    text, total, count, size_bytes, field_ms = xxh3_128(), 0, 0, 0, 0
    for piece in pieces:
        if isinstance(piece, bytes):
            text.update(piece)
            size_bytes += len(piece)
            continue
        if isinstance(piece, HashRecord) and piece.expiries:
            field_ms = min(filter(None, (field_ms, *piece.expiries.values())), default=0)
            piece = values.without_expired_fields(piece, now_ms)
        hashes = [xxh3_128_intdigest(repr(each).encode()) for each in _elements(piece, count)]
        total, count = total + sum(hashes), count + len(hashes)
        size_bytes += values.weight(piece)
    if field_ms and not count:
        return Value(b"", 0, field_ms)
    return Value(xxh3_128_digest(b"%d" % total, 1) if count else text.digest(), size_bytes, field_ms)


def _elements(piece: Record, position: int) -> Iterable[object]:
    """The elements of each type have a form of their own. `position` counts those of the earlier pieces."""
    match piece:
        case ListRecord(items):
            return enumerate(items, position)
        case SetRecord(members):
            return members
        case SortedSetRecord(members):
            return ((member, score + 0.0) for member, score in members)  # Some encodings lose the sign of 0.
        case HashRecord(fields, _, expiries):
            return ((field, value, (expiries or {}).get(field)) for field, value in fields.items())
        case StreamRecord():
            entries = [[id_, *items] for node in piece.nodes for id_, items in node.entries()]
            return entries if position else [_stream_frame(piece), *entries]
        case DeclaredValue():
            return [(piece.value_type().name, piece.value_type().digest(piece))]
    raise AssertionError("a string has no elements")


def _stream_frame(stream: StreamRecord) -> object:
    """Leaves out the times, which a replay takes from its own clock."""
    groups = (
        (group.name, group.last_id, sorted((each.name, sorted(each.pending)) for each in group.consumers))
        for group in stream.groups
    )
    return stream.last_id, sorted(groups)
