"""Delivers stream entries to a consumer for XREADGROUP.

XREADGROUP itself is not propagated. Replicas receive its effects, mostly as XCLAIM commands.
"""

from __future__ import annotations

from starling.cluster.commands.streams.arguments import GroupRef
from starling.cluster.commands.streams.groups import claim_command, seen_consumer, set_id_command
from starling.cluster.commands.streams.read_requests import ReadRequest, ReplyBudget
from starling.cluster.server.context import Context
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.stream_groups import elapsed_ms, one_more
from starling.cluster.store.values.stream_pending import Consumer, PendingEntry
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import NULL_ARRAY
from starling.protocol.stream_id import format_id

_ENTRIES_PER_SIGNAL_CHECK = 1 << 14


class Delivery:
    """Delivers entries for one XREADGROUP request."""

    def __init__(self, ctx: Context, request: ReadRequest) -> None:
        self.budget = ReplyBudget(request, ctx.session.protocol)
        self._ctx = ctx
        self._request = request
        self._count_max = request.count or INT64_MAX
        self._propagates = ctx.propagates()
        self._propagated: list[list[bytes]] = []

    def propagate(self) -> None:
        """Sends replicas and the AOF the commands that reproduce the deliveries so far (mostly XCLAIM),
        instead of the XREADGROUP request itself.
        """
        if self._propagates:
            self._ctx.rewritten = self._propagated

    def add_new(self, out: ReplyBuilder, ref: GroupRef) -> None:
        """Serves XREADGROUP's ">" ID for one stream. Adds an array of the idle pending entries that the CLAIM
        option takes over, followed by entries that the group has not yet read.
        """
        consumer, stream, group = self._begin(ref), ref.stream, ref.group
        last_id, mark = group.last_id, out.begin_array()
        claims = self._request.claimed_idle_ms is not None
        count = self._add_claimed(out, ref, consumer) if claims else 0
        while self._has_room(count) and (id_ := stream.id_after(group.last_id)):
            stream.advance(group, id_)
            if not self._request.no_ack:
                self._assign(ref, id_, consumer, 1)
            if claims:
                self.budget.add(out, [format_id(id_), [*(stream.entry(id_) or ())], 0, 0])
            else:
                self.budget.add_stored(out, stream, id_)
            count += 1
        out.end_array(mark, count)
        self._ctx.server.dirty += count > 0
        if self._propagates and group.last_id != last_id:  # XCLAIM does not carry the read counter.
            self._propagated.append(set_id_command(ref))

    def add_history(self, out: ReplyBuilder, ref: GroupRef, after: int) -> None:
        """Serves XREADGROUP with an explicit ID: adds an array of the consumer's pending entries after that
        ID. An entry that was deleted from the stream has null fields.
        """
        consumer = self._begin(ref)
        mark, count = out.begin_array(), 0
        while self._has_room(count) and (pending := ref.group.pending_after(consumer, after)) is not None:
            after = pending.id_
            if ref.stream.has(after):
                ref.group.assign(after, consumer, self._ctx.clock.now_ms, one_more(pending.deliveries))
                if self._propagates:  # Redis does not, so its delivery counts go back after a failover.
                    self._propagated.append(claim_command(ref, after))
                self.budget.add_stored(out, ref.stream, after)
            else:
                self.budget.add(out, [format_id(after), NULL_ARRAY])
            count += 1
        out.end_array(mark, count)

    def can_claim(self, ref: GroupRef) -> bool:
        """Returns whether XREADGROUP has the CLAIM option, which takes over idle pending entries, and the
        group has an entry that has been idle long enough.
        """
        idle_ms = self._request.claimed_idle_ms
        return idle_ms is not None and bool(_longest_idle(ref, 1, self._ctx.clock.now_ms - idle_ms))

    def wake(self, ref: GroupRef) -> None:
        """Schedules a wake-up of the clients blocked on the stream, for the time when its oldest pending
        entry has been idle long enough for XREADGROUP's CLAIM option.
        """
        idle_ms, oldest = self._request.claimed_idle_ms, _longest_idle(ref, 1, INT64_MAX)
        if idle_ms is not None and oldest:
            db_key = self._ctx.db.index, ref.key
            self._ctx.server.waiters.touch_at(db_key, oldest[0].delivered_ms + idle_ms)

    def visit(self, ref: GroupRef) -> Consumer:
        """Returns the request's consumer, creating it if needed, and updates its seen time."""
        return seen_consumer(self._ctx, ref, self._request.consumer, self._propagated)

    def _begin(self, ref: GroupRef) -> Consumer:
        self.budget.begin_stream(ref.key)
        return self.visit(ref)

    def _has_room(self, count: int) -> bool:
        """Returns whether a stream's array of `count` entries may have another one."""
        if count and not count % _ENTRIES_PER_SIGNAL_CHECK:
            handle_signals()
        return count < self._count_max and not self.budget.is_full()

    def _add_claimed(self, out: ReplyBuilder, ref: GroupRef, consumer: Consumer) -> int:
        now_ms, count = self._ctx.now_ms, 0
        for pending in _longest_idle(ref, self._count_max, now_ms - (self._request.claimed_idle_ms or 0)):
            if not self._has_room(count):
                break
            items = ref.stream.entry(pending.id_) or ()
            idle_ms = elapsed_ms(now_ms, pending.delivered_ms)
            self.budget.add(out, [format_id(pending.id_), [*items], idle_ms, pending.deliveries])
            self._assign(ref, pending.id_, consumer, one_more(pending.deliveries))
            count += 1
        return count

    def _assign(self, ref: GroupRef, id_: int, consumer: Consumer, deliveries: int) -> None:
        ref.group.assign(id_, consumer, self._ctx.clock.now_ms, deliveries)
        consumer.active_ms = self._ctx.clock.now_ms
        if self._propagates:
            self._propagated.append(claim_command(ref, id_))


def _longest_idle(ref: GroupRef, count: int, latest_ms: int) -> list[PendingEntry]:
    """Returns up to `count` pending entries that still exist in the stream and were delivered by
    `latest_ms`, longest idle first.
    """
    found: list[PendingEntry] = []
    for pending in ref.group.by_age():
        if ref.stream.has(pending.id_):
            if pending.delivered_ms > latest_ms:
                break
            found.append(pending)
            if len(found) == count:
                break
    return found
