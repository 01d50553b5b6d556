"""The RDB encoding of streams: the listpack nodes (see stream_node.py), followed by the consumer groups."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from itertools import chain, islice
from struct import Struct
from typing import Final, Protocol

from starling.protocol.integers import parse_integer
from starling.protocol.rdb import codes, producers, versions
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.packed import AMBIGUOUS_BYTES_MIN, is_ambiguous, read_listpack, with_short_backlens
from starling.protocol.rdb.producers import ProducersRecord
from starling.protocol.rdb.records import StreamConsumerRecord, StreamGroupRecord, StreamRecord
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.rdb.stream_order import repair
from starling.protocol.stream_id import HALF_BITS, HALF_MAX, from_raw_id, make_id, raw_id

_ID_BYTES: Final = 16
_I64: Final = Struct("<q")

_DELETED: Final = 1
_SAME_FIELDS: Final = 2

_READS_UNKNOWN: Final = HALF_MAX
_GROUP_BYTES_MIN: Final = 5
_CONSUMER_BYTES_MIN: Final = 10
_PENDING_BYTES_MIN: Final = 16
_IDS_PER_STEP: Final = 1024

DUPLICATE_GROUP: Final = "Duplicated consumer group name"
DUPLICATE_CONSUMER: Final = "Duplicate stream consumer detected"
WRONG_OWNERS: Final = "Consumer entry not found in group global PEL, or global PEL entry without a consumer"


class Writer(Protocol):
    """The part of the RDB writer's interface that stream encoding uses."""

    out: bytearray
    version: int

    def length(self, size: int) -> None: ...

    def string(self, text: bytes) -> None: ...


class Source(Protocol):
    """The part of the RDB reader's interface that stream decoding uses.

    Each method raises UnexpectedEnd if the data runs out, so that an incremental reader can retry with more.
    """

    def length(self) -> int: ...

    def count(self, each_bytes: int) -> int: ...

    def string(self) -> bytes: ...

    def take(self, size: int) -> bytes: ...


# Nodes


def unpack_node(first_id: int, data: bytes) -> StreamNode:
    """Decodes a stream node from its listpack. Raises CorruptPayload."""
    return StreamNode.adopt(first_id, data) or _read_node(first_id, data)


def pack_node(node: StreamNode, version: int) -> bytes:
    """Returns a stream node's listpack for a server with this RDB version."""
    data = node.pack()
    is_affected = len(data) > AMBIGUOUS_BYTES_MIN and versions.has_short_backlens(version)
    return with_short_backlens(data) if is_affected else data


def is_ambiguous_node(node: StreamNode) -> bool:
    """Returns whether the result of pack_node() depends on the version."""
    return not node.fits(0, AMBIGUOUS_BYTES_MIN) and is_ambiguous(node.pack())


def _read_node(first_id: int, data: bytes) -> StreamNode:
    """Decodes a stream node (a block of entries) from its listpack, item by item. Raises CorruptPayload.

    Unlike the fast path, StreamNode.adopt(), it also accepts encodings that Redis would not write.
    """
    reader = _Items(read_listpack(data))
    live_count, deleted = reader.count(), reader.count()
    node = StreamNode(first_id, reader.take(reader.count()))
    if reader.integer() != 0:
        raise CorruptPayload("Stream node lacks the terminator of its master entry")
    while not reader.at_end():
        _unpack_entry(node, reader)
    if (node.live_count, node.count) != (live_count, live_count + deleted):
        raise CorruptPayload("Stream node with the wrong number of entries")
    return node


def _unpack_entry(node: StreamNode, reader: _Items) -> None:
    start = reader.at
    flags, ms, seq = reader.integer(), reader.integer(), reader.integer()
    if flags & _SAME_FIELDS:
        values = reader.take(len(node.names))
        items = tuple(chain.from_iterable(zip(node.names, values, strict=True)))
    else:
        items = reader.take(2 * reader.count())
    if reader.integer() != reader.at - 1 - start:
        raise CorruptPayload("Stream entry of the wrong size")
    node.append(_id_at(node.first_id, ms, seq), items, bool(flags & _DELETED))


def _id_at(first_id: int, ms: int, seq: int) -> int:
    return make_id(((first_id >> HALF_BITS) + ms) & HALF_MAX, (first_id + seq) & HALF_MAX)


class _Items:
    """A cursor over a listpack's items. A missing item or a malformed integer raises CorruptPayload."""

    __slots__ = ("at", "items")

    def __init__(self, items: list[bytes]) -> None:
        self.items = items
        self.at = 0

    def at_end(self) -> bool:
        return self.at == len(self.items)

    def take(self, size: int) -> tuple[bytes, ...]:
        start, self.at = self.at, self.at + size
        if self.at > len(self.items):
            raise CorruptPayload("Stream node cut short")
        return tuple(self.items[start : self.at])

    def integer(self) -> int:
        value = parse_integer(self.take(1)[0])
        if value is None:
            raise CorruptPayload("Stream node has a string where an integer is expected")
        return value

    def count(self) -> int:
        value = self.integer()
        if value < 0:
            raise CorruptPayload("Stream node with a negative number of entries")
        return value


# Whole streams


def stream_kind(record: StreamRecord, version: int) -> int:
    """Returns the RDB type in which to write a stream for a server with this RDB version."""
    if version < versions.REDIS_7_2:
        return codes.STREAM_LISTPACKS_2
    # The newest types include idempotency settings, which would override the server's own defaults.
    if version == versions.REDIS_8_8 and any(map(_released, record.groups)):
        return codes.STREAM_LISTPACKS_5
    if versions.has_producers(version) and _producers(record) is not None:
        return codes.STREAM_LISTPACKS_4
    return codes.STREAM_LISTPACKS_3


def _producers(record: StreamRecord) -> ProducersRecord | None:
    first = next(iter(record.nodes), None)
    return None if first is None else producers.from_node(first)


def detach_producers(record: StreamRecord, version: int) -> tuple[StreamRecord, bytes]:
    """Returns the stream to write in this RDB version, and the value of producers.AUX_FIELD or b""."""
    if version == versions.STARLING or versions.has_producers(version) or _producers(record) is None:
        return record, b""
    hidden, *nodes = record.nodes
    return replace(record, nodes=nodes), hidden.pack()


def attach_producers(record: StreamRecord, aux_value: bytes) -> None:
    """Reverses detach_producers(). Raises CorruptPayload."""
    hidden = unpack_node(0, aux_value)
    if producers.from_node(hidden) is None:
        raise CorruptPayload("invalid stream producers")
    record.nodes = [hidden, *(node for node in record.nodes if node.first_id)]


def _released(group: StreamGroupRecord) -> list[int]:
    """Returns the ids of the pending entries that XNACK has released, in the order of their release."""
    ids = [id_ for consumer in group.consumers if not consumer.name for id_ in consumer.pending]
    undelivered = {id_ for id_, delivered_ms, _ in group.pending if not delivered_ms} if ids else set()
    return [id_ for id_ in ids if id_ in undelivered]


def write_stream(writer: Writer, record: StreamRecord, kind: int = codes.STREAM_LISTPACKS_2) -> None:
    """Writes a stream in the RDB type that stream_kind() has chosen."""
    for _ in write_stream_in_steps(writer, record, kind):
        pass


def write_stream_in_steps(writer: Writer, record: StreamRecord, kind: int) -> Iterator[None]:
    """Like write_stream(), but yields after every few kilobytes."""
    state = _producers(record) if kind >= codes.STREAM_LISTPACKS_4 else None
    hidden = 0 if state is None else 1
    # Redis 8.8 refuses a node without live entries. The one with the id 0 is written for Starling only.
    nodes = [node for node in islice(record.nodes, hidden, None) if node.live_count or not node.first_id]
    writer.length(len(nodes))
    for node in nodes:
        writer.string(raw_id(node.first_id))
        writer.string(pack_node(node, writer.version))
        yield
    writer.length(record.length)
    for id_ in (record.last_id, record.first_id, record.max_deleted_id):
        _write_id(writer, id_)
    writer.length(record.entries_added)
    writer.length(len(record.groups))
    for group in record.groups:
        yield from _write_group(writer, group, kind)
    if kind >= codes.STREAM_LISTPACKS_4:
        _write_producers(writer, state or ProducersRecord())


def _write_group(writer: Writer, group: StreamGroupRecord, kind: int) -> Iterator[None]:
    writer.string(group.name)
    _write_id(writer, group.last_id)
    writer.length(_READS_UNKNOWN if group.entries_read is None else group.entries_read & HALF_MAX)
    writer.length(len(group.pending))
    for index, (id_, delivered_ms, deliveries) in enumerate(group.pending):
        writer.out += raw_id(id_)
        writer.out += _I64.pack(delivered_ms)
        writer.length(deliveries)
        if not index % _IDS_PER_STEP:
            yield
    released = _released(group) if kind == codes.STREAM_LISTPACKS_5 else []
    consumers = _without_released(group.consumers, set(released)) if released else group.consumers
    writer.length(len(consumers))
    for consumer in consumers:
        writer.string(consumer.name)
        writer.out += _I64.pack(consumer.seen_ms)
        if kind >= codes.STREAM_LISTPACKS_3:
            writer.out += _I64.pack(consumer.seen_ms if consumer.active_ms is None else consumer.active_ms)
        yield from _write_raw_ids(writer, consumer.pending)
    if kind == codes.STREAM_LISTPACKS_5:
        yield from _write_raw_ids(writer, released)


def _without_released(
    consumers: Collection[StreamConsumerRecord], released: set[int]
) -> list[StreamConsumerRecord]:
    """Returns the consumers without the released entries, and without the placeholder that owns those."""
    kept = [
        each if each.name else replace(each, pending=[id_ for id_ in each.pending if id_ not in released])
        for each in consumers
    ]
    return [each for each in kept if each.name or each.seen_ms or each.pending]


def _write_producers(writer: Writer, state: ProducersRecord) -> None:
    writer.length(state.duration_s)
    writer.length(state.size_max)
    writer.length(len(state.entries))
    for producer, entries in state.entries.items():
        writer.string(producer)
        writer.length(len(entries))
        for message, id_ in entries.items():
            writer.string(message)
            _write_id(writer, id_)
    writer.length(state.added)
    writer.length(state.duplicates)


def _write_raw_ids(writer: Writer, ids: Collection[int]) -> Iterator[None]:
    writer.length(len(ids))
    for index, id_ in enumerate(ids, 1):
        writer.out += raw_id(id_)
        if not index % _IDS_PER_STEP:
            yield
    yield


def _write_id(writer: Writer, id_: int) -> None:
    writer.length(id_ >> HALF_BITS)
    writer.length(id_ & HALF_MAX)


def read_stream(source: Source, kind: int) -> StreamRecord:
    """Reads a stream value whose RDB type byte is `kind`. Raises CorruptPayload."""
    nodes: dict[int, StreamNode] = {}
    for _ in range(source.length()):
        add_node(nodes, source)
    record = read_counters(source, kind, nodes)
    record.groups = [_read_group(source, kind) for _ in range(source.count(_GROUP_BYTES_MIN))]
    if len({group.name for group in record.groups}) != len(record.groups):
        raise CorruptPayload(DUPLICATE_GROUP)
    finish_stream(source, kind, record)
    return record


def read_counters(source: Source, kind: int, by_id: dict[int, StreamNode]) -> StreamRecord:
    """Reads what lies between the nodes and the groups, and returns the stream without groups."""
    nodes = [by_id[first_id] for first_id in sorted(by_id)]
    live_count = sum(node.live_count for node in nodes)
    length, last_id = source.length(), _read_id(source)
    if length != live_count:
        raise CorruptPayload("Stream length inconsistent with its nodes")
    if kind == codes.STREAM_LISTPACKS:
        first_id, max_deleted_id, entries_added = _first_live_id(nodes), 0, length
    else:
        first_id, max_deleted_id, entries_added = _read_id(source), _read_id(source), source.length()
    counts_reads = kind != codes.STREAM_LISTPACKS
    return StreamRecord(nodes, length, last_id, first_id, max_deleted_id, entries_added, [], counts_reads)


def finish_stream(source: Source, kind: int, record: StreamRecord) -> None:
    """Reads what follows the groups, and repairs the order of the ids."""
    if kind >= codes.STREAM_LISTPACKS_4 and (state := read_producers(source)) != ProducersRecord():
        # A hidden node may have passed through Redis as well, and is outdated if Redis has its own state.
        visible = (node for node in record.nodes if producers.from_node(node) is None)
        record.nodes = [producers.to_node(state), *visible]
    repair(record)


def read_producers(source: Source) -> ProducersRecord:
    state = ProducersRecord(source.length(), source.length())
    if not (1 <= state.duration_s <= producers.DURATION_MAX_S and 1 <= state.size_max <= producers.SIZE_MAX):
        raise CorruptPayload("Stream IDMP settings out of range")
    for _ in range(source.length()):
        producer = source.string()
        entries = {source.string(): _read_id(source) for _ in range(source.length())}
        if entries:
            state.entries[producer] = entries
    state.added, state.duplicates = (min(source.length(), producers.COUNT_MAX) for _ in range(2))
    return state


def add_node(nodes: dict[int, StreamNode], source: Source) -> None:
    """Reads a node, and files it under its first id."""
    raw = source.string()
    if len(raw) != _ID_BYTES:
        raise CorruptPayload("Stream node key entry is not the size of a stream ID")
    first_id = from_raw_id(raw)
    if first_id in nodes:
        raise CorruptPayload("Listpack re-added with existing key")
    nodes[first_id] = unpack_node(first_id, source.string())


def _first_live_id(nodes: list[StreamNode]) -> int:
    return next((id_ for node in nodes for id_, _ in node.entries()), 0)


def read_group_header(source: Source, kind: int) -> tuple[bytes, int, int | None]:
    """Returns a group's name, its last id and, if known, its entries-read counter."""
    name, last_id = source.string(), _read_id(source)
    counted = _READS_UNKNOWN if kind == codes.STREAM_LISTPACKS else source.length()
    return name, last_id, None if counted == _READS_UNKNOWN else counted


def read_pending(source: Source) -> tuple[int, int, int]:
    """Returns a pending entry's id, last delivery and delivery count."""
    return read_raw_id(source), _I64.unpack(source.take(8))[0], source.length()


def _read_group(source: Source, kind: int) -> StreamGroupRecord:
    name, last_id, entries_read = read_group_header(source, kind)
    pending = [read_pending(source) for _ in range(source.count(_PENDING_BYTES_MIN))]
    consumers = [_read_consumer(source, kind) for _ in range(source.count(_CONSUMER_BYTES_MIN))]
    if kind == codes.STREAM_LISTPACKS_5 and (released := _read_raw_ids(source)):
        unnamed = next((each for each in consumers if not each.name), None)
        if unnamed is None:
            consumers.insert(0, StreamConsumerRecord(b"", 0, released))
        else:
            unnamed.pending = [*released, *unnamed.pending]
    _check_group(pending, consumers)
    return StreamGroupRecord(name, last_id, entries_read, pending, consumers)


def _check_group(pending: list[tuple[int, int, int]], consumers: list[StreamConsumerRecord]) -> None:
    """Raises CorruptPayload unless each pending entry of a consumer group belongs to exactly one consumer.

    Duplicate entry ids and consumer names are rejected too.
    """
    ids = {id_ for id_, _, _ in pending}
    owned = [id_ for consumer in consumers for id_ in consumer.pending]
    if len(ids) != len(pending):
        raise CorruptPayload("Duplicated global PEL entry loading stream consumer group")
    if len({consumer.name for consumer in consumers}) != len(consumers):
        raise CorruptPayload(DUPLICATE_CONSUMER)
    if len(set(owned)) != len(owned):
        raise CorruptPayload("Duplicated consumer PEL entry loading a stream consumer group")
    if ids != set(owned):
        raise CorruptPayload(WRONG_OWNERS)


def read_consumer_header(source: Source, kind: int) -> tuple[bytes, int, int | None]:
    """Returns a consumer's name, its seen time and, if the type has one, its active time."""
    name, seen_ms = source.string(), _I64.unpack(source.take(8))[0]
    return name, seen_ms, _I64.unpack(source.take(8))[0] if kind >= codes.STREAM_LISTPACKS_3 else None


def _read_consumer(source: Source, kind: int) -> StreamConsumerRecord:
    name, seen_ms, active_ms = read_consumer_header(source, kind)
    return StreamConsumerRecord(name, seen_ms, _read_raw_ids(source), active_ms)


def _read_raw_ids(source: Source) -> list[int]:
    return [read_raw_id(source) for _ in range(source.count(_PENDING_BYTES_MIN))]


def _read_id(source: Source) -> int:
    return make_id(source.length(), source.length())


def read_raw_id(source: Source) -> int:
    return from_raw_id(source.take(_ID_BYTES))
