"""XREAD and XREADGROUP: what is new in streams, for one reader or shared out among a group's consumers.

Source: https://redis.io/docs/latest/commands/?group=stream
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from starling.cluster.commands.blocking import wait_for
from starling.cluster.commands.streams.arguments import Named, group_of, is_word, stream_id
from starling.cluster.commands.streams.delivery import Delivery
from starling.cluster.commands.streams.read_requests import ReadRequest, Room, named_keys, read_request
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.stream import Stream
from starling.protocol.resp.types import LATER, NULL_ARRAY, MapReply, Reply
from starling.protocol.stream_id import ID_MAX, format_id

_LIMITS: Final = "[MAXCOUNT maxcount:integer] [MAXSIZE maxsize:integer]"
_WAITED_COUNT: Final = 1000
"""How many entries a client gets at most that has waited and has not said how many it wants."""

_NEW: Final = ID_MAX
"""The id that ">" stands for; as in Redis, one written out means the same."""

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
    """Entries by key: a map in RESP3, where a key that was asked for twice stands twice."""
    if ctx.session.protocol == 3:
        return MapReply(part for pair in found for part in pair)
    return [[key, entries] for key, entries in found]


@command("XREAD", f"[COUNT count:integer] {_LIMITS} milliseconds=[BLOCK milliseconds:integer]"
         " streams=STREAMS{key+ id+}", group="stream", since="5.0.0", flags="READONLY BLOCKING",
         keys="RO ACCESS @ keyword:STREAMS,1 range:-1,1,2", key_finder=named_keys,
         complexity="O(log N + M) for each stream of N entries with M returned",
         history=(("8.10.0", "The options MAXCOUNT and MAXSIZE."),))  # fmt: skip
def xread(ctx: Context, *words: bytes) -> Reply:
    """The entries of streams behind ids; can wait for new ones."""
    request = read_request(ctx, words, False)
    asked = list(zip(request.keys, request.ids, strict=True))
    after = [(key, _after(text, ctx.db.typed(key, Stream))) for key, text in asked]
    first: dict[bytes, int] = {}
    found: list[tuple[bytes, list[Reply]]] = []
    room = Room(request, ctx.session.protocol)
    for key, id_ in after:
        stream = ctx.db.typed(key, Stream)  # Redis looks twice as well, and each look is a hit or a miss
        first.setdefault(key, id_)
        if stream is not None and stream.last_live_id() > id_ and not room.is_full():
            found.append((key, _entries(room, key, stream, id_ + 1, request.count)))
    if found:
        return _reply(ctx, found)
    if request.deadline_ms is None:
        return NULL_ARRAY
    news = _News(ctx, request.keys)
    count = request.count or _WAITED_COUNT

    def attempt(key: bytes) -> Reply:
        stream = ctx.db.typed_for_write(key, Stream)
        if stream is None or not news.has_come(key, stream) or stream.last_id <= first[key]:
            return LATER
        room = Room(request, ctx.session.protocol)
        return _reply(ctx, [(key, _entries(room, key, stream, first[key] + 1, count))])

    return wait_for(ctx, request.keys, attempt, kind=Stream, deadline_ms=request.deadline_ms)


def _after(text: bytes, stream: Stream | None) -> int:
    if is_word(text, b"$"):
        return 0 if stream is None else stream.last_id
    if is_word(text, b">"):
        raise CommandError(_GREATER)
    return stream_id(text)


def _entries(room: Room, key: bytes, stream: Stream, low: int, count: int) -> list[Reply]:
    """The entries from an id on that there is room for, at most `count` (0: all)."""
    if not room.is_limited:
        return stream.range_reply(low, ID_MAX, count or -1)
    found = stream.range(low, ID_MAX, count or -1)
    return room.fill(key, ([format_id(id_), [*items]] for id_, items in found))


class _News:
    """Tells what can end a wait for a stream's entries from any other change of it."""

    __slots__ = ("_ctx", "_seen")

    def __init__(self, ctx: Context, keys: Iterable[bytes]) -> None:
        self._ctx = ctx
        self._seen: dict[bytes, tuple[Stream | None, int]] = {}
        for key in keys:
            entry = ctx.db.peek(key)
            stream = entry.value if entry is not None and isinstance(entry.value, Stream) else None
            self._seen[key] = (stream, 0 if stream is None else stream.wakeups)

    def has_come(self, key: bytes, stream: Stream) -> bool:
        before, count = self._seen[key]
        self._seen[key] = (stream, stream.wakeups)
        return stream is not before or stream.wakeups != count


@command("XREADGROUP", f"group_consumer=GROUP{{group consumer}} [COUNT count:integer] {_LIMITS}"
         " milliseconds=[BLOCK milliseconds:integer] [CLAIM min-idle-time:integer] [NOACK]"
         " streams=STREAMS{key+ id+}", group="stream", since="5.0.0", flags="WRITE BLOCKING",
         keys="RO ACCESS @ keyword:STREAMS,4 range:-1,1,2", key_finder=named_keys,
         complexity="O(M * log N) for each stream with M entries returned and N pending",
         history=(("8.4.0", "The option CLAIM."),
                  ("8.10.0", "The options MAXCOUNT and MAXSIZE.")))  # fmt: skip
def xreadgroup(ctx: Context, *words: bytes) -> Reply:
    """The entries of streams that are new to a group, or those pending for a consumer; can wait."""
    return _read_group(ctx, words)


def _read_group(ctx: Context, words: tuple[bytes, ...]) -> Reply:
    request = read_request(ctx, words, True)
    named, after = _groups(ctx, request)
    delivery = Delivery(ctx, request, request.count)
    found = []
    for each, id_ in zip(named, after, strict=True):
        ctx.db.get(each.key)  # the second look, as with XREAD
        if delivery.room.is_full():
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
    for each in named:
        delivery.wake(each)
    return reply


def _groups(ctx: Context, request: ReadRequest) -> tuple[list[Named], list[int]]:
    """The groups with their streams, and the ids asked for. Raises CommandError."""
    assert request.group is not None  # read_request() has seen to it
    named, after = [], []
    for key, text in zip(request.keys, request.ids, strict=True):
        stream = ctx.db.typed(key, Stream)
        named.append(group_of(stream, key, request.group, " in XREADGROUP with GROUP option"))
        if is_word(text, b"$"):
            raise CommandError(_DOLLAR)
        after.append(_NEW if is_word(text, b">") else stream_id(text))
    return named, after


def _group_attempt(ctx: Context, request: ReadRequest) -> Callable[[bytes], Reply]:
    name = request.group or b""
    news = _News(ctx, request.keys)

    def attempt(key: bytes) -> Reply:
        entry = ctx.db.lookup_for_write(key)
        if entry is None or not isinstance(entry.value, Stream):
            raise CommandError(_KEY_GONE)
        stream = entry.value
        group = stream.groups.get(name)
        if group is None:
            raise CommandError(_GROUP_GONE)
        named = Named(key, name, stream, group)
        delivery = Delivery(ctx, request, request.count or _WAITED_COUNT)
        has_news = news.has_come(key, stream) and stream.last_id > group.last_id
        if not has_news and not delivery.can_claim(named):
            delivery.wake(named)
            return LATER
        entries = delivery.new(named)
        delivery.propagate()
        return _reply(ctx, [(key, entries)])

    return attempt
