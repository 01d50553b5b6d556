"""Plain data classes for the values in RDB files and DUMP payloads.

A record's `encoding` field is an OBJECT ENCODING name, such as listpack. The RDB reader sets it to the format
that it found, and the RDB writer uses it to select the format. Lists have no such field because they are
always quicklists.

Source: https://github.com/sripathikrishnan/redis-rdb-tools/wiki/Redis-RDB-Dump-File-Format
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Final, TypeAlias

from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.rdb.versions import REDIS_7_0
from starling.protocol.values import mutable

if TYPE_CHECKING:
    from starling.protocol.value_types import DeclaredValue

RDB_VERSION: Final = REDIS_7_0
"""The RDB version that Starling writes unless the reader is known to be a newer server."""

FIELD_EXPIRY_MAX_MS: Final = (1 << 46) - 1
"""The latest possible expiry of a hash field, in unix milliseconds (in the year 4199).

Valkey allows later times. They are loaded as this one.
"""


PLAIN_BYTES = 1 << 30


@mutable
class ListRecord:
    """A list value in an RDB file or DUMP payload.

    An item of at least `plain_bytes` bytes is written as a quicklist node of its own instead of in a
    listpack.
    """

    items: Collection[bytes]
    plain_bytes: int = PLAIN_BYTES


@mutable
class SetRecord:
    """A set. `encoding` is intset, hashtable, or listpack (Redis 7.2 and later; read but never written)."""

    members: list[bytes]
    encoding: str = "hashtable"


@mutable
class HashRecord:
    """A hash. `encoding` is listpack, listpackex or hashtable.

    `expiries` maps the fields with a TTL to unix milliseconds. It is None for a hash that never had one.
    """

    fields: Mapping[bytes, bytes]
    encoding: str = "hashtable"
    expiries: Mapping[bytes, int] | None = None


@mutable
class SortedSetRecord:
    """A sorted set, as (member, score) pairs in ascending order. `encoding` is listpack or skiplist."""

    members: list[tuple[bytes, float]]
    encoding: str = "skiplist"


@mutable
class StreamConsumerRecord:
    """A stream consumer, with the time it was last seen (unix milliseconds) and its pending entry ids.

    `active_ms` is when it last got an entry, or -1. It is None in Redis 7.0's format, and the seen time then
    stands for it.
    """

    name: bytes
    seen_ms: int
    pending: Collection[int]
    active_ms: int | None = None


@mutable
class StreamGroupRecord:
    """A consumer group. `entries_read` is None if unknown.

    `pending` holds (id, last delivery in unix milliseconds, delivery count) for each pending entry. Entries
    released by XNACK have the delivery time 0 and belong to a consumer with an empty name.
    """

    name: bytes
    last_id: int
    entries_read: int | None
    pending: Collection[tuple[int, int, int]]
    consumers: Collection[StreamConsumerRecord]


@mutable
class StreamRecord:
    """A stream value in an RDB file or DUMP payload.

    `counts_reads` is False for the format before Redis 7.0, whose consumer groups have no entries-read
    counter. The first of `nodes` may be the hidden node that producers.py describes. `was_damaged` means that
    the reader has repaired ids which no sequence of commands produces.
    """

    nodes: Collection[StreamNode]
    length: int
    last_id: int
    first_id: int
    max_deleted_id: int
    entries_added: int
    groups: Collection[StreamGroupRecord]
    counts_reads: bool = True
    was_damaged: bool = False


Record: TypeAlias = (
    "bytes | ListRecord | SetRecord | HashRecord | SortedSetRecord | StreamRecord | DeclaredValue"
)
"""A value of a declared type is its own record."""
