"""Stream consumer groups and their pending entries lists (delivered but not yet acknowledged).

An entry released with XNACK stays pending but has no owner. Redis 7.0 has no such state, so files, DUMP
payloads and the replication stream show it as delivered at time 0 to a consumer with an empty name.
redis-server can load that, and its consumers can claim the entry.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice

from sortedcontainers import SortedList

from starling.cluster.store.values.large import shrink_dict
from starling.cluster.store.values.string import INT64_MAX


class PendingEntry:
    """An unacknowledged entry: its consumer, last delivery time (unix milliseconds) and delivery count.

    Only the Group may change `consumer` and `delivered_ms`.
    """

    __slots__ = ("consumer", "delivered_ms", "deliveries")

    def __init__(self, consumer: Consumer, delivered_ms: int, deliveries: int) -> None:
        self.consumer = consumer
        self.delivered_ms = delivered_ms
        self.deliveries = deliveries

    def count(self) -> None:
        """Increments the delivery count, saturating at INT64_MAX."""
        self.deliveries = min(self.deliveries + 1, INT64_MAX)


class PendingList:
    """A pending entries list (PEL), with O(1) lookup, insertion and removal by id.

    Entries that are acknowledged promptly never need sorting, so the order is computed on first use and then
    maintained until the list is empty.
    """

    __slots__ = ("_by_id", "_order")

    def __init__(self) -> None:
        self._by_id: dict[int, PendingEntry] = {}
        self._order: SortedList | None = None

    def __len__(self) -> int:
        return len(self._by_id)

    def get(self, id_: int) -> PendingEntry | None:
        return self._by_id.get(id_)

    def __getitem__(self, id_: int) -> PendingEntry:
        return self._by_id[id_]

    def put(self, id_: int, pending: PendingEntry) -> None:
        """Adds a pending entry whose id must not be present yet."""
        self._by_id[id_] = pending
        if self._order is not None:
            self._order.add(id_)

    def pop(self, id_: int) -> PendingEntry:
        """Removes and returns a pending entry. Raises KeyError if it is missing."""
        pending = self._by_id.pop(id_)
        if not len(self._by_id) & (len(self._by_id) - 1):
            shrink_dict(self._by_id)
        if not self._by_id:
            self._order = None
        elif self._order is not None:
            self._order.remove(id_)
        return pending

    def clear(self) -> None:
        self._by_id.clear()
        self._order = None

    def listed(self) -> Iterable[tuple[int, PendingEntry]]:
        """Returns (id, entry) pairs in insertion order. The list must not change during the iteration."""
        return self._by_id.items()

    def ids(self) -> list[int]:
        """Returns all ids in ascending order."""
        return sorted(self._by_id)

    def items(self, low: int = 0, high: int | None = None) -> Iterator[tuple[int, PendingEntry]]:
        """Yields the pending (id, entry) pairs with ids from `low` to `high` inclusive, in ascending order.

        The pending entries list must not change during the iteration.
        """
        by_id = self._by_id
        return ((id_, by_id[id_]) for id_ in self._ordered().irange(low, high))

    def id_bounds(self) -> tuple[int, int]:
        """Returns the lowest and the highest id. The list must not be empty."""
        order = self._ordered()
        return order[0], order[-1]

    def _ordered(self) -> SortedList:
        if self._order is None:
            self._order = SortedList(self._by_id)
        return self._order


class Consumer:
    """A consumer in a group. `seen_ms` is the unix time in milliseconds of its last request."""

    __slots__ = ("name", "pending", "seen_ms")

    def __init__(self, name: bytes, seen_ms: int) -> None:
        self.name = name
        self.seen_ms = seen_ms
        self.pending = PendingList()


class Group:
    """A consumer group.

    `last_id` is the last delivered id. `entries_read` is the number of entries ever added up to that id, or
    None if unknown. `unowned` is a placeholder consumer for entries released with XNACK, and is not in
    `consumers`.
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
        # Consumers and their pending entries form reference cycles, which would wait for the garbage
        # collector.
        for consumer in (self.unowned, *self.consumers.values()):
            consumer.pending.clear()

    def free_some(self, count: int) -> bool:
        """Drops up to `count` pending entries, as one step of lazily freeing a stream. Returns whether there
        were any.
        """
        ids = [id_ for id_, _ in islice(self.pending.listed(), count)]
        for id_ in ids:
            self.acknowledge(id_)
        return bool(ids)

    def sorted_consumers(self) -> list[Consumer]:
        """Returns the consumers sorted by name, the order in which Redis lists them."""
        return [self.consumers[name] for name in sorted(self.consumers)]

    def add_consumer(self, name: bytes, now_ms: int) -> Consumer:
        """Adds a consumer that must not exist yet."""
        result = self.consumers[name] = Consumer(name, now_ms)
        return result

    def remove_consumer(self, name: bytes) -> int:
        """Removes an existing consumer and its pending entries. Returns how many entries it had."""
        consumer = self.consumers.pop(name)
        count = len(consumer.pending)
        for id_ in consumer.pending.ids():
            self.acknowledge(id_)
        return count

    def deliver(self, id_: int, consumer: Consumer, now_ms: int) -> PendingEntry:
        """Makes an entry pending for a consumer, with a delivery count of 1.

        The entry may already be pending if XGROUP SETID has moved the group back.
        """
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
        """Transfers a pending entry to a consumer and sets its delivery time."""
        if self._by_age is not None:
            self._by_age.remove((pending.delivered_ms, id_))
            self._by_age.add((delivered_ms, id_))
        pending.delivered_ms = delivered_ms
        if pending.consumer is not consumer or consumer is self.unowned:
            pending.consumer.pending.pop(id_)
            consumer.pending.put(id_, pending)
            pending.consumer = consumer

    def acknowledge(self, id_: int) -> bool:
        """Removes a pending entry. Returns whether it was pending."""
        pending = self.pending.get(id_)
        if pending is None:
            return False
        self.pending.pop(id_)
        pending.consumer.pending.pop(id_)
        if self._by_age is not None:
            self._by_age.remove((pending.delivered_ms, id_))
        return True

    def by_age(self) -> Iterator[tuple[int, PendingEntry]]:
        """Yields the pending (id, entry) pairs: first those released with XNACK, then the rest, longest idle
        first.

        The order is computed on first use and maintained afterwards. The group must not change during the
        iteration.
        """
        if self._by_age is None:
            self._by_age = SortedList((each.delivered_ms, id_) for id_, each in self.pending.listed())
        yield from self.unowned.pending.listed()
        for _, id_ in self._by_age:
            pending = self.pending[id_]
            if pending.consumer is not self.unowned:
                yield id_, pending

    def copy(self) -> Group:
        """Returns an independent group with the same consumers and pending entries."""
        result = Group(self.last_id, self.entries_read)
        pairs = [(self.unowned, result.unowned)]
        pairs += [(each, result.add_consumer(name, each.seen_ms)) for name, each in self.consumers.items()]
        for consumer, copied in pairs:
            for id_, pending in consumer.pending.listed():
                duplicate = PendingEntry(copied, pending.delivered_ms, pending.deliveries)
                copied.pending.put(id_, duplicate)
                result.pending.put(id_, duplicate)
        return result
