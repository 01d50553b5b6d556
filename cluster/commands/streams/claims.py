"""XPENDING, XCLAIM and XAUTOCLAIM: inspect pending entries and transfer them between consumers.

Source: https://redis.io/docs/latest/commands/?group=stream
"""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.streams.arguments import (
    GroupRef,
    first_id,
    group_of,
    last_id,
    stream_id,
)
from starling.cluster.commands.streams.groups import claim_command, seen_consumer, set_id_command
from starling.cluster.commands.tokens import int64, int64_between, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, WRONG_TYPE, CommandError, c_string
from starling.cluster.store.values.integers import integer_text
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.stream_groups import Group, elapsed_ms, one_more
from starling.cluster.store.values.stream_pending import Consumer, PendingEntry
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import NULL_ARRAY, Reply
from starling.protocol.stream_id import format_id

_ID_BYTES: Final = 16
_COUNT_DEFAULT: Final = 100
_COUNT_MAX: Final = INT64_MAX // _ID_BYTES
_RELEASED_IDLE_MS: Final = -1
"""The idle time that XPENDING reports for a pending entry that XNACK has released from its consumer."""
_TRIES_FACTOR: Final = 10
"""XAUTOCLAIM scans at most this many times COUNT pending entries."""
_ADDRESSABLE_BYTES: Final = 1 << 47
"""The size of the address space. XAUTOCLAIM rejects a COUNT whose IDs would need this many bytes. Redis fails
for such a COUNT too, because it allocates memory for all the IDs up front.
"""


@command("XPENDING", "key group filters=[min-idle-time=[IDLE min-idle-time:integer] start end count:integer"
         " [consumer]]", group="stream", since="5.0.0", flags="READONLY", keys="RO ACCESS",
         tips=("nondeterministic_output",),
         complexity="O(log N + M) for M entries scanned out of N, O(C) for C consumers without a range",
         history=(("6.2.0", "Accepts IDLE and exclusive ranges."),))  # fmt: skip
def xpending(ctx: Context, key: bytes, name: bytes, *args: bytes) -> Reply:
    """Reports the entries that were delivered to a consumer group but not yet acknowledged."""
    return _pending(ctx, key, name, args) if args else _summary(ctx, key, name)


def _summary(ctx: Context, key: bytes, name: bytes) -> Reply:
    group = group_of(ctx.db.typed(key, Stream), key, name).group
    pending = group.pending
    if not len(pending):
        return [0, None, None, NULL_ARRAY]
    consumers: list[Reply] = []
    for consumer in group.sorted_consumers():
        if len(consumer.pending):
            consumers.append([consumer.name, integer_text(len(consumer.pending))])  # noqa: PERF401
    return [len(pending), format_id(pending.ceiling(0)), format_id(pending.highest()), consumers]


def _pending(ctx: Context, key: bytes, name: bytes, args: tuple[bytes, ...]) -> Reply:
    """Serves XPENDING with a range: [IDLE min-idle-time] start end count [consumer]."""
    if not 3 <= len(args) <= 6:
        raise CommandError(SYNTAX)
    idle_ms = 0
    if is_option(args[0], b"idle"):
        idle_ms, args = max(0, int64(args[1])), args[2:]
        if len(args) < 3:
            raise CommandError(SYNTAX)
    limit = int64(args[2])
    low = first_id(args[0])
    high = last_id(args[1])
    group = group_of(ctx.db.typed(key, Stream), key, name).group
    owner = group.consumers.get(args[3]) if len(args) > 3 else None
    if owner is None and len(args) > 3:
        return []
    out = ctx.reply()
    mark, count = out.begin_array(), 0
    pending = group.pending_from(owner, low)
    while pending is not None and pending.id_ <= high and count < limit:
        if not _is_fresh(ctx, pending, idle_ms):
            _add_pending(out, group, pending, ctx.clock.now_ms)
            count += 1
        pending = group.pending_after(owner, pending.id_)
    out.end_array(mark, count)
    return out.finish()


def _add_pending(out: ReplyBuilder, group: Group, pending: PendingEntry, now_ms: int) -> None:
    out.array(4)
    out.bulk(format_id(pending.id_))
    out.bulk(pending.consumer.name)
    if pending.consumer is group.unowned:
        out.integer(_RELEASED_IDLE_MS)
    else:
        out.integer(elapsed_ms(now_ms, pending.delivered_ms))
    out.integer(pending.deliveries)


def _is_fresh(ctx: Context, pending: PendingEntry, idle_ms: int) -> bool:
    """Returns whether a pending entry cannot be claimed yet, because it has been idle for less than
    `idle_ms`.

    If `idle_ms` (min-idle-time) is 0, every entry can be claimed, even if the clock has gone back.
    """
    return idle_ms != 0 and pending.delivered_ms > ctx.clock.now_ms - idle_ms


@command("XCLAIM", "key group consumer min-idle-time id+ [IDLE ms:integer]"
         " [TIME unix-time-milliseconds:unix-time] [RETRYCOUNT count:integer] [FORCE] [JUSTID] [LASTID id]",
         group="stream", since="5.0.0", flags="WRITE FAST", keys="RW UPDATE",
         tips=("nondeterministic_output",),
         complexity="O(log N) for each id, for N entries pending in the group")  # fmt: skip
def xclaim(ctx: Context, key: bytes, name: bytes, consumer: bytes, idle: bytes, *args: bytes) -> Reply:
    """Transfers pending entries to a consumer, as if they had been delivered to it."""
    return _claim(ctx, key, name, consumer, idle, args)


def _claim(
    ctx: Context, key: bytes, name: bytes, consumer: bytes, idle: bytes, args: tuple[bytes, ...]
) -> Reply:
    ref = group_of(ctx.db.typed(key, Stream), key, name)
    claim = _Claim(ctx, int64(idle, "ERR Invalid min-idle-time argument for XCLAIM"))
    claim.ref = ref
    ids = _leading_ids(args)
    _parse_claim_options(claim, args, len(ids))
    group = ref.group
    last_id_advanced = claim.last_id > group.last_id
    group.last_id = max(group.last_id, claim.last_id)
    owner = _owner(ctx, ref, consumer, claim.delivered_ms, claim.propagated)
    out = ctx.reply()
    mark, count = out.begin_array(), 0
    for id_ in ids:
        pending = group.pending.get(id_)
        if not ref.stream.has(id_):
            if pending is not None:
                claim.drop(id_)
        elif claim.force if pending is None else not _is_fresh(ctx, pending, claim.idle_ms):
            claim.take(out, id_, owner, 1 if pending is None else pending.deliveries)
            count += 1
    out.end_array(mark, count)
    if last_id_advanced and not claim.changes:
        claim.propagated.append(set_id_command(ref))
        claim.changes = 1
    claim.report()
    return out.finish()


def _owner(
    ctx: Context, ref: GroupRef, name: bytes, delivered_ms: int, created: list[list[bytes]]
) -> Consumer:
    """Returns the claiming consumer, as seen_consumer() does."""
    if not name and not delivered_ms and ctx.session.kind is Kind.PRIMARY:
        return ref.group.unowned  # XNACK is propagated as an XCLAIM with no consumer and time 0
    return seen_consumer(ctx, ref, name, created)


class _Claim:
    """The options and effects of one XCLAIM or XAUTOCLAIM.

    `idle_ms` is min-idle-time, `delivered_ms` is the Unix time to record as the last delivery, and
    `deliveries` is RETRYCOUNT or negative.
    """

    def __init__(self, ctx: Context, idle_ms: int) -> None:
        self.ctx = ctx
        self.ref: GroupRef
        self.idle_ms = max(0, idle_ms)
        self.delivered_ms = ctx.clock.now_ms
        self.deliveries = -1
        self.force = self.just_id = False
        self.last_id = self.changes = 0
        self.propagated: list[list[bytes]] = []

    def take(self, out: ReplyBuilder, id_: int, owner: Consumer, deliveries: int) -> None:
        """Transfers an entry that has been delivered `deliveries` times, and adds it to the reply."""
        if self.deliveries >= 0:
            deliveries = self.deliveries
        elif not self.just_id:
            deliveries = one_more(deliveries)
        delivered_ms = self.delivered_ms
        if not (delivered_ms or owner.name or owner is self.ref.group.unowned):
            delivered_ms = 1  # Every copy would take an empty name with time 0 for a released entry.
        self.ref.group.assign(id_, owner, delivered_ms, deliveries)
        owner.active_ms = self.ctx.clock.now_ms
        self._changed(id_)
        if self.just_id:
            out.bulk(format_id(id_))
        else:
            self.ref.stream.add_entries(out, id_, id_, 1, reverse=False)

    def drop(self, id_: int) -> None:
        """Removes a pending entry that was deleted from the stream. A replica does the same on XCLAIM."""
        self._changed(id_)
        self.ref.group.acknowledge(id_)

    def report(self) -> None:
        """Counts the changes, and propagates them instead of the request."""
        self.ctx.server.dirty += self.changes
        if self.ctx.propagates():
            self.ctx.rewritten = self.propagated

    def _changed(self, id_: int) -> None:
        self.changes += 1
        if self.ctx.propagates():
            self.propagated.append(claim_command(self.ref, id_))


def _leading_ids(args: tuple[bytes, ...]) -> list[int]:
    """Returns the IDs at the start of XCLAIM's arguments. The first argument that is none starts the
    options.
    """
    ids = []
    for text in args:
        if text.isalpha():  # This spares the usual options an exception.
            break
        try:
            ids.append(stream_id(text))
        except CommandError:
            break
    return ids


def _parse_claim_options(claim: _Claim, args: tuple[bytes, ...], pos: int) -> None:
    while pos < len(args):
        arg = args[pos]
        pos += 1
        if is_option(arg, b"force"):
            claim.force = True
        elif is_option(arg, b"justid"):
            claim.just_id = True
        elif pos < len(args) and _parse_claim_value(claim, arg, args[pos]):
            pos += 1
        else:
            raise CommandError(b"ERR Unrecognized XCLAIM option '%b'" % c_string(arg))


def _parse_claim_value(claim: _Claim, arg: bytes, value: bytes) -> bool:
    """Parses an option that has a value. Returns False if `arg` is no such option."""
    now_ms = claim.ctx.clock.now_ms
    if is_option(arg, b"lastid"):
        claim.last_id = stream_id(value)
    elif is_option(arg, b"retrycount"):
        claim.deliveries = int64(value, "ERR Invalid RETRYCOUNT option argument for XCLAIM")
    elif is_option(arg, b"time"):
        # The client's clock may be slightly ahead of ours, so use the current time instead of failing.
        number = int64(value, "ERR Invalid TIME option argument for XCLAIM")
        claim.delivered_ms = number if 0 <= number <= now_ms else now_ms
    elif is_option(arg, b"idle"):
        number = int64(value, "ERR Invalid IDLE option argument for XCLAIM")
        claim.delivered_ms = now_ms - number if 0 <= number <= now_ms else now_ms
    else:
        return False
    return True


@command("XAUTOCLAIM", "key group consumer min-idle-time start [COUNT count:integer] [JUSTID]",
         group="stream", since="6.2.0", flags="WRITE FAST", keys="RW DELETE",
         tips=("nondeterministic_output",), complexity="O(N) for N given by COUNT",
         history=(("7.0.0", "The reply also lists the IDs of deleted entries."),))  # fmt: skip
def xautoclaim(ctx: Context, key: bytes, name: bytes, consumer: bytes, idle: bytes, start: bytes,
               *args: bytes) -> Reply:  # fmt: skip
    """Transfers idle pending entries to a consumer, scanning from a start ID."""
    return _auto_claim(ctx, key, name, consumer, idle, start, args)


def _auto_claim(
    ctx: Context, key: bytes, name: bytes, consumer: bytes, idle: bytes, start: bytes, args: tuple[bytes, ...]
) -> Reply:
    # As in Redis, look up the key before parsing the options, because a miss fires a keyspace event.
    value = ctx.db.get(key)
    claim = _Claim(ctx, int64(idle, "ERR Invalid min-idle-time argument for XAUTOCLAIM"))
    low = first_id(start)
    limit = _parse_auto_claim_options(claim, args)
    if value is not None and not isinstance(value, Stream):
        raise CommandError(WRONG_TYPE)
    ref = claim.ref = group_of(value, key, name)
    if limit * _ID_BYTES >= _ADDRESSABLE_BYTES:
        raise CommandError("ERR Insufficient memory, failed allocating transient memory, COUNT too high.")
    owner = seen_consumer(ctx, ref, consumer, claim.propagated)
    out = ctx.reply()
    mark, tries = out.begin_array(), limit * _TRIES_FACTOR
    deleted: list[Reply] = []
    pending = ref.group.pending_from(None, low)
    while pending is not None and tries and claim.changes < limit:
        tries -= 1
        if not ref.stream.has(pending.id_):
            deleted.append(format_id(pending.id_))
            claim.drop(pending.id_)
        elif not _is_fresh(ctx, pending, claim.idle_ms):
            claim.take(out, pending.id_, owner, pending.deliveries)
        pending = ref.group.pending_after(None, pending.id_)
    out.end_array(mark, claim.changes - len(deleted))
    claim.report()
    return [format_id(0 if pending is None else pending.id_), out.finish(), deleted]


def _parse_auto_claim_options(claim: _Claim, args: tuple[bytes, ...]) -> int:
    """Parses [COUNT count] [JUSTID], and returns the count."""
    count, pos = _COUNT_DEFAULT, 0
    while pos < len(args):
        if pos + 1 < len(args) and is_option(args[pos], b"count"):
            pos += 1
            count = int64_between(args[pos], 1, _COUNT_MAX, "ERR COUNT must be > 0")
        elif is_option(args[pos], b"justid"):
            claim.just_id = True
        else:
            raise CommandError(SYNTAX)
        pos += 1
    return count
