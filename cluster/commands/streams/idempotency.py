"""Idempotent XADD (the IDMP and IDMPAUTO options), which ignores a producer's repeated message. XCFGSET
configures it.

The deduplication state must reach replicas and the AOF, but Redis 7.0 has no command for it. An unknown
command would make Redis abort the whole transaction or AOF load. So the state is sent as an XACK for a
reserved group name. Redis ignores that XACK, and Starling applies it. If the stream is meant for Redis
8.8, its own commands XCFGSET and XIDMPRECORD are sent instead.

Source: https://redis.io/docs/latest/develop/data-types/streams/idempotency/
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Final

import xxhash

from starling.cluster.commands.streams.arguments import stream_id
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import NO_SUCH_KEY, SYNTAX, CommandError
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.stream_producers import Producers
from starling.protocol.rdb.producers import COUNT_MAX, DURATION_MAX_S, SIZE_MAX
from starling.protocol.resp.types import OK, Reply
from starling.protocol.stream_id import HALF_BITS, HALF_MAX, format_id, parse_id

RESERVED_GROUP: Final = b"\0producers"
"""XADD's deduplication state is replicated as XACK commands for this reserved consumer group name, which
Redis 7.0 ignores and Starling applies.
"""

_SETTINGS_ARG_COUNT: Final = 2
"""The number of arguments after the group name in an XACK that carries XCFGSET's settings.

XADD's deduplication state is replicated as XACKs for a reserved group. The argument count distinguishes the
two kinds: an XACK that records an idempotent XADD has more.
"""
_MESSAGE_ID_BYTES: Final = 16
_PRIMARY: Final = Kind.PRIMARY


class Message:
    """Identifies a message for XADD's deduplication by its producer ID and its ID within that producer.

    `items` are the fields and values for IDMPAUTO, and empty for IDMP.
    """

    __slots__ = ("id_", "items", "producer")

    def __init__(self, producer: bytes, id_: bytes, items: tuple[bytes, ...] = ()) -> None:
        self.producer = producer
        self.id_ = id_
        self.items = items


def message_of(ids: tuple[bytes, bytes | None], items: tuple[bytes, ...]) -> Message:
    """Returns the identity by which a repeated XADD is recognised."""
    producer, id_ = ids
    return Message(producer, _digest(items), items) if id_ is None else Message(producer, id_)


def _digest(items: tuple[bytes, ...]) -> bytes:
    """Returns IDMPAUTO's digest of the field-value pairs, which ignores their order.

    It equals Redis's, so that a retry is recognised after the data has moved between the two.
    """
    low_sum = high_sum = combined = 0
    for field, value in zip(items[::2], items[1::2], strict=True):
        pair = xxhash.xxh3_128_intdigest(field + len(field).to_bytes(8, "little") + value)
        low_sum, high_sum, combined = low_sum + pair, high_sum + (pair >> HALF_BITS), combined ^ pair
    halves = ((low_sum, combined >> HALF_BITS), (high_sum, combined & HALF_MAX))
    mixed = ((total ^ (other << 1 | other >> HALF_BITS - 1)) & HALF_MAX for total, other in halves)
    return b"".join(half.to_bytes(8, "little") for half in mixed)


def _earlier_digest(items: tuple[bytes, ...]) -> bytes:
    """Returns the IDMPAUTO digest of earlier Starling releases, which a stream may still remember."""
    digest = blake2b(digest_size=_MESSAGE_ID_BYTES)
    for pair in sorted(zip(items[::2], items[1::2], strict=True)):
        digest.update(b"%d:%b%d:%b" % (len(pair[0]), pair[0], len(pair[1]), pair[1]))
    return digest.digest()


def earlier_entry(ctx: Context, stream: Stream, message: Message, id_: int | None = None) -> int | None:
    """Returns the ID of the stream entry that an earlier XADD of the same message created, or None if this
    XADD is not a duplicate. `id_` is the XADD's explicit ID, which only a Redis primary sends.
    """
    found = None
    if ctx.session.kind is _PRIMARY:
        # The primary has decided, and our clock may disagree. Only a duplicate comes without a new ID.
        if id_ is None or id_ <= stream.last_id:
            found = id_ or stream.last_id
            ctx.propagate_instead([])
    elif stream.producers is not None:
        found = stream.producers.find(message.producer, message.id_, ctx.now_ms)
        if found is None and message.items:
            found = stream.producers.find(message.producer, _earlier_digest(message.items), ctx.now_ms)
    if found is not None and stream.producers is not None:
        stream.producers.duplicates = min(stream.producers.duplicates + 1, COUNT_MAX)
    return found


def remember(ctx: Context, key: bytes, stream: Stream, message: Message) -> list[list[bytes]]:
    """Records that a message created the stream's last entry, so that a retry is recognised. Returns the
    commands that replicate this record.
    """
    return _remember(ctx, key, stream, message, stream.last_id)


def _remember(ctx: Context, key: bytes, stream: Stream, message: Message, id_: int) -> list[list[bytes]]:
    propagated: list[list[bytes]] = []
    if stream.producers is None:
        stream.producers = _producers(ctx)
        propagated.append(_settings_record(ctx, key, stream.producers))
    stream.producers.remember(message.producer, message.id_, id_, ctx.clock.now_ms)
    if not ctx.propagates():
        return []
    record = [message.producer, message.id_, format_id(id_)]
    # XIDMPRECORD fails if the XADD has trimmed its own entry.
    if ctx.server.primary_side.streams_for_redis_8_8() and stream.has(id_):
        return [*propagated, [b"XIDMPRECORD", key, *record]]
    return [*propagated, [b"XACK", key, RESERVED_GROUP, *record]]


def apply_record(ctx: Context, stream: Stream, args: tuple[bytes, ...]) -> None:
    """Applies a replicated change to a stream's XADD deduplication state.

    The primary or the AOF delivers the change as an XACK for a reserved group. `args` holds either XCFGSET's
    settings or the IDs of one idempotent XADD.
    """
    stream.producers = stream.producers or _producers(ctx)
    if len(args) == _SETTINGS_ARG_COUNT:
        stream.producers.configure(int(args[0]), int(args[1]))
    else:
        producer, message, id_ = args
        stream.producers.remember(producer, message, parse_id(id_), ctx.now_ms)
    ctx.server.dirty += 1


def _producers(ctx: Context) -> Producers:
    return Producers(ctx.server.options.stream_idmp_duration, ctx.server.options.stream_idmp_maxsize)


def _settings_record(ctx: Context, key: bytes, producers: Producers) -> list[bytes]:
    duration, size = b"%d" % producers.duration_s, b"%d" % producers.size_max
    if ctx.server.primary_side.streams_for_redis_8_8():
        return [b"XCFGSET", key, b"IDMP-DURATION", duration, b"IDMP-MAXSIZE", size]
    return [b"XACK", key, RESERVED_GROUP, duration, size]


@command("XIDMPRECORD", "key pid iid stream-id", group="stream", since="8.6.2", flags="WRITE DENYOOM FAST",
         keys="RW UPDATE")  # fmt: skip
def xidmprecord(ctx: Context, key: bytes, producer: bytes, message: bytes, id_text: bytes) -> Reply:
    """Records which producer's message created a stream entry. It is used in AOF files and by replication."""
    return _record(ctx, key, producer, message, id_text)


def _record(ctx: Context, key: bytes, producer: bytes, message: bytes, id_text: bytes) -> Reply:
    stream = ctx.db.typed_for_write(key, Stream)
    if stream is None:
        raise CommandError(NO_SUCH_KEY)
    id_ = stream_id(id_text)
    if not producer or not message:
        raise CommandError(f"ERR {'idempotent' if producer else 'producer'} ID must be non-empty")
    # A rewritten AOF also lists messages whose entries were deleted since.
    if ctx.session.kind is not _PRIMARY:
        if not stream.has(id_):
            raise CommandError("ERR No such message in stream")
        known = None if stream.producers is None else stream.producers.find(producer, message, ctx.now_ms)
        if known == id_:
            return OK
        if known is not None:
            raise CommandError("ERR IID already exists for this producer with a different stream ID")
    ctx.propagate_instead(_remember(ctx, key, stream, Message(producer, message), id_))
    ctx.server.dirty += 1
    return OK


@command("XCFGSET", "key duration=[IDMP-DURATION seconds:integer] maxsize=[IDMP-MAXSIZE count:integer]",
         group="stream", since="8.6.0", flags="WRITE FAST", keys="RW UPDATE")  # fmt: skip
def xcfgset(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Sets how long a stream remembers idempotent IDs, and how many per producer."""
    return _configure(ctx, key, args)


def _configure(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    stream = ctx.db.typed_for_write(key, Stream)
    if stream is None:
        raise CommandError(NO_SUCH_KEY)
    producers = stream.producers or _producers(ctx)
    duration_s, size_max = producers.duration_s, producers.size_max
    if not args:
        raise CommandError("ERR At least one parameter must be specified")
    for pos in range(0, len(args), 2):
        if pos + 1 < len(args) and is_option(args[pos], b"idmp-duration"):
            duration_s = _setting(args[pos + 1], "IDMP-DURATION", DURATION_MAX_S, "seconds")
        elif pos + 1 < len(args) and is_option(args[pos], b"idmp-maxsize"):
            size_max = _setting(args[pos + 1], "IDMP-MAXSIZE", SIZE_MAX, "entries")
        else:
            raise CommandError(SYNTAX)
    if producers.configure(duration_s, size_max) or stream.producers is None:
        stream.producers = producers
        ctx.server.dirty += 1
        if ctx.propagates():
            ctx.propagate_as(_settings_record(ctx, key, producers))
    return OK


def _setting(text: bytes, name: str, maximum: int, unit: str) -> int:
    value = int64(text)
    if not 1 <= value <= maximum:
        raise CommandError(f"ERR {name} must be between 1 and {maximum} {unit}")
    return value
