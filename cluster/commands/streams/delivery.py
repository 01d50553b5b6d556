"""How XREADGROUP gives entries to a consumer.

A replica is told what has become pending for whom, and not what was read.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, islice, takewhile

from starling.cluster.commands.streams.arguments import Named
from starling.cluster.commands.streams.groups import add_consumer, claim_command, set_id_command
from starling.cluster.commands.streams.read_requests import ReadRequest, Room
from starling.cluster.server.context import Context
from starling.cluster.store.values.stream import Items
from starling.cluster.store.values.stream_groups import Consumer, PendingEntry
from starling.protocol.resp.types import NULL_ARRAY, Reply
from starling.protocol.stream_id import ID_MAX, format_id

_Left = tuple[int, PendingEntry, Items]
"""An entry that is pending for some consumer: its id, and its fields and values."""


class Delivery:
    """What one request gives to its consumer, at most `count` entries (0: all) of each stream."""

    def __init__(self, ctx: Context, request: ReadRequest, count: int) -> None:
        self.room = Room(request, ctx.session.protocol)
        self._ctx = ctx
        self._request = request
        self._count = count or None
        self._propagated: list[list[bytes]] = []

    def propagate(self) -> None:
        """Says what is to be propagated in place of the request."""
        self._ctx.propagate_instead(self._propagated)

    def new(self, named: Named) -> list[Reply]:
        """What the request claims of what others have left, then what the group has not been given yet."""
        consumer, last_id = self._consumer(named), named.group.last_id
        entries = self._delivered(named, consumer)
        if self._request.claimed_idle_ms is not None:
            claimed = list(islice(self._claimable(named), self._count))
            entries = islice(chain(self._claimed(named, consumer, claimed), entries), self._count)
        found = self.room.fill(named.key, entries)
        if self._request.acknowledged and named.group.last_id != last_id:
            self._propagated.append(set_id_command(named))
        return found

    def history(self, named: Named, low: int) -> list[Reply]:
        """Entries that are pending for the consumer; those that are gone from the stream without content."""
        entries = self._pending(named, self._consumer(named), low)
        return self.room.fill(named.key, islice(entries, self._count))

    def can_claim(self, named: Named) -> bool:
        """Whether the request claims something that others have left."""
        return next(self._claimable(named), None) is not None

    def wake(self, named: Named) -> None:
        """Has who waits for the stream look at it again when there will be something to claim."""
        idle_ms, first = self._request.claimed_idle_ms, next(_left(named), None)
        if idle_ms is not None and first is not None:
            place = self._ctx.db.index, named.key
            self._ctx.server.waiters.touch_at(place, first[1].delivered_ms + idle_ms)

    def _claimable(self, named: Named) -> Iterator[_Left]:
        idle_ms = self._request.claimed_idle_ms
        if idle_ms is not None:
            latest_ms = self._ctx.now_ms - idle_ms
            yield from takewhile(lambda left: left[1].delivered_ms <= latest_ms, _left(named))

    def _claimed(self, named: Named, consumer: Consumer, claimed: list[_Left]) -> Iterator[Reply]:
        now_ms = self._ctx.now_ms
        for id_, pending, items in claimed:
            before: list[Reply] = [now_ms - pending.delivered_ms, pending.deliveries]
            named.group.assign(id_, pending, consumer, now_ms)
            pending.count()
            self._propagated.append(claim_command(named, format_id(id_), pending))
            yield [format_id(id_), [*items], *before]

    def _delivered(self, named: Named, consumer: Consumer) -> Iterator[Reply]:
        for id_, items in named.stream.range(named.group.last_id + 1, ID_MAX, self._count or -1):
            yield self._deliver(named, consumer, id_, items)

    def _deliver(self, named: Named, consumer: Consumer, id_: int, items: Items) -> list[Reply]:
        group, text = named.group, format_id(id_)
        named.stream.advance(group, id_)
        if not self._request.acknowledged:
            pending = group.deliver(id_, consumer, self._ctx.server.clock.now_ms)
            self._propagated.append(claim_command(named, text, pending))
        shown: list[Reply] = [text, [*items]]
        return shown if self._request.claimed_idle_ms is None else [*shown, 0, 0]

    def _pending(self, named: Named, consumer: Consumer, low: int) -> Iterator[Reply]:
        for id_, pending in consumer.pending.items(low):
            items = named.stream.entry(id_)
            if items is not None:
                named.group.assign(id_, pending, consumer, self._ctx.now_ms)
                pending.count()
            yield [format_id(id_), NULL_ARRAY if items is None else [*items]]

    def _consumer(self, named: Named) -> Consumer:
        """The consumer, made where it is not there; it has been seen now."""
        self._ctx.server.dirty += 1
        name = self._request.consumer
        found = named.group.consumers.get(name)
        if found is not None:
            found.seen_ms = self._ctx.now_ms
            return found
        if self._request.acknowledged:
            self._propagated.append([b"XGROUP", b"CREATECONSUMER", named.key, named.name, name])
        return add_consumer(self._ctx, named.key, named.group, name)


def _left(named: Named) -> Iterator[_Left]:
    """What is pending in a group and still in the stream, the longest idle first."""
    for id_, pending in named.group.by_age():
        items = named.stream.entry(id_)
        if items is not None:
            yield id_, pending, items
