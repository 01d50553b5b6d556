"""A stream: entries in the order of their ids, in nodes of about a hundred, as Redis keeps them.

The nodes are Redis's to the byte (stream-node-max-entries, stream-node-max-bytes, deleted entries that stay
until their node goes), because a client can see them: approximate trimming removes whole nodes, and DUMP
shows them. Appending is O(1), finding an id O(log N).

Source: https://redis.io/docs/latest/develop/data-types/streams/
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, Protocol

from starling.cluster.store.values.stream_groups import Consumer, Group, PendingEntry
from starling.cluster.store.values.stream_producers import Producers
from starling.cluster.store.values.string import as_int64
from starling.protocol.rdb.records import (
    StreamConsumerRecord,
    StreamGroupRecord,
    StreamRecord,
)
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.resp.types import Reply
from starling.protocol.stream_id import ID_MAX

NODE_BYTES_MAX: Final = 1 << 30
"""What a node, and what one entry, may hold, whatever the options say."""

Items = tuple[bytes, ...]
"""Fields and values in turn."""


class NodeLimits(Protocol):
    """The directives of the same names; 0 is no limit."""

    @property
    def stream_node_max_entries(self) -> int: ...

    @property
    def stream_node_max_bytes(self) -> int: ...


class Trim:
    """What to keep: at most `length_max` entries, or (where that is None) those from `id_min` on.

    `exact` is False to remove whole nodes only, and no more than `limit` entries (0: as many as there are).
    """

    __slots__ = ("by_length", "exact", "id_min", "length_max", "limit")

    def __init__(self, length_max: int | None, id_min: int = 0, exact: bool = True, limit: int = 0) -> None:
        self.by_length = length_max is not None
        self.length_max = 0 if length_max is None else length_max
        self.id_min = id_min
        self.exact = exact
        self.limit = limit


class Stream:
    """`first_id` is 0 while there are no entries; `entries_added` counts what was ever appended.

    `wakeups` counts what Redis wakes those for who wait for entries: one was appended, or a group destroyed.
    `producers` is None until one names itself.
    """

    __slots__ = (
        "_nodes",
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
        """As OBJECT ENCODING names it."""
        return "stream"

    # Reading

    def range(
        self, low: int, high: int, most: int = -1, *, reverse: bool = False
    ) -> Iterator[tuple[int, Items]]:
        """The entries between two ids, both included: all, or the first `most` where that is not negative;
        in `reverse`, the highest first. The stream must not change meanwhile."""
        for place in self._places(low, high, reverse):
            if not most:
                break
            found = self._nodes[place].entries(low, high, most, reverse)
            yield from found
            most -= len(found) if most > 0 else 0

    def range_reply(self, low: int, high: int, most: int = -1, reverse: bool = False) -> list[Reply]:
        """The same entries as range() has, the way clients see them."""
        shown: list[Reply] = []
        for place in self._places(low, high, reverse):
            left = most - len(shown) if most >= 0 else -1
            if not left:
                break
            node = self._nodes[place]
            shown += node.range_reply(low, high, left, reverse)
        return shown

    def _places(self, low: int, high: int, reverse: bool) -> Sequence[int]:
        """Of the nodes that may have entries between two ids."""
        if low > high or not self._nodes:
            return ()
        first, last = self._place(low), self._place(high)
        return range(last, first - 1, -1) if reverse else range(first, last + 1)

    def _place(self, id_: int) -> int:
        """The place of the node that an id belongs to: the last that does not begin above it.

        The first node may also have entries below its own id: it stays when it has only deleted ones, and
        then XSETID can go back.
        """
        nodes, low, high = self._nodes, 0, len(self._nodes)
        while high - low > 1:
            middle = (low + high) // 2
            node = nodes[middle]
            if node.first_id <= id_:
                low = middle
            else:
                high = middle
        return low

    def entry(self, id_: int) -> Items | None:
        """The entry of an id."""
        if not self._nodes:
            return None
        node = self._nodes[self._place(id_)]
        found = node.entries(id_, id_, 1)
        return found[0][1] if found else None

    def last_live_id(self) -> int:
        """The id of the last entry; 0 when there is none."""
        for node in reversed(self._nodes):
            if node.living:
                return node.outermost_id(True)
        return 0

    def lowest_id(self) -> int:
        """The id of the first entry, deleted ones that are still there among them; ID_MAX for none at all."""
        return self._nodes[0].first_id if self._nodes else ID_MAX

    def sorted_groups(self) -> list[tuple[bytes, Group]]:
        """The groups by name, as Redis lists them."""
        return sorted(self.groups.items())

    # Writing

    def append(self, id_: int, items: Items, limits: NodeLimits) -> None:
        """Appends an entry whose id is above last_id. Raises OverflowError when it is too large."""
        more_bytes = 0
        for word in items:
            more_bytes += len(word)
        if more_bytes > NODE_BYTES_MAX:
            raise OverflowError
        nodes = self._nodes
        node = nodes[-1] if nodes else None
        if node is None or _is_full(node, more_bytes, limits):
            node = StreamNode(id_, items[::2])
            self._insert(node)
        node.append(id_, items)
        self.length += 1
        self.entries_added += 1
        self.wakeups += 1
        self.last_id = id_
        if self.length == 1:
            self.first_id = id_

    def _insert(self, node: StreamNode) -> None:
        """Puts a node where its id belongs: at the end, unless XSETID went back below one that has only
        deleted entries. As in Redis, one of the same id gives way."""
        nodes, at = self._nodes, self._place(node.first_id)
        if nodes and nodes[at].first_id == node.first_id:
            nodes[at] = node
        else:
            nodes.insert(at + (bool(nodes) and nodes[at].first_id < node.first_id), node)

    def delete(self, ids: Iterable[int]) -> int:
        """Deletes entries; how many of them were there."""
        deleted = 0
        first_gone = False
        for id_ in ids:
            if self._delete_one(id_):
                deleted += 1
                first_gone = first_gone or id_ == self.first_id
                self.max_deleted_id = max(self.max_deleted_id, id_)
        if first_gone or not self.length:
            self._find_first()
        return deleted

    def trim(self, trim: Trim) -> int:
        """Removes entries from the beginning; how many."""
        deleted = whole = 0
        for node in self._nodes:
            if trim.by_length and self.length <= trim.length_max:
                break
            living = node.living
            if trim.limit and deleted + living > trim.limit:
                break
            if not self._may_go(node, trim, 0):
                if trim.exact:
                    deleted += self._trim_within(node, trim)
                break
            whole += 1
            self.length -= living
            deleted += living
        if whole:
            del self._nodes[:whole]
        if deleted or not self.length:
            self._find_first()
        return deleted

    def shed(self, count: int) -> None:
        """Lets go of up to so many entries, of which nobody will hear any more: first what is pending."""
        for group in self.groups.values():
            if group.shed(count):
                return
        self.trim(Trim(max(0, self.length - count)))

    def _may_go(self, node: StreamNode, trim: Trim, gone: int) -> bool:
        """Whether a node can go as a whole when so many entries before it are `gone`."""
        if trim.by_length:
            return self.length - gone - node.living >= trim.length_max
        return node.last_id < trim.id_min

    def trimmable_ids(self, trim: Trim, *, acknowledged: bool) -> list[int]:
        """What trim() would remove, or of the `acknowledged` entries only: it passes over the others."""
        read_by_all = min((group.last_id for group in self.groups.values()), default=ID_MAX)
        found: list[int] = []
        for node in self._nodes:
            if trim.by_length and self.length - len(found) <= trim.length_max:
                break
            if (trim.limit and len(found) + node.living > trim.limit) or (
                acknowledged and node.first_id > read_by_all
            ):
                break
            whole = self._may_go(node, trim, len(found))
            if not whole and not trim.exact:
                break
            for id_, _ in node.entries():
                if self.length - len(found) <= trim.length_max if trim.by_length else id_ >= trim.id_min:
                    break
                if not (acknowledged and self.is_needed(id_)):
                    found.append(id_)
            if not whole and not trim.by_length:
                break
        return found

    def _trim_within(self, node: StreamNode, trim: Trim) -> int:
        """Trims a node that does not go as a whole. It stays even without a living entry, as in Redis."""
        if trim.by_length:
            deleted = node.trim(self.length - trim.length_max, ID_MAX)
        else:
            deleted = node.trim(node.living, trim.id_min)
        self.length -= deleted
        return deleted

    def _delete_one(self, id_: int) -> bool:
        if not self._nodes:
            return False
        place = self._place(id_)
        node = self._nodes[place]
        if not node.delete(id_):
            return False
        if not node.living:
            del self._nodes[place]
        self.length -= 1
        return True

    def _find_first(self) -> None:
        self.first_id = 0
        for node in self._nodes:
            if node.living:
                self.first_id = node.outermost_id(False)
                return

    # What groups have read

    def is_needed(self, id_: int) -> bool:
        """Whether a group has yet to read an entry, or to acknowledge it."""
        return any(id_ > group.last_id or group.pending.get(id_) for group in self.groups.values())

    def entries_up_to(self, id_: int) -> int | None:
        """How many entries were ever added up to an id; None where deletions have made that unknowable."""
        if not self.entries_added:
            return 0
        if id_ == self.last_id or (not self.length and id_ < self.last_id):
            return self.entries_added
        if id_ > self.last_id:
            return None
        if self.max_deleted_id == 0 or self.max_deleted_id < self.first_id:
            if id_ < self.first_id:
                return self.entries_added - self.length
            if id_ == self.first_id:
                return self.entries_added - self.length + 1
        return None

    def is_whole_from(self, id_: int) -> bool:
        """Whether no entry from an id on has been deleted from within."""
        return (
            not self.length
            or self.max_deleted_id == 0
            or self.first_id > self.max_deleted_id
            or id_ > self.max_deleted_id
        )

    def lag(self, group: Group) -> int | None:
        """How many entries a group has not been delivered yet; None where that cannot be known."""
        if not self.entries_added:
            return 0
        if group.entries_read is not None and self.is_whole_from(group.last_id):
            return as_int64(self.entries_added - group.entries_read)
        read = self.entries_up_to(group.last_id)
        return None if read is None else self.entries_added - read

    def advance(self, group: Group, id_: int) -> None:
        """Moves a group's last id forward to an entry that is delivered now."""
        if group.entries_read is not None and self.is_whole_from(id_):
            group.entries_read = as_int64(group.entries_read + 1)
        elif self.entries_added:
            group.entries_read = self.entries_up_to(id_)
        group.last_id = id_

    # Whole

    def node_ids(self) -> list[int]:
        """With which id each node begins: the keys of Redis's radix tree."""
        return [node.first_id for node in self._nodes]

    def copy(self) -> Stream:
        """An independent stream of the same content."""
        made = Stream()
        made._nodes = [node.copy() for node in self._nodes]
        made.length, made.entries_added = self.length, self.entries_added
        made.first_id, made.last_id, made.max_deleted_id = self.first_id, self.last_id, self.max_deleted_id
        made.groups = {name: group.copy() for name, group in self.groups.items()}
        made.producers = None if self.producers is None else self.producers.copy()
        return made

    def record(self) -> StreamRecord:
        """The stream as RDB files hold it; shares the nodes."""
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
        """The stream of a record; takes over its nodes."""
        made = cls()
        for node in record.nodes:
            producers = Producers.from_node(node)
            if producers is None:
                made._nodes.append(node)
            else:
                made.producers = producers
        made.length, made.entries_added = record.length, record.entries_added
        made.first_id, made.last_id = record.first_id, record.last_id
        made.max_deleted_id = record.max_deleted_id
        for group in record.groups:
            made.groups[group.name] = _group(group)
        if not record.counts_reads:
            for restored in made.groups.values():
                restored.entries_read = made.entries_up_to(restored.last_id)
        return made


def _is_full(node: StreamNode, more_bytes: int, limits: NodeLimits) -> bool:
    entries_max, bytes_max = limits.stream_node_max_entries, limits.stream_node_max_bytes
    if not 0 < bytes_max <= NODE_BYTES_MAX:
        bytes_max = NODE_BYTES_MAX
    return 0 < entries_max <= node.count or not node.has_room(more_bytes, bytes_max)


def _group_record(name: bytes, group: Group) -> StreamGroupRecord:
    consumers, pending = group.sorted_consumers(), group.pending
    released = [id_ for id_, _ in group.unowned.pending.listed()]
    if released and b"" not in group.consumers:
        consumers.insert(0, Consumer(b"", group.unowned.seen_ms))
    return StreamGroupRecord(
        name,
        group.last_id,
        group.entries_read,
        [(id_, pending[id_].delivered_ms, pending[id_].deliveries) for id_ in pending.ids()],
        [
            StreamConsumerRecord(
                consumer.name, consumer.seen_ms, ([] if consumer.name else released) + consumer.pending.ids()
            )
            for consumer in consumers
        ],
    )


def _group(record: StreamGroupRecord) -> Group:
    read = record.entries_read
    made = Group(record.last_id, None if read is None else as_int64(read))
    delivered = {id_: (at_ms, deliveries) for id_, at_ms, deliveries in record.pending}
    for each in record.consumers:
        is_nobody = not each.name and each.seen_ms == made.unowned.seen_ms
        consumer = made.unowned if is_nobody else made.add_consumer(each.name, each.seen_ms)
        for id_ in each.pending:
            at_ms, deliveries = delivered[id_]
            pending = PendingEntry(consumer if each.name or at_ms else made.unowned, at_ms, deliveries)
            pending.consumer.pending.put(id_, pending)
            made.pending.put(id_, pending)
    return made
