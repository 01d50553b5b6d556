"""The stream type: entries ordered by id, grouped into nodes of about a hundred as in Redis.

The nodes match Redis byte for byte (stream-node-max-entries, stream-node-max-bytes, and deleted entries that
stay until their node is removed). Clients can observe them: approximate trimming removes whole nodes, and
DUMP exposes them. Appending is O(1) and finding an id is O(log N).

Source: https://redis.io/docs/latest/develop/data-types/streams/
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final, Protocol

from starling.cluster.store.values.radix_tree import added_tree_nodes, radix_tree_nodes
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.stream_groups import Group
from starling.cluster.store.values.stream_pending import Consumer
from starling.cluster.store.values.stream_producers import Producers
from starling.cluster.store.values.stream_rdb import (
    read_group,
    read_id,
    read_nodes,
    write_group,
    write_id,
    write_nodes,
)
from starling.cluster.store.values.string import INT64_MAX, as_int64
from starling.cluster.store.values.views import BATCH, Computed
from starling.protocol.rdb import codes
from starling.protocol.rdb.decode import has_producers
from starling.protocol.rdb.records import (
    StreamConsumerRecord,
    StreamGroupRecord,
    StreamRecord,
)
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.rdb.stream_order import last_ordered_id
from starling.protocol.rdb.streams import is_ambiguous_node
from starling.protocol.rdb.versions import REDIS_7_2
from starling.protocol.rdb.writer import Writer
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import Reply
from starling.protocol.stream_id import HALF_MAX, ID_MAX, format_id

NODE_BYTES_MAX: Final = 1 << 30
"""The hard size limit of a stream node (a listpack of entries) and of one entry, whatever the
configuration.
"""

_NODES_COUNTED_MAX: Final = 32
"""After a trim of more nodes than this, XINFO STREAM counts the radix tree anew."""
_PENDING_BYTES = 56
_SMALL_NODE_BYTES = 5000
_DELIVERY: Final = attrgetter("id_", "delivered_ms", "deliveries")
_NODES_PER_SIGNAL_CHECK: Final = 512

Items = tuple[bytes, ...]
"""The content of a stream entry: a tuple of alternating fields and values."""


class NodeLimits(Protocol):
    """The stream-node-max-entries and stream-node-max-bytes directives. 0 means no limit."""

    @property
    def stream_node_max_entries(self) -> int: ...

    @property
    def stream_node_max_bytes(self) -> int: ...


class Trim:
    """A trim request: keep at most `length_max` entries or, if that is None, the entries from `id_min` on.

    If `exact` is False, only whole nodes are removed, and at most `limit` entries (0 for no limit).
    """

    __slots__ = ("by_length", "exact", "id_min", "length_max", "limit")

    def __init__(self, length_max: int | None, id_min: int = 0, exact: bool = True, limit: int = 0) -> None:
        self.by_length = length_max is not None
        self.length_max = 0 if length_max is None else length_max
        self.id_min = id_min
        self.exact = exact
        self.limit = limit


class Stream:
    """A Redis stream. `first_id` is 0 while it is empty, and `entries_added` counts all entries ever
    appended, up to the 64 bits that an RDB file has for it.

    `wakeups` counts the events that wake blocked readers in Redis: an append or a destroyed group.
    `producers` is the deduplication state of idempotent XADD, or None until that is used.
    """

    __slots__ = (
        "_nodes",
        "_tree_nodes",
        "entries_added",
        "first_id",
        "groups",
        "last_id",
        "length",
        "max_deleted_id",
        "producers",
        "wakeups",
    )

    def __init__(self) -> None:
        self._nodes: list[StreamNode] = []
        self._tree_nodes = 0
        """The result of tree_nodes(), which is kept up to date from its first call on, or 0."""
        self.length = 0
        self.first_id = 0
        self.last_id = 0
        self.max_deleted_id = 0
        self.entries_added = 0
        self.wakeups = 0
        self.groups: dict[bytes, Group] = {}
        self.producers: Producers | None = None

    def __len__(self) -> int:
        return self.length

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports."""
        return "stream"

    # Reading

    def range(
        self, low: int, high: int, most: int = -1, *, reverse: bool = False
    ) -> Iterator[tuple[int, Items]]:
        """Yields the entries with ids from `low` to `high` inclusive, highest first if `reverse`.

        A non-negative `most` caps their number. The stream must not change during the iteration.
        """
        limit = most
        for index in self._node_indexes(low, high, reverse):
            if not limit:
                break
            found = self._nodes[index].entries(low, high, limit, reverse)
            yield from found
            limit -= len(found) if limit > 0 else 0

    def range_reply(self, low: int, high: int, limit: int = -1, reverse: bool = False) -> list[Reply]:
        """Returns up to `limit` entries (all if negative) from `low` to `high`, as an XRANGE reply."""
        return [[format_id(id_), [*items]] for id_, items in self.range(low, high, limit, reverse=reverse)]

    def add_range(self, out: ReplyBuilder, low: int, high: int, limit: int, reverse: bool) -> None:
        """Adds the array that range_reply() returns to a reply."""
        mark = out.begin_array()
        out.end_array(mark, self.add_entries(out, low, high, limit, reverse))

    def add_entries(self, out: ReplyBuilder, low: int, high: int, limit: int, reverse: bool) -> int:
        """Adds the elements of that array to a reply, and returns their number."""
        if low > high or not self._nodes:
            return 0
        first = self._node_index(low)
        last = first if high == low else self._node_index(high)
        count = 0
        for step in range(last - first + 1):
            node = self._nodes[last - step if reverse else first + step]
            count += node.add_entries(out, low, high, limit - count if limit >= 0 else -1, reverse)
            if count == limit:
                break
            if step % _NODES_PER_SIGNAL_CHECK == _NODES_PER_SIGNAL_CHECK - 1:
                handle_signals()
        return count

    def id_after(self, id_: int) -> int:
        """Returns the id of the first entry after `id_`, or 0 if there is none."""
        if id_ < ID_MAX and self._nodes:
            for index in range(self._node_index(id_ + 1), len(self._nodes)):
                node = self._nodes[index]
                found = node.first_from(id_ + 1)
                if found:
                    return found
        return 0

    def has(self, id_: int) -> bool:
        """Returns whether an entry with this id exists."""
        if not id_ or not self._nodes:
            return False
        node = self._nodes[self._node_index(id_)]
        return node.first_from(id_) == id_

    def _node_indexes(self, low: int, high: int, reverse: bool) -> Sequence[int]:
        """Returns the indexes of the stream nodes that may hold ids from `low` to `high`."""
        if low > high or not self._nodes:
            return ()
        first, last = self._node_index(low), self._node_index(high)
        return range(last, first - 1, -1) if reverse else range(first, last + 1)

    def _node_index(self, id_: int) -> int:
        """Returns the index of the stream node (block of entries) that would hold `id_`.

        That is the last node that starts at or below `id_`, or node 0 if there is none.
        """
        nodes, low, high = self._nodes, 0, len(self._nodes)
        if high > 1:
            node = nodes[high - 1]
            if node.first_id <= id_:  # Most requests concern the newest entries.
                return high - 1
        while high - low > 1:
            middle = (low + high) // 2
            node = nodes[middle]
            if node.first_id <= id_:
                low = middle
            else:
                high = middle
        return low

    def entry(self, id_: int) -> Items | None:
        """Returns the fields and values of the entry with this id, or None."""
        if not self._nodes:
            return None
        node = self._nodes[self._node_index(id_)]
        found = node.entries(id_, id_, 1)
        return found[0][1] if found else None

    def last_live_id(self) -> int:
        """Returns the id of the last entry that is not deleted, or 0 if there is none."""
        for index in range(len(self._nodes) - 1, -1, -1):
            node = self._nodes[index]
            if node.live_count:
                return node.outermost_id(last=True)
        return 0

    def lowest_id(self) -> int:
        """Returns the first stored id, even if its entry is marked as deleted, or ID_MAX if none."""
        if not self._nodes:
            return ID_MAX
        node = self._nodes[0]
        return node.first_id

    def sorted_groups(self) -> list[tuple[bytes, Group]]:
        """Returns the consumer groups sorted by name, the order in which Redis lists them."""
        return sorted(self.groups.items())

    # Writing

    def append(self, id_: int, items: Items, limits: NodeLimits) -> None:
        """Appends an entry, whose id must be above `last_id`. Raises OverflowError if it is too large."""
        more_bytes = 0
        for item in items:
            more_bytes += len(item)
        if more_bytes > NODE_BYTES_MAX:
            raise OverflowError
        nodes = self._nodes
        node = nodes[-1] if nodes else None
        while node is not None and id_ <= node.first_id:
            # XSETID has lowered the last id below a node of deleted entries, which must not follow this one.
            self._remove_node(len(nodes) - 1)
            node = nodes[-1] if nodes else None
        if node is None or _is_full(node, more_bytes, limits):
            if node is not None:
                node.shrink()
            node = StreamNode(id_, items[::2])
            nodes.append(node)
            if self._tree_nodes:
                self._tree_nodes += added_tree_nodes(nodes, len(nodes) - 1)
        node.append(id_, items)
        self.length += 1
        if self.entries_added < HALF_MAX:
            self.entries_added += 1
        self.wakeups += 1
        self.last_id = id_
        if self.length == 1:
            self.first_id = id_

    def delete(self, ids: Iterable[int]) -> int:
        """Deletes entries by id and returns how many existed."""
        deleted = 0
        first_deleted = False
        for id_ in ids:
            if self._delete_one(id_):
                deleted += 1
                first_deleted = first_deleted or id_ == self.first_id
                self.max_deleted_id = max(self.max_deleted_id, id_)
        if first_deleted or not self.length:
            self._find_first()
        return deleted

    def trim(self, trim: Trim) -> int:
        """Removes the oldest entries according to `trim`, a MAXLEN or MINID request, and returns how many."""
        deleted = whole_nodes = 0
        for node in self._nodes:
            if trim.by_length and self.length <= trim.length_max:
                break
            live_count = node.live_count
            if trim.limit and deleted + live_count > trim.limit:
                break
            if not self._can_remove_node(node, trim, 0):
                if trim.exact:
                    deleted += self._trim_within(node, trim)
                break
            whole_nodes += 1
            self.length -= live_count
            deleted += live_count
        if whole_nodes > _NODES_COUNTED_MAX or (whole_nodes and not self._tree_nodes):
            del self._nodes[:whole_nodes]
            self._tree_nodes = 0
        else:
            for _ in range(whole_nodes):
                self._remove_node(0)
        if deleted or not self.length:
            self._find_first()
        return deleted

    def free_some(self, count: int) -> None:
        """Frees up to `count` items, as one step of lazily freeing a deleted stream.

        The consumer groups' pending entries go first, and then the stream's own entries.
        """
        for group in self.groups.values():
            if group.free_some(count):
                return
        self.trim(Trim(max(0, self.length - count)))

    def _can_remove_node(self, node: StreamNode, trim: Trim, removed: int) -> bool:
        """Returns whether the MAXLEN or MINID request `trim` removes all entries of `node`, a block of
        entries.

        `removed` counts the entries before this node that will be trimmed but are still included in
        `self.length`.
        """
        if trim.by_length:
            return self.length - removed - node.live_count >= trim.length_max
        return node.last_id < trim.id_min

    def trimmable_ids(self, trim: Trim, *, acknowledged: bool) -> list[int]:
        """Returns the ids of the entries that the MAXLEN or MINID request `trim` would remove, without
        removing them.

        With `acknowledged`, it skips the entries that some consumer group has yet to read or acknowledge.
        """
        read_by_all = min((group.last_id for group in self.groups.values()), default=ID_MAX)
        found: list[int] = []
        for node in self._nodes:
            if trim.by_length and self.length - len(found) <= trim.length_max:
                break
            if (trim.limit and len(found) + node.live_count > trim.limit) or (
                acknowledged and node.first_id > read_by_all
            ):
                break
            is_whole_node = self._can_remove_node(node, trim, len(found))
            if not is_whole_node and not trim.exact:
                break
            for id_, _ in node.entries():
                if self.length - len(found) <= trim.length_max if trim.by_length else id_ >= trim.id_min:
                    break
                if not (acknowledged and self.is_needed(id_)):
                    found.append(id_)
            if not is_whole_node and not trim.by_length:
                break
        return found

    def _trim_within(self, node: StreamNode, trim: Trim) -> int:
        """Applies a MAXLEN or MINID request inside one stream node (a block of entries). Returns the number
        deleted.

        As in Redis, the entries are only marked as deleted, and the node stays even if no live entry remains.
        """
        if trim.by_length:
            deleted = node.trim(self.length - trim.length_max, ID_MAX)
        else:
            deleted = node.trim(node.live_count, trim.id_min)
        self.length -= deleted
        return deleted

    def _delete_one(self, id_: int) -> bool:
        if not self._nodes:
            return False
        index = self._node_index(id_)
        node = self._nodes[index]
        if not node.delete(id_):
            return False
        if not node.live_count:
            self._remove_node(index)
        self.length -= 1
        return True

    def _remove_node(self, index: int) -> None:
        if self._tree_nodes:
            self._tree_nodes -= added_tree_nodes(self._nodes, index)
        del self._nodes[index]

    def _find_first(self) -> None:
        self.first_id = 0
        for node in self._nodes:
            if node.live_count:
                self.first_id = node.outermost_id(last=False)
                return

    # Consumer group progress

    def is_needed(self, id_: int) -> bool:
        """Returns whether any group has yet to read or acknowledge the entry."""
        for group in self.groups.values():  # noqa: SIM110 - a generator is slow in the compiled build
            if id_ > group.last_id or group.pending.has(id_):
                return True
        return False

    def entries_up_to(self, id_: int) -> int | None:
        """Returns how many entries were ever added up to an id, or None if deletions make that unknown."""
        if not self.entries_added:
            return 0
        if id_ == self.last_id or (not self.length and id_ < self.last_id):
            return self.entries_added
        if id_ > self.last_id or 0 < id_ < self.max_deleted_id:
            return None
        if self.max_deleted_id == 0 or self.max_deleted_id < self.first_id:
            if id_ < self.first_id:
                return self.entries_added - self.length
            if id_ == self.first_id:
                return self.entries_added - self.length + 1
        return None

    def has_no_gaps_from(self, id_: int) -> bool:
        """Returns whether XDEL has left no gap at or after this id."""
        return not self.length or self.max_deleted_id == 0 or id_ > self.max_deleted_id

    def lag(self, group: Group) -> int | None:
        """Returns how many entries have not been delivered to a group yet, or None if that is unknown."""
        if not self.entries_added or not self.length:
            return 0
        if group.last_id < self.first_id and self.max_deleted_id < self.first_id:
            return self.length  # Entries that were trimmed before the group read them do not count.
        if group.entries_read is not None and self.has_no_gaps_from(group.last_id):
            return _wrapped(self.entries_added - group.entries_read)
        read = self.entries_up_to(group.last_id)
        return None if read is None else _wrapped(self.entries_added - read)

    def advance(self, group: Group, id_: int) -> None:
        """Advances a group's last-delivered id and its read counter to an entry being delivered."""
        # The counter can only step forward if no entry since the last delivery was trimmed or deleted.
        last_id = group.last_id
        if group.entries_read is not None and last_id >= self.first_id and self.has_no_gaps_from(last_id):
            group.entries_read = _wrapped(group.entries_read + 1)
        elif self.entries_added:
            read = self.entries_up_to(id_)
            group.entries_read = None if read is None else _wrapped(read)
        group.last_id = id_

    # The whole stream

    def node_ids(self) -> list[int]:
        """Returns the first id of each stream node. These are the keys of Redis's radix tree."""
        return [node.first_id for node in self._nodes]

    def node_count(self) -> int:
        return len(self._nodes)

    def tree_nodes(self) -> int:
        """Returns `radix-tree-nodes` of XINFO STREAM."""
        if not self._tree_nodes:
            self._tree_nodes = radix_tree_nodes(self.node_ids())
        return self._tree_nodes

    def copy(self) -> Stream:
        """Returns an independent stream with the same entries, groups and deduplication state."""
        result = Stream()
        result._nodes = [node.copy() for node in self._nodes]
        result.length, result.entries_added = self.length, self.entries_added
        result.first_id, result.last_id, result.max_deleted_id = (
            self.first_id,
            self.last_id,
            self.max_deleted_id,
        )
        result.groups = {name: group.copy() for name, group in self.groups.items()}
        result.producers = None if self.producers is None else self.producers.copy()
        return result

    def rdb_type(self, version: int) -> int:
        """Returns write_rdb()'s type for this RDB version, or -1 if only record() can describe the stream."""
        for group in self.groups.values():
            if group.released:
                return -1
        return codes.STREAM_LISTPACKS_3 if version >= REDIS_7_2 else codes.STREAM_LISTPACKS_2

    def is_ambiguous(self) -> bool:
        """Returns whether servers disagree on the listpack of any node (see protocol/rdb/packed.py)."""
        return any(map(is_ambiguous_node, self._nodes))

    def exceeds(self, size: int) -> bool:
        """Returns whether the entries and pending entries take more than about `size` bytes."""
        return _exceeds(self, size)

    def write_rdb(self, writer: Writer) -> None:
        """Writes the stream in the format of rdb_type(), without the state of idempotent producers."""
        write_nodes(writer, self._nodes)
        writer.length(self.length)
        write_id(writer, self.last_id)
        write_id(writer, self.first_id)
        write_id(writer, self.max_deleted_id)
        writer.length(self.entries_added)
        writer.length(len(self.groups))
        for name, group in self.sorted_groups():
            writer.string(name)
            write_group(writer, group, writer.version >= REDIS_7_2)

    @staticmethod
    def from_rdb(source: Source, rdb_type: int, _limits: object) -> Stream | None:
        """Reads a stream. Returns None, having read nothing, to leave an unusual one to from_record()."""
        result, start = Stream(), source.position
        if result._read_rdb(source, rdb_type == codes.STREAM_LISTPACKS_3) and not has_producers(source):
            return result
        source.position = start
        return None

    def _read_rdb(self, source: Source, has_active_time: bool) -> bool:
        nodes = read_nodes(source)
        if nodes is None:
            return False
        self._nodes = nodes
        for node in nodes:
            self.length += node.live_count
        if source.length() != self.length:
            return False
        self.last_id = read_id(source)
        last_live_id = last_ordered_id(nodes)
        if last_live_id is None or last_live_id > self.last_id:
            return False
        self.first_id = read_id(source)
        self.max_deleted_id = read_id(source)
        self.entries_added = source.length()
        for _ in range(source.count(1)):
            name = source.string()
            group = read_group(source, has_active_time)
            if group is None or name in self.groups:
                return False
            self.groups[name] = group
        return True

    def record(self) -> StreamRecord:
        """Returns a StreamRecord for RDB encoding, which is valid until the stream changes."""
        return StreamRecord(
            self._nodes if self.producers is None else [self.producers.node(), *self._nodes],
            self.length,
            self.last_id,
            self.first_id,
            self.max_deleted_id,
            self.entries_added,
            [_group_record(name, group) for name, group in self.sorted_groups()],
        )

    @classmethod
    def from_record(cls, record: StreamRecord) -> Stream:
        """Builds a stream from a decoded RDB record, whose blocks of entries it reuses uncopied."""
        result = cls()
        for node in record.nodes:
            producers = Producers.from_node(node)
            if producers is None:
                result._nodes.append(node)
            else:
                result.producers = producers
        result.length, result.entries_added = record.length, record.entries_added
        result.first_id, result.last_id = record.first_id, record.last_id
        result.max_deleted_id = record.max_deleted_id
        for group in record.groups:
            result.groups[group.name] = _group(group)
        if not record.counts_reads:
            for restored in result.groups.values():
                restored.entries_read = result.entries_up_to(restored.last_id)
        return result


def _wrapped(count: int) -> int:
    """Returns as_int64(count), without its arithmetic on large integers in the usual case."""
    return count if 0 <= count <= INT64_MAX else as_int64(count)


def _is_full(node: StreamNode, more_bytes: int, limits: NodeLimits) -> bool:
    entries_max, bytes_max = limits.stream_node_max_entries, limits.stream_node_max_bytes
    if not 0 < bytes_max <= NODE_BYTES_MAX:
        bytes_max = NODE_BYTES_MAX
    return 0 < entries_max <= node.count or not node.fits(more_bytes, bytes_max)


def _exceeds(stream: Stream, size: int) -> bool:
    for group in stream.groups.values():
        size -= (len(group.pending) + len(group.consumers)) * _PENDING_BYTES
    for node in stream._nodes:
        # The pure-Python build knows an upper bound of a node's size, and is slow to find the exact one.
        bound = _SMALL_NODE_BYTES
        while not node.fits(0, bound):
            bound *= 2
        size -= bound
        if size < 0:
            break
    return size < 0


def _owned_ids(group: Group, consumer: Consumer) -> Collection[int]:
    if len(group.pending) <= BATCH:
        return consumer.pending.ids()
    return Computed(len(consumer.pending), lambda: map(attrgetter("id_"), group.listed(consumer)))


def _group_record(name: bytes, group: Group) -> StreamGroupRecord:
    consumers, released = group.sorted_consumers(), list(group.released)
    if released and b"" not in group.consumers:
        consumers.insert(0, Consumer(b"", group.unowned.seen_ms))
    pending = Computed(len(group.pending), lambda: map(_DELIVERY, group.listed()))
    return StreamGroupRecord(
        name,
        group.last_id,
        group.entries_read,
        pending if len(pending) > BATCH else [*pending],
        [
            StreamConsumerRecord(
                consumer.name,
                consumer.seen_ms,
                _owned_ids(group, consumer) if consumer.name else released + consumer.pending.ids(),
                consumer.active_ms,
            )
            for consumer in consumers
        ],
    )


def _group(record: StreamGroupRecord) -> Group:
    read = record.entries_read
    result = Group(record.last_id, None if read is None else as_int64(read))
    delivered = {id_: (at_ms, deliveries) for id_, at_ms, deliveries in record.pending}
    for each in record.consumers:
        is_unowned = not each.name and each.seen_ms == result.unowned.seen_ms
        consumer = result.unowned if is_unowned else result.add_consumer(each.name, each.seen_ms)
        consumer.active_ms = each.seen_ms if each.active_ms is None else each.active_ms
        for id_ in each.pending:
            at_ms, deliveries = delivered[id_]
            owner = consumer if each.name or at_ms else result.unowned
            result.assign(id_, owner, at_ms, min(deliveries, INT64_MAX))
    return result
