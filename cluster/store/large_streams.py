"""Splits a large stream into commands that recreate it, for a slot migration or an AOF without a preamble.

RESTORE first creates the stream without entries, because only RESTORE can set the state of idempotent
producers and pending entries that have been deleted. XADD and XCLAIM then add the bulk of the data.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.stream_pending import PendingEntry
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.records import StreamGroupRecord, StreamRecord
from starling.protocol.stream_id import format_id

WHOLE_PENDING_MAX = 1024
"""A consumer group with at most this many pending entries is restored in one piece."""


def can_split(stream: Stream) -> bool:
    """Whether XSETID accepts the stream's counters. RESTORE can set any."""
    return stream.max_deleted_id <= stream.last_id and stream.length <= stream.entries_added <= INT64_MAX


def stream_commands(key: bytes, stream: Stream, version: int) -> Iterator[list[bytes]]:
    record = stream.record()
    nodes = list(record.nodes)
    producer_nodes = nodes[: stream.producers is not None]
    groups = [_restored_part(stream, group) for group in record.groups]
    empty = StreamRecord(producer_nodes, 0, 0, 0, 0, 0, groups)
    yield [b"RESTORE", key, b"0", dump_payload(empty, compress=False, version=version)]
    for node in nodes[len(producer_nodes) :]:
        for id_, fields in node.entries():
            yield [b"XADD", key, format_id(id_), *fields]
    counters = [b"ENTRIESADDED", b"%d" % record.entries_added]
    yield [
        b"XSETID",
        key,
        format_id(record.last_id),
        *counters,
        b"MAXDELETEDID",
        format_id(record.max_deleted_id),
    ]
    for name, group in stream.sorted_groups():
        for each in group.listed() if len(group.pending) > WHOLE_PENDING_MAX else ():
            if _can_claim(stream, each):
                delivery = [b"TIME", b"%d" % each.delivered_ms, b"RETRYCOUNT", b"%d" % each.deliveries]
                claim = [b"XCLAIM", key, name, each.consumer.name, b"0", format_id(each.id_)]
                yield [*claim, *delivery, b"JUSTID", b"FORCE"]


def _can_claim(stream: Stream, pending: PendingEntry) -> bool:
    """XCLAIM needs an entry that still exists and a consumer with a name."""
    return bool(pending.consumer.name) and stream.has(pending.id_)


def _restored_part(stream: Stream, group: StreamGroupRecord) -> StreamGroupRecord:
    """Returns a group without the pending entries that XCLAIM will recreate."""
    if len(group.pending) <= WHOLE_PENDING_MAX:
        return group
    kept = {each.id_ for each in stream.groups[group.name].listed() if not _can_claim(stream, each)}
    consumers = [
        replace(each, pending=[id_ for id_ in each.pending if id_ in kept]) for each in group.consumers
    ]
    return replace(group, pending=[each for each in group.pending if each[0] in kept], consumers=consumers)
