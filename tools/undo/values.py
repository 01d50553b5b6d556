"""A key's value in the form in which the undo keeps it, and the comparison of two values."""

from __future__ import annotations

from typing import NamedTuple

from starling.cluster.store.digest import registers_or_string
from starling.cluster.store.dump import restore
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.stream import Stream
from starling.protocol.rdb.decode import parse_payload
from starling.protocol.rdb.records import Record, StreamRecord


class Value(NamedTuple):
    """`data` is a DUMP payload, or a string itself. `weight` estimates its memory. No TTL is 0."""

    data: bytes
    expire_ms: int
    weight: int
    is_string: bool = False
    has_links: bool = False

    def record(self) -> Record:
        return self.data if self.is_string else parse_payload(self.data, checksum=False)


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
    """The server's own types read a payload several times as fast as records do."""
    if value is None:
        return None
    match held := value.data if value.is_string else restore(value.data, checksum=False, repairs=True):
        case bytes() | bytearray():
            return registers_or_string(held)
        case List():
            return [*held]
        case Set():
            return {*held}
        case SortedSet():
            return dict(iter(held))
        case Hash():
            expiries = {}
            if isinstance(held, ExpiringHash):
                held.purge(now_ms)
                expiries = dict(held.expiries)
            flat = held.flat()
            return (dict(zip(flat[::2], flat[1::2], strict=True)), expiries) if flat else None
        case Stream():
            return _stream_content(held.record())
    return held.value_type().name, held.value_type().digest(held)


def _stream_content(stream: StreamRecord) -> object:
    """Leaves out the times, which a replay takes from its own clock."""
    groups = (
        (group.name, group.last_id, sorted((each.name, sorted(each.pending)) for each in group.consumers))
        for group in stream.groups
    )
    entries = [[id_, *items] for node in stream.nodes for id_, items in node.entries()]
    return entries, stream.last_id, sorted(groups)
