"""A key's value in the form in which the undo keeps it, and the comparison of two values."""

from __future__ import annotations

from typing import NamedTuple

from starling.cluster.store.digest import registers_or_string
from starling.protocol.rdb.decode import parse_payload
from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.records import (
    HashRecord,
    ListRecord,
    Record,
    SetRecord,
    SortedSetRecord,
    StreamRecord,
)
from starling.tools.lib.bulk.writing import values


class Value(NamedTuple):
    """`data` is a DUMP payload, or a string itself. `weight` estimates its memory. No TTL is 0."""

    data: bytes
    expire_ms: int
    weight: int
    is_string: bool = False

    def record(self) -> Record:
        return self.data if self.is_string else parse_payload(self.data, checksum=False)


def from_record(record: Record, expire_ms: int) -> Value:
    if type(record) is bytes:
        return Value(record, expire_ms, len(record), is_string=True)
    return Value(dump_payload(record, compress=False), expire_ms, values.weight(record))


def have_same_content(one: Value | None, other: Value | None, now_ms: int) -> bool:
    """Encodings do not count, and neither does what has expired by `now_ms`. None is a missing key."""
    one, other = (None if each is None or 0 < each.expire_ms <= now_ms else each for each in (one, other))
    if one and other and (one.data, one.is_string) == (other.data, other.is_string):
        return True
    return _content(one, now_ms) == _content(other, now_ms)


def are_equal(one: Value | None, other: Value | None, now_ms: int, slack_ms: int = 0) -> bool:
    """Like have_same_content(), and their expiry times differ by at most `slack_ms`."""
    times_ms = [each.expire_ms for each in (one, other) if each and not 0 < each.expire_ms <= now_ms]
    is_close = not times_ms or max(times_ms) - min(times_ms) <= slack_ms
    return is_close and have_same_content(one, other, now_ms)


def _content(value: Value | None, now_ms: int) -> object:
    match record := None if value is None else value.record():
        case None:
            return None
        case bytes():
            return registers_or_string(record)
        case ListRecord(items):
            return [*items]
        case SetRecord(members):
            return {*members}
        case SortedSetRecord(members):
            return dict(members)
        case HashRecord():
            record = values.without_expired_fields(record, now_ms) if record.expiries else record
            return (dict(record.fields), dict(record.expiries or {})) if record.fields else None
        case StreamRecord():
            return _stream_content(record)
    return record.value_type().name, record.value_type().digest(record)


def _stream_content(stream: StreamRecord) -> object:
    """Leaves out the times, which a replay takes from its own clock."""
    groups = (
        (group.name, group.last_id, sorted((each.name, sorted(each.pending)) for each in group.consumers))
        for group in stream.groups
    )
    entries = [[id_, *items] for node in stream.nodes for id_, items in node.entries()]
    return entries, stream.last_id, sorted(groups)
