"""Consumer groups: what of a stream has been delivered to whom, and has not been acknowledged.

What consumers have given back (XNACK) is pending still, but nobody's. Redis 7.0 knows no such entries. For it
they belong to a consumer without a name and were delivered at time 0: in files, in DUMP payloads and for
replicas. So a redis-server can read them, and its consumers can claim them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice

from sortedcontainers import SortedList

from starling.cluster.store.tightening import tighten
from starling.cluster.store.values.string import INT64_MAX


class PendingEntry:
    """An entry that a consumer got and has not acknowledged: when last (unix milliseconds), and how often.

    Only its group changes `consumer` and `delivered_ms`.
    """

    __slots__ = ("consumer", "delivered_ms", "deliveries")

    def __init__(self, consumer: Consumer, delivered_ms: int, deliveries: int) -> None:
        self.consumer = consumer
        self.delivered_ms = delivered_ms
        self.deliveries = deliveries

    def count(self) -> None:
        """It has been delivered once more."""
        self.deliveries = min(self.deliveries + 1, INT64_MAX)


class PendingList:
    """Pending entries by id. To find, add and remove one is O(1): what is read and soon acknowledged needs no
    order. That is worked out when it is first asked for, and kept while there are any."""

    __slots__ = ("_by_id", "_order")

    def __init__(self) -> None:
        self._by_id: dict[int, PendingEntry] = {}
        self._order: SortedList | None = None

    def __len__(self) -> int:
        return len(self._by_id)

    def get(self, id_: int) -> PendingEntry | None:
        """What is there, or None."""
        return self._by_id.get(id_)

    def __getitem__(self, id_: int) -> PendingEntry:
        """What is there. Raises KeyError."""
        return self._by_id[id_]

    def put(self, id_: int, pending: PendingEntry) -> None:
        """Adds one whose id is not there."""
        self._by_id[id_] = pending
        if self._order is not None:
            self._order.add(id_)

    def pop(self, id_: int) -> PendingEntry:
        """Removes what is there. Raises KeyError."""
        pending = self._by_id.pop(id_)
        if not len(self._by_id) & (len(self._by_id) - 1):
            tighten(self._by_id)
        if not self._by_id:
            self._order = None
        elif self._order is not None:
            self._order.remove(id_)
        return pending

    def clear(self) -> None:
        """Removes all."""
        self._by_id.clear()
        self._order = None

    def listed(self) -> Iterable[tuple[int, PendingEntry]]:
        """All of them with their ids, as they have come. The list must not change meanwhile."""
        return self._by_id.items()

    def ids(self) -> list[int]:
        """All ids, the lowest first."""
        return sorted(self._by_id)

    def items(self, low: int = 0, high: int | None = None) -> Iterator[tuple[int, PendingEntry]]:
        """Those between two ids, both included, the lowest first. The list must not change meanwhile."""
        by_id = self._by_id
        return ((id_, by_id[id_]) for id_ in self._ordered().irange(low, high))

    def id_bounds(self) -> tuple[int, int]:
        """The lowest and the highest id of a list that is not empty."""
        order = self._ordered()
        return order[0], order[-1]

    def _ordered(self) -> SortedList:
        if self._order is None:
            self._order = SortedList(self._by_id)
        return self._order


class Consumer:
    """A reader of a group. `seen_ms` is when it last asked for something (unix milliseconds)."""

    __slots__ = ("name", "pending", "seen_ms")

    def __init__(self, name: bytes, seen_ms: int) -> None:
        self.name = name
        self.seen_ms = seen_ms
        self.pending = PendingList()


class Group:
    """A consumer group.

    `last_id` is the last entry delivered, `entries_read` how many entries of the stream lie up to there,
    counting those that are gone; None where that cannot be known. `unowned` stands for the owner of what has
    been given back, and is none of the `consumers`.
    """

    __slots__ = ("_by_age", "consumers", "entries_read", "last_id", "pending", "unowned")

    def __init__(self, last_id: int, entries_read: int | None) -> None:
        self.last_id = last_id
        self.entries_read = entries_read
        self.pending = PendingList()
        self.consumers: dict[bytes, Consumer] = {}
        self.unowned = Consumer(b"", 0)
        self._by_age: SortedList | None = None

    def __del__(self) -> None:
        # A consumer and what is pending for it lead to each other, and would wait for the cyclic collector.
        for consumer in (self.unowned, *self.consumers.values()):
            consumer.pending.clear()

    def shed(self, count: int) -> bool:
        """Lets go of up to so many pending entries, of which nobody will hear any more; whether there were
        any."""
        ids = [id_ for id_, _ in islice(self.pending.listed(), count)]
        for id_ in ids:
            self.acknowledge(id_)
        return bool(ids)

    def sorted_consumers(self) -> list[Consumer]:
        """The consumers by name, as Redis lists them."""
        return [self.consumers[name] for name in sorted(self.consumers)]

    def add_consumer(self, name: bytes, now_ms: int) -> Consumer:
        """Adds one that is not there yet."""
        made = self.consumers[name] = Consumer(name, now_ms)
        return made

    def remove_consumer(self, name: bytes) -> int:
        """Removes one that is there, with its pending entries; how many those were."""
        consumer = self.consumers.pop(name)
        count = len(consumer.pending)
        for id_ in consumer.pending.ids():
            self.acknowledge(id_)
        return count

    def deliver(self, id_: int, consumer: Consumer, now_ms: int) -> PendingEntry:
        """Makes an entry pending for a consumer, anew if it was pending already (XGROUP SETID went back)."""
        pending = self.pending.get(id_)
        if pending is not None:
            self.assign(id_, pending, consumer, now_ms)
            pending.deliveries = 1
            return pending
        pending = PendingEntry(consumer, now_ms, 1)
        self.pending.put(id_, pending)
        consumer.pending.put(id_, pending)
        if self._by_age is not None:
            self._by_age.add((now_ms, id_))
        return pending

    def assign(self, id_: int, pending: PendingEntry, consumer: Consumer, delivered_ms: int) -> None:
        """Makes a pending entry this consumer's, as if delivered at that time."""
        if self._by_age is not None:
            self._by_age.remove((pending.delivered_ms, id_))
            self._by_age.add((delivered_ms, id_))
        pending.delivered_ms = delivered_ms
        if pending.consumer is not consumer or consumer is self.unowned:
            pending.consumer.pending.pop(id_)
            consumer.pending.put(id_, pending)
            pending.consumer = consumer

    def acknowledge(self, id_: int) -> bool:
        """Removes a pending entry; whether it was there."""
        pending = self.pending.get(id_)
        if pending is None:
            return False
        self.pending.pop(id_)
        pending.consumer.pending.pop(id_)
        if self._by_age is not None:
            self._by_age.remove((pending.delivered_ms, id_))
        return True

    def by_age(self) -> Iterator[tuple[int, PendingEntry]]:
        """All that is pending: what nobody has, then the rest by when it was delivered. Nothing may change
        meanwhile.

        The order is worked out when it is first asked for, and kept from then on.
        """
        if self._by_age is None:
            self._by_age = SortedList((each.delivered_ms, id_) for id_, each in self.pending.listed())
        yield from self.unowned.pending.listed()
        for _, id_ in self._by_age:
            pending = self.pending[id_]
            if pending.consumer is not self.unowned:
                yield id_, pending

    def copy(self) -> Group:
        """An independent group of the same content."""
        made = Group(self.last_id, self.entries_read)
        twins = [(self.unowned, made.unowned)]
        twins += [(each, made.add_consumer(name, each.seen_ms)) for name, each in self.consumers.items()]
        for consumer, twin in twins:
            for id_, pending in consumer.pending.listed():
                same = PendingEntry(twin, pending.delivered_ms, pending.deliveries)
                twin.pending.put(id_, same)
                made.pending.put(id_, same)
        return made
