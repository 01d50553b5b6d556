"""Builds a large value while its part of an RDB file arrives, so that this part is never buffered whole.

The results equal those of the readers in dump.py, which are faster but need all bytes at once.
"""

from __future__ import annotations

from functools import partial

from starling.cluster.store.large_tables import add_arrived
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.field_table import FieldTable
from starling.cluster.store.values.hash import DUPLICATE_FIELDS, Hash
from starling.cluster.store.values.limits import Limits
from starling.cluster.store.values.list import List
from starling.cluster.store.values.member_table import MemberTable
from starling.cluster.store.values.ranking import Ranking
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.stream_groups import Group
from starling.cluster.store.values.stream_pending import Consumer
from starling.cluster.store.values.string import INT64_MAX, as_int64
from starling.cluster.store.values.types import Value
from starling.protocol.large_bytes import TRUSTED_FRACTION
from starling.protocol.rdb import codes, streams
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.large_strings import read_string
from starling.protocol.rdb.legacy import read_ziplist
from starling.protocol.rdb.module_data import load_large_fields, read_id, read_large_fields
from starling.protocol.rdb.own_formats import read_own
from starling.protocol.rdb.partial_reads import Reading, arrived, counted
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.value_types import declared_type, own_format

_INTEGER_BYTES_MAX = 20


def read_large(limits: Limits, source: Source, kind: int, producers: bytes) -> Reading[Value | None]:
    """Returns the value, or None for an empty collection. Raises CorruptPayload.

    `producers` is a stream's idempotency state, if the file has it in an auxiliary field.
    """
    if kind == codes.STRING:
        return (yield from read_string(source))
    if kind in codes.STREAMS:
        return (yield from _stream(source, kind, producers))
    if kind == codes.MODULE_2:
        name, version = yield from arrived(source, read_id)
        declared = declared_type(name, version)
        assert declared is not None
        if declared.loader is not None:
            return (yield from load_large_fields(declared.loader(version), source))
        return declared.load(version, (yield from read_large_fields(source)))
    if own := own_format(kind, source.version):
        return (yield from read_own(source, own))
    value: Value
    if kind == codes.SET:
        value = yield from _set(source, limits)
    elif kind == codes.ZSET_2:
        value = yield from _sorted_set(source, limits)
    elif kind in (codes.LIST_QUICKLIST, codes.LIST_QUICKLIST_2):
        value = yield from _list(source, kind)
    else:
        value = yield from _hash(source, kind, limits)
    return value if len(value) else None


def _fill(source: Source, table: MemberTable, kind: int, duplicates: str) -> Reading[None]:
    earliest_ms = (yield from arrived(source, Source.int64)) if kind == codes.HASH_METADATA else 0
    count = yield from arrived(source, Source.length)
    left = count // TRUSTED_FRACTION
    while left := add_arrived(source, table, kind, left, earliest_ms):
        yield
    table.reserve(count)
    left = count - count // TRUSTED_FRACTION
    while left := add_arrived(source, table, kind, left, earliest_ms):
        yield
    if len(table) != count:
        raise CorruptPayload(duplicates)


def _is_within(table: MemberTable, count_max: int, member_bytes_max: int) -> bool:
    """Whether the table is within the limits of a compact encoding, which can be set very high."""
    indexes = range(len(table))
    return len(table) <= count_max and all(len(table.member_at(at)) <= member_bytes_max for at in indexes)


def _list(source: Source, kind: int) -> Reading[List]:
    result = List()
    if kind == codes.LIST_QUICKLIST:
        yield from counted(source, lambda _: result.push(read_ziplist(source.string()), left=False))
    else:
        yield from counted(source, result.read_node)
    return result


def _set(source: Source, limits: Limits) -> Reading[Set]:
    result, table = Set(), MemberTable()
    yield from _fill(source, table, codes.SET, "Duplicate set members detected")
    if _is_within(table, limits.set_max_intset_entries, _INTEGER_BYTES_MAX):
        result.fill_from(table, limits)
    else:
        result.mark_converted()
        result.adopt(table)
    return result


def _sorted_set(source: Source, limits: Limits) -> Reading[SortedSet]:
    result, table = SortedSet(), Ranking()
    yield from _fill(source, table, codes.ZSET_2, "Duplicate zset members detected")
    result.mark_converted()
    result.adopt(table)
    if _is_within(table, limits.zset_max_listpack_entries, limits.zset_max_listpack_value):
        return SortedSet.from_items(result, limits)
    return result


def _hash(source: Source, kind: int, limits: Limits) -> Reading[Hash]:
    table = FieldTable()
    yield from _fill(source, table, kind, DUPLICATE_FIELDS)
    result = ExpiringHash() if table.next_ms() else Hash()
    result.mark_converted()
    result.adopt(table)
    longest = limits.hash_max_listpack_value
    if _is_within(table, limits.hash_max_listpack_entries, longest) and all(
        table.value_length_at(at) <= longest for at in range(len(table))
    ):
        packed = Hash.from_items(result.items(), limits)
        return ExpiringHash.of(packed, result.expiries) if isinstance(result, ExpiringHash) else packed
    return result


def _stream(source: Source, kind: int, producers: bytes) -> Reading[Stream]:
    nodes: dict[int, StreamNode] = {}
    yield from counted(source, partial(streams.add_node, nodes))
    record = yield from arrived(source, lambda _: streams.read_counters(source, kind, nodes))
    groups: dict[bytes, Group] = {}
    for _ in range((yield from arrived(source, Source.length))):
        name, last_id, read = yield from arrived(source, lambda _: streams.read_group_header(source, kind))
        if name in groups:
            raise CorruptPayload(streams.DUPLICATE_GROUP)
        groups[name] = Group(last_id, None if read is None else as_int64(read))
        yield from _fill_group(source, kind, groups[name])
    yield from arrived(source, lambda _: streams.finish_stream(source, kind, record))
    if producers:
        streams.attach_producers(record, producers)
    result = Stream.from_record(record)
    result.groups.update(groups)
    for group in () if record.counts_reads else groups.values():
        group.entries_read = result.entries_up_to(group.last_id)
    return result


def _fill_group(source: Source, kind: int, group: Group) -> Reading[None]:
    """Reads the pending entries and then their owners. stream_groups.py describes the unnamed consumer."""
    nobody = Consumer(b"", 0)

    def add_pending(source: Source) -> None:
        id_, delivered_ms, deliveries = streams.read_pending(source)
        group.pending.put(id_, nobody, delivered_ms, min(deliveries, INT64_MAX))

    def assign(consumer: Consumer, source: Source) -> None:
        id_ = streams.read_raw_id(source)
        pending = group.pending.get(id_)
        if pending is None or pending.consumer is not nobody:
            raise CorruptPayload(streams.WRONG_OWNERS)
        owner = consumer if consumer.name or pending.delivered_ms else group.unowned
        group.pending.put(id_, owner, pending.delivered_ms, pending.deliveries)
        owner.pending.add(id_)
        if owner is group.unowned:
            group.released[id_] = None

    unassigned = yield from counted(source, add_pending)
    consumers: dict[bytes, Consumer] = {}
    for _ in range((yield from arrived(source, Source.length))):
        name, seen_ms, active_ms = yield from arrived(
            source, lambda _: streams.read_consumer_header(source, kind)
        )
        if name in consumers:
            raise CorruptPayload(streams.DUPLICATE_CONSUMER)
        consumer = consumers[name] = group.add_consumer(name, seen_ms) if name or seen_ms else group.unowned
        consumer.active_ms = seen_ms if active_ms is None else active_ms
        unassigned -= yield from counted(source, partial(assign, consumer))
    if kind == codes.STREAM_LISTPACKS_5:
        unassigned -= yield from counted(source, partial(assign, consumers.get(b"", group.unowned)))
    if unassigned:
        raise CorruptPayload(streams.WRONG_OWNERS)
