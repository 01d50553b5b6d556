"""XREAD and XREADGROUP: read new stream entries, directly or through a consumer group.

Source: https://redis.io/docs/latest/commands/?group=stream
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from starling.cluster.commands.blocking import wait_for
from starling.cluster.commands.streams.arguments import GroupRef, equals_token, group_of, stream_id
from starling.cluster.commands.streams.delivery import Delivery
from starling.cluster.commands.streams.read_requests import (
    ReadRequest,
    ReplyBudget,
    key_indexes,
    read_request,
)
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.stream import Stream
from starling.protocol.resp.types import LATER, NULL_ARRAY, MapReply, Reply
from starling.protocol.stream_id import ID_MAX, format_id

_LIMITS: Final = "[MAXCOUNT maxcount:integer] [MAXSIZE maxsize:integer]"
_BLOCKED_COUNT_DEFAULT: Final = 1000
"""The most entries that a blocked client receives on wake-up if it gave no COUNT."""

_NEW: Final = ID_MAX
"""The internal value of XREADGROUP's ">" (only new entries), which is the maximum stream ID. As in Redis,
passing that ID explicitly means the same as ">".
"""

_DOLLAR: Final = (
    "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer"
    " by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty"
    " result set."
)
_GREATER: Final = (
    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
)
_GROUP_GONE: Final = "NOGROUP the consumer group this client was blocked on no longer exists"
_KEY_GONE: Final = "UNBLOCKED the stream key no longer exists"


def _reply(ctx: Context, found: list[tuple[bytes, list[Reply]]]) -> Reply:
    """Formats the entries per key: a map in RESP3, an array in RESP2. A key given twice appears twice."""
    if ctx.session.protocol == 3:
        return MapReply(part for pair in found for part in pair)
    return [[key, entries] for key, entries in found]


@command("XREAD", f"[COUNT count:integer] {_LIMITS} milliseconds=[BLOCK milliseconds:integer]"
         " streams=STREAMS{key+ id+}", group="stream", since="5.0.0", flags="READONLY BLOCKING",
         keys="RO ACCESS @ keyword:STREAMS,1 range:-1,1,2", key_finder=key_indexes,
         complexity="O(log N + M) for each stream of N entries with M returned",
         history=(("8.10.0", "Accepts MAXCOUNT and MAXSIZE."),))  # fmt: skip
def xread(ctx: Context, *args: bytes) -> Reply:
    """Returns the stream entries after the given IDs, optionally blocking until there are some."""
    request = read_request(ctx, args, False)
    requested = list(zip(request.keys, request.ids, strict=True))
    after = [(key, _after(text, ctx.db.typed(key, Stream))) for key, text in requested]
    first: dict[bytes, int] = {}
    found: list[tuple[bytes, list[Reply]]] = []
    budget = ReplyBudget(request, ctx.session.protocol)
    for key, id_ in after:
        # Redis also looks the key up twice, and each lookup counts as a keyspace hit or miss.
        stream = ctx.db.typed(key, Stream)
        first.setdefault(key, id_)
        if stream is not None and stream.last_live_id() > id_ and not budget.is_full():
            found.append((key, _entries(budget, key, stream, id_ + 1, request.count)))
    if found:
        return _reply(ctx, found)
    if request.deadline_ms is None:
        return NULL_ARRAY
    changes = _ChangeDetector(ctx, request.keys)
    count = request.count or _BLOCKED_COUNT_DEFAULT

    def attempt(key: bytes) -> Reply:
        stream = ctx.db.typed_for_write(key, Stream)
        if stream is None or not changes.has_changed(key, stream) or stream.last_id <= first[key]:
            return LATER
        budget = ReplyBudget(request, ctx.session.protocol)
        return _reply(ctx, [(key, _entries(budget, key, stream, first[key] + 1, count))])

    return wait_for(ctx, request.keys, attempt, kind=Stream, deadline_ms=request.deadline_ms)


def _after(text: bytes, stream: Stream | None) -> int:
    if equals_token(text, b"$"):
        return 0 if stream is None else stream.last_id
    if equals_token(text, b">"):
        raise CommandError(_GREATER)
    return stream_id(text)


def _entries(budget: ReplyBudget, key: bytes, stream: Stream, low: int, count: int) -> list[Reply]:
    """Returns a stream's entries from ID `low` on for an XREAD reply: at most `count` (0: no limit), and no
    more than MAXCOUNT and MAXSIZE allow.
    """
    if not budget.is_limited:
        return stream.range_reply(low, ID_MAX, count or -1)
    found = stream.range(low, ID_MAX, count or -1)
    return budget.fill(key, ([format_id(id_), [*items]] for id_, items in found))


class _ChangeDetector:
    """Decides whether a client blocked in XREAD or XREADGROUP should retry. As in Redis, only a new entry, a
    destroyed group or a replaced stream counts as a change.
    """

    __slots__ = ("_ctx", "_seen")

    def __init__(self, ctx: Context, keys: Iterable[bytes]) -> None:
        self._ctx = ctx
        self._seen: dict[bytes, tuple[Stream | None, int]] = {}
        for key in keys:
            entry = ctx.db.peek(key)
            stream = entry.value if entry is not None and isinstance(entry.value, Stream) else None
            self._seen[key] = (stream, 0 if stream is None else stream.wakeups)

    def has_changed(self, key: bytes, stream: Stream) -> bool:
        before, count = self._seen[key]
        self._seen[key] = (stream, stream.wakeups)
        return stream is not before or stream.wakeups != count


@command("XREADGROUP", f"group_consumer=GROUP{{group consumer}} [COUNT count:integer] {_LIMITS}"
         " milliseconds=[BLOCK milliseconds:integer] [CLAIM min-idle-time:integer] [NOACK]"
         " streams=STREAMS{key+ id+}", group="stream", since="5.0.0", flags="WRITE BLOCKING",
         keys="RO ACCESS @ keyword:STREAMS,4 range:-1,1,2", key_finder=key_indexes,
         complexity="O(M * log N) for each stream with M entries returned and N pending",
         history=(("8.4.0", "Accepts CLAIM."),
                  ("8.10.0", "Accepts MAXCOUNT and MAXSIZE.")))  # fmt: skip
def xreadgroup(ctx: Context, *args: bytes) -> Reply:
    """Reads a group's undelivered entries or a consumer's pending entries, optionally blocking."""
    return _read_group(ctx, args)


def _read_group(ctx: Context, args: tuple[bytes, ...]) -> Reply:
    request = read_request(ctx, args, True)
    refs, after = _groups(ctx, request)
    delivery = Delivery(ctx, request, request.count)
    found = []
    for each, id_ in zip(refs, after, strict=True):
        ctx.db.get(each.key)  # a second lookup, to count keyspace hits as Redis does
        if delivery.budget.is_full():
            continue
        if id_ != _NEW:
            found.append((each.key, delivery.history(each, id_ + 1)))
        elif each.stream.last_live_id() > each.group.last_id or delivery.can_claim(each):
            found.append((each.key, delivery.new(each)))
    if found:
        delivery.propagate()
        return _reply(ctx, found)
    ctx.propagate_instead([])
    if request.deadline_ms is None:
        return NULL_ARRAY
    attempt = _group_attempt(ctx, request)
    reply = wait_for(ctx, request.keys, attempt, kind=None, deadline_ms=request.deadline_ms)
    for each in refs:
        delivery.wake(each)
    return reply


def _groups(ctx: Context, request: ReadRequest) -> tuple[list[GroupRef], list[int]]:
    """Returns the consumer group and the requested ID for each key. Raises CommandError."""
    assert request.group is not None  # read_request() has checked this
    refs, after = [], []
    for key, text in zip(request.keys, request.ids, strict=True):
        stream = ctx.db.typed(key, Stream)
        refs.append(group_of(stream, key, request.group, " in XREADGROUP with GROUP option"))
        if equals_token(text, b"$"):
            raise CommandError(_DOLLAR)
        after.append(_NEW if equals_token(text, b">") else stream_id(text))
    return refs, after


def _group_attempt(ctx: Context, request: ReadRequest) -> Callable[[bytes], Reply]:
    name = request.group or b""
    changes = _ChangeDetector(ctx, request.keys)

    def attempt(key: bytes) -> Reply:
        entry = ctx.db.lookup_for_write(key)
        if entry is None or not isinstance(entry.value, Stream):
            raise CommandError(_KEY_GONE)
        stream = entry.value
        group = stream.groups.get(name)
        if group is None:
            raise CommandError(_GROUP_GONE)
        ref = GroupRef(key, name, stream, group)
        delivery = Delivery(ctx, request, request.count or _BLOCKED_COUNT_DEFAULT)
        has_new_entries = changes.has_changed(key, stream) and stream.last_id > group.last_id
        if not has_new_entries and not delivery.can_claim(ref):
            delivery.wake(ref)
            return LATER
        entries = delivery.new(ref)
        delivery.propagate()
        return _reply(ctx, [(key, entries)])

    return attempt
