"""Stream commands that add, read and delete entries. Consumer groups are in groups.py.

Source: https://redis.io/docs/latest/commands/?group=stream
"""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.collections import wrong_arity
from starling.cluster.commands.streams.arguments import count_option, first_id, last_id, stream_id, stream_ids
from starling.cluster.commands.streams.deletion import REFERENCES
from starling.cluster.commands.streams.idempotency import Message, earlier_entry, message_of, remember
from starling.cluster.commands.streams.trimming import AddTrimOptions, parse_options, trim_stream
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import NO_SUCH_KEY, SYNTAX, CommandError
from starling.cluster.store.values.stream import Stream
from starling.protocol.resp.types import NULL_ARRAY, OK, Reply
from starling.protocol.stream_id import HALF_BITS, HALF_MAX, ID_MAX, format_id, next_id

_TRIM: Final = (
    "strategy={MAXLEN | MINID} operator=[equal='=' | approximately='~'] threshold [LIMIT count:integer]"
)
_MESSAGE: Final = "message=[IDMPAUTO producer-id | IDMP{producer-id idempotent-id}]"
_NOT_ABOVE_TOP: Final = "ERR The ID specified in XADD is equal or smaller than the target stream top item"
_EXHAUSTED: Final = "ERR The stream has exhausted the last possible ID, unable to add more items"


@command("XADD", f"key [NOMKSTREAM] {REFERENCES} {_MESSAGE} trim=[{_TRIM}] id_or_auto={{auto_id='*' | id}}"
         " field_value={field value}+", group="stream", since="5.0.0", flags="WRITE DENYOOM FAST",
         keys="RW UPDATE # UPDATE because it may trim the stream", tips=("nondeterministic_output",),
         complexity="O(1), O(N) where N entries are trimmed",
         history=(("6.2.0", "Accepts NOMKSTREAM, MINID and LIMIT."),
                  ("7.0.0", "Accepts IDs of the form <ms>-*."),
                  ("8.2.0", "Accepts KEEPREF, DELREF and ACKED."),
                  ("8.6.0", "Accepts IDMP and IDMPAUTO.")))  # fmt: skip
def xadd(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Appends an entry to a stream, creating the stream if needed."""
    return _add(ctx, key, args)


def _add(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    options = parse_options(ctx, adds=True)
    items = args[options.id_pos - 1 :]
    if len(items) < 2 or len(items) % 2:
        raise wrong_arity("xadd")
    if options.id_ == 0 and options.has_seq:
        raise CommandError("ERR The ID specified in XADD must be greater than 0-0")
    found = ctx.db.typed_for_write(key, Stream)
    if found is None and not options.makes_stream:
        return None
    stream = Stream() if found is None else found
    message = None
    if options.message is not None:
        message = message_of(options.message, items)
        earlier = earlier_entry(ctx, stream, message, options.id_)
        if earlier is not None:
            return format_id(earlier)
    id_ = _next_id(ctx, stream.last_id, options)
    try:
        stream.append(id_, items, ctx.server.options)
    except OverflowError:
        raise CommandError("ERR Elements are too large to be stored") from None
    if found is None:
        ctx.db.put(key, stream)
    text = format_id(id_)
    _added(ctx, key, stream, options, text, message)
    return text


def _next_id(ctx: Context, top_id: int, options: AddTrimOptions) -> int:
    """Returns the ID for a new entry, which must be greater than `top_id`. Raises CommandError."""
    if top_id == ID_MAX:
        raise CommandError(_EXHAUSTED)
    if options.id_ is None:
        return next_id(top_id, ctx.clock.now_ms)
    id_ = options.id_
    if not options.has_seq and id_ >> HALF_BITS == top_id >> HALF_BITS and top_id & HALF_MAX != HALF_MAX:
        return top_id + 1
    if id_ <= top_id:
        raise CommandError(_NOT_ABOVE_TOP)
    return id_


def _added(
    ctx: Context, key: bytes, stream: Stream, options: AddTrimOptions, id_: bytes, message: Message | None
) -> None:
    """Finishes an XADD whose entry has been appended: fires keyspace events, trims the stream, and rewrites
    the command for replicas with the actual ID and an exact trim.
    """
    ctx.changed(key, b"xadd")
    propagated: list[list[bytes]] = []
    if options.trim is not None and trim_stream(key, stream, options.trim, options.references, propagated):
        ctx.changed(key, b"xtrim", 0)
    if message is not None:
        propagated += remember(ctx, key, stream, message)
    is_rewritten = options.id_ is None or not options.has_seq or options.trim or options.has_newer_options()
    if is_rewritten and ctx.propagates():
        argv = [*ctx.argv]
        argv[options.id_pos] = id_
        ctx.rewritten = [options.rewritten(argv, stream), *propagated]


@command("XTRIM", f"key trim={{{_TRIM}}} {REFERENCES}", group="stream", since="5.0.0", flags="WRITE",
         keys="RW DELETE", tips=("nondeterministic_output",),
         complexity="O(N) where N entries are trimmed",
         history=(("6.2.0", "Accepts MINID and LIMIT."),
                  ("8.2.0", "Accepts KEEPREF, DELREF and ACKED.")))  # fmt: skip
def xtrim(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Removes a stream's oldest entries, down to a maximum length or a minimum ID."""
    return _trim(ctx, key)


def _trim(ctx: Context, key: bytes) -> int:
    options = parse_options(ctx, adds=False)
    stream = ctx.db.typed_for_write(key, Stream)
    trim = options.trim
    if stream is None or trim is None:
        return 0
    propagated: list[list[bytes]] = []
    deleted = trim_stream(key, stream, trim, options.references, propagated)
    if deleted:
        ctx.changed(key, b"xtrim", deleted)
        if ctx.propagates():
            ctx.rewritten = propagated or [options.rewritten([*ctx.argv], stream)]
    return deleted


@command("XDEL", "key id+", group="stream", since="5.0.0", flags="WRITE FAST", keys="RW DELETE",
         complexity="O(log N) for each entry removed")  # fmt: skip
def xdel(ctx: Context, key: bytes, *ids: bytes) -> Reply:
    """Deletes stream entries by ID and returns how many existed."""
    return _delete(ctx, key, ids)


def _delete(ctx: Context, key: bytes, ids: tuple[bytes, ...]) -> int:
    stream = ctx.db.typed_for_write(key, Stream)
    if stream is None:
        return 0
    deleted = stream.delete(stream_ids(ids))
    if deleted:
        ctx.changed(key, b"xdel", deleted)
    return deleted


@command("XLEN", "key", group="stream", since="5.0.0", flags="READONLY FAST", keys="RO")
def xlen(ctx: Context, key: bytes) -> Reply:
    """Counts the entries of a stream."""
    return _length(ctx, key)


def _length(ctx: Context, key: bytes) -> int:
    stream = ctx.db.typed(key, Stream)
    return 0 if stream is None else stream.length


@command("XRANGE", "key start end [COUNT count:integer]", group="stream", since="5.0.0", flags="READONLY",
         keys="RO ACCESS", complexity="O(log N + M) for M entries returned of N",
         history=(("6.2.0", "Accepts exclusive ranges."),))  # fmt: skip
def xrange(ctx: Context, key: bytes, start: bytes, end: bytes, *options: bytes) -> Reply:
    """Returns the stream entries between two IDs."""
    return _range(ctx, key, start, end, options, reverse=False)


@command("XREVRANGE", "key end start [COUNT count:integer]", group="stream", since="5.0.0", flags="READONLY",
         keys="RO ACCESS", complexity="O(log N + M) for M entries returned of N",
         history=(("6.2.0", "Accepts exclusive ranges."),))  # fmt: skip
def xrevrange(ctx: Context, key: bytes, end: bytes, start: bytes, *options: bytes) -> Reply:
    """Returns the stream entries between two IDs, newest first."""
    return _range(ctx, key, start, end, options, reverse=True)


def _range(
    ctx: Context, key: bytes, start: bytes, end: bytes, options: tuple[bytes, ...], reverse: bool
) -> Reply:
    low = first_id(start)
    high = last_id(end)
    count = count_option(options)
    stream = ctx.db.typed(key, Stream)
    if stream is None:
        return []
    if count == 0:
        return NULL_ARRAY
    out = ctx.reply()
    stream.add_range(out, low, high, -1 if count is None else count, reverse)
    return out.finish()


@command("XSETID", "key last-id entries_added=[ENTRIESADDED entries_added:integer]"
         " max_deleted_entry_id=[MAXDELETEDID max_deleted_entry_id]",
         group="stream", since="5.0.0", flags="WRITE DENYOOM FAST", keys="RW UPDATE",
         history=(("7.0.0", "Accepts ENTRIESADDED and MAXDELETEDID."),))  # fmt: skip
def xsetid(ctx: Context, key: bytes, top: bytes, *options: bytes) -> Reply:
    """Sets a stream's last ID; mainly used by replication."""
    return _set_id(ctx, key, top, options)


def _set_id(ctx: Context, key: bytes, top: bytes, options: tuple[bytes, ...]) -> Reply:
    id_ = stream_id(top)
    entries_added, max_deleted_id = _setid_options(options, id_)
    stream = ctx.db.typed_for_write(key, Stream)
    if stream is None:
        raise CommandError(NO_SUCH_KEY)
    # Otherwise XADD could reuse the ID of a deleted entry. An AOF or a Redis 7.0 primary may do so.
    if id_ < stream.max_deleted_id and ctx.session.kind is not Kind.PRIMARY:
        raise CommandError("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
    if len(stream):
        if id_ < stream.last_live_id():
            raise CommandError("ERR The ID specified in XSETID is smaller than the target stream top item")
        if entries_added is not None and entries_added < len(stream):
            raise CommandError(
                "ERR The entries_added specified in XSETID is smaller than the target stream length"
            )
    stream.last_id = id_
    if entries_added is not None:
        stream.entries_added = entries_added
    if max_deleted_id:
        stream.max_deleted_id = max_deleted_id
    ctx.metadata_changed(key, b"xsetid")
    return OK


def _setid_options(options: tuple[bytes, ...], top_id: int) -> tuple[int | None, int]:
    entries_added, max_deleted_id = None, 0
    for pos in range(0, len(options), 2):
        is_count = is_option(options[pos], b"entriesadded")
        if pos + 1 == len(options) or not (is_count or is_option(options[pos], b"maxdeletedid")):
            raise CommandError(SYNTAX)
        if is_count:
            entries_added = int64(options[pos + 1])
            if entries_added < 0:
                raise CommandError("ERR entries_added must be positive")
        else:
            max_deleted_id = stream_id(options[pos + 1])
            if top_id < max_deleted_id:
                raise CommandError(
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"
                )
    return entries_added, max_deleted_id
