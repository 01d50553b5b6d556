"""XREAD and XREADGROUP: read new stream entries, directly or through a consumer group.

Source: https://redis.io/docs/latest/commands/?group=stream
"""

from __future__ import annotations

from collections.abc import Iterable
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
from starling.cluster.session.waiters import Waiter
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.stream import Stream
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import LATER, NULL_ARRAY, MapReply, Reply
from starling.protocol.stream_id import ID_MAX, format_id

_LIMITS: Final = "[MAXCOUNT maxcount:integer] [MAXSIZE maxsize:integer]"

_NEW: Final = ID_MAX
"""The internal value of XREADGROUP's ">" (only new entries), which is the maximum stream ID. As in Redis,
passing that ID explicitly means the same as ">".
"""

_LAST: Final = -1
"""The internal value of XREAD's "+", which reads the entry that is last when the client is served."""

_MEANINGLESS: Final = (
    "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history of this"
    " consumer by specifying a proper ID, or use the > ID to get new messages. The {0} ID would just return"
    " an empty result set."
)
_GREATER: Final = (
    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
)


def _stream_reply(ctx: Context, request: ReadRequest, key: bytes) -> ReplyBuilder:
    """Returns the builder for the array of one stream's entries.

    With a single key, the rest of the reply is written there first, so that the entries need no copying.
    """
    out = ctx.reply()
    if len(request.keys) == 1:
        if out.is_resp3:
            out.map(1)
        else:
            out.array(1)
            out.array(2)
        out.bulk(key)
    return out


def _reply(ctx: Context, request: ReadRequest, found: list[Reply]) -> Reply:
    """Formats `found`, in which keys alternate with the results of their _stream_reply(): a map in RESP3, an
    array in RESP2, and a null array if it is empty. A key given twice appears twice.
    """
    if not found:
        return NULL_ARRAY
    if len(request.keys) == 1:
        return found[1]
    if ctx.session.protocol == 3:
        return MapReply(found)
    return [found[pos : pos + 2] for pos in range(0, len(found), 2)]


@command("XREAD", f"[COUNT count:integer] {_LIMITS} milliseconds=[BLOCK milliseconds:integer]"
         " streams=STREAMS{key+ id+}", group="stream", since="5.0.0", flags="READONLY BLOCKING",
         keys="RO ACCESS @ keyword:STREAMS,1 range:-1,1,2", key_finder=key_indexes,
         complexity="O(log N + M) for each stream of N entries with M returned",
         history=(("7.4.0", "Accepts the ID +, for the last entry."),
                  ("8.10.0", "Accepts MAXCOUNT and MAXSIZE.")))  # fmt: skip
def xread(ctx: Context, *args: bytes) -> Reply:
    """Returns the stream entries after the given IDs, optionally blocking until there are some."""
    request = read_request(ctx, args, grouped=False)
    after = _start_ids(ctx, request)
    reply = _read(ctx, request, after)
    if reply is not NULL_ARRAY or request.deadline_ms is None:
        return reply
    return _wait(ctx, request, after, request.deadline_ms)


def _wait(ctx: Context, request: ReadRequest, after: list[int], deadline_ms: int) -> Reply:
    changes = _ChangeDetector(ctx, request.keys)

    def attempt(key: bytes) -> Reply:
        if not changes.has_changed(key):
            return LATER
        _start_ids(ctx, request)  # Another of the keys may have changed its type.
        reply = _read(ctx, request, after)
        return LATER if reply is NULL_ARRAY else reply

    reply = wait_for(ctx, request.keys, attempt, kind=Stream, deadline_ms=deadline_ms)
    waiter = ctx.session.waiting
    if ctx.session.origin.stream is not None and isinstance(waiter, Waiter):
        waiter.start_ids = tuple([b"+" if each == _LAST else format_id(each) for each in after])
    return reply


def _start_ids(ctx: Context, request: ReadRequest) -> list[int]:
    """Returns, for each of XREAD's keys, the ID after which to read. Raises CommandError."""
    after = []
    for pos, key in enumerate(request.keys):
        text, stream = request.ids[pos], ctx.db.typed(key, Stream)
        if equals_token(text, b"$"):
            after.append(0 if stream is None else stream.last_id)
        elif equals_token(text, b">"):
            raise CommandError(_GREATER)
        else:
            after.append(_LAST if equals_token(text, b"+") else stream_id(text))
    return after


def _read(ctx: Context, request: ReadRequest, after: list[int]) -> Reply:
    """Returns XREAD's reply, which is a null array if no stream has entries after its ID."""
    found: list[Reply] = []
    budget = ReplyBudget(request, ctx.session.protocol)
    for pos, key in enumerate(request.keys):
        # Redis also looks the key up twice, and each lookup counts as a keyspace hit or miss.
        stream = ctx.db.typed(key, Stream)
        if stream is None or not stream.length or budget.is_full():
            continue
        first = stream.last_live_id() if after[pos] == _LAST else stream.id_after(after[pos])
        if first:
            out = _stream_reply(ctx, request, key)
            budget.begin_stream(key)
            _add_entries(out, budget, stream, first, request.count or -1)
            found += [key, out.finish()]
    return _reply(ctx, request, found)


def _add_entries(out: ReplyBuilder, budget: ReplyBudget, stream: Stream, id_: int, limit: int) -> None:
    """Adds an array of a stream's entries from the one with `id_` on: at most `limit` (-1: no limit), and no
    more than MAXCOUNT and MAXSIZE allow.
    """
    if not budget.is_limited:
        stream.add_range(out, id_, ID_MAX, limit, reverse=False)
        return
    mark, count = out.begin_array(), 0
    while id_ and count != limit and not budget.is_full():
        budget.add_stored(out, stream, id_)
        id_ = stream.id_after(id_)
        count += 1
    out.end_array(mark, count)


class _ChangeDetector:
    """Decides whether a client blocked in XREAD or XREADGROUP should retry. As in Redis, only a new entry, a
    destroyed group or a replaced stream counts as a change.
    """

    __slots__ = ("_ctx", "_seen")

    def __init__(self, ctx: Context, keys: Iterable[bytes]) -> None:
        self._ctx = ctx
        self._seen = {key: self._state(key) for key in keys}

    def _state(self, key: bytes) -> tuple[Stream | None, int]:
        entry = self._ctx.db.peek(key)
        stream = entry.value if entry is not None and isinstance(entry.value, Stream) else None
        return stream, 0 if stream is None else stream.wakeups

    def has_changed(self, key: bytes) -> bool:
        before, self._seen[key] = self._seen[key], self._state(key)
        return self._seen[key] != before


@command("XREADGROUP", f"group_consumer=GROUP{{group consumer}} [COUNT count:integer] {_LIMITS}"
         " milliseconds=[BLOCK milliseconds:integer] [CLAIM min-idle-time:integer] [NOACK]"
         " streams=STREAMS{key+ id+}", group="stream", since="5.0.0", flags="WRITE BLOCKING",
         keys="RO ACCESS @ keyword:STREAMS,4 range:-1,1,2", key_finder=key_indexes,
         complexity="O(M * log N) for each stream with M entries returned and N pending",
         history=(("8.4.0", "Accepts CLAIM."),
                  ("8.10.0", "Accepts MAXCOUNT and MAXSIZE.")))  # fmt: skip
def xreadgroup(ctx: Context, *args: bytes) -> Reply:
    """Reads a group's undelivered entries or a consumer's pending entries, optionally blocking."""
    request = read_request(ctx, args, grouped=True)
    reply = _read_group(ctx, request)
    if reply is not NULL_ARRAY or request.deadline_ms is None:
        return reply
    return _wait_in_group(ctx, request, request.deadline_ms)


def _wait_in_group(ctx: Context, request: ReadRequest, deadline_ms: int) -> Reply:
    changes = _ChangeDetector(ctx, request.keys)

    def attempt(key: bytes) -> Reply:
        if not changes.has_changed(key) and request.claimed_idle_ms is None:
            return LATER
        reply = _read_group(ctx, request)
        if reply is not NULL_ARRAY:
            return reply
        _wake_for_claims(ctx, request)
        return LATER

    reply = wait_for(ctx, request.keys, attempt, kind=None, deadline_ms=deadline_ms)
    if reply is LATER:
        _wake_for_claims(ctx, request)
    return reply


def _wake_for_claims(ctx: Context, request: ReadRequest) -> None:
    if request.claimed_idle_ms is not None:
        delivery = Delivery(ctx, request)
        for each in _groups(ctx, request)[0]:
            delivery.wake(each)


def _read_group(ctx: Context, request: ReadRequest) -> Reply:
    """Returns XREADGROUP's reply, which is a null array if there is nothing to deliver."""
    refs, after = _groups(ctx, request)
    delivery = Delivery(ctx, request)
    found: list[Reply] = []
    for pos, each in enumerate(refs):
        ctx.db.get(each.key)  # a second lookup, to count keyspace hits as Redis does
        if delivery.budget.is_full():
            continue
        is_new = after[pos] == _NEW
        if is_new and not (each.stream.id_after(each.group.last_id) or delivery.can_claim(each)):
            delivery.visit(each)
            continue
        out = _stream_reply(ctx, request, each.key)
        if is_new:
            delivery.add_new(out, each)
        else:
            delivery.add_history(out, each, after[pos])
        found += [each.key, out.finish()]
    delivery.propagate()
    return _reply(ctx, request, found)


def _groups(ctx: Context, request: ReadRequest) -> tuple[list[GroupRef], list[int]]:
    """Returns the consumer group and the requested ID for each key. Raises CommandError."""
    assert request.group is not None  # read_request() has checked this
    refs, after = [], []
    for pos, key in enumerate(request.keys):
        text, stream = request.ids[pos], ctx.db.typed(key, Stream)
        refs.append(group_of(stream, key, request.group, " in XREADGROUP with GROUP option"))
        if equals_token(text, b"$") or equals_token(text, b"+"):
            raise CommandError(_MEANINGLESS.format(chr(text[0])))
        after.append(_NEW if equals_token(text, b">") else stream_id(text))
    return refs, after
