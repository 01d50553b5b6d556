"""Idempotent XADD (the IDMP and IDMPAUTO options), which ignores a producer's repeated message. XCFGSET
configures it.

The deduplication state must reach replicas and the AOF, but Redis 7.0 has no command for it. An unknown
command would make Redis abort the whole transaction or AOF load. So the state is sent as an XACK for a
reserved group name. Redis ignores that XACK, and Starling applies it.

Source: https://redis.io/docs/latest/develop/data-types/streams/idempotency/
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import NO_SUCH_KEY, SYNTAX, CommandError
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.stream_producers import Producers
from starling.protocol.resp.types import OK, Reply
from starling.protocol.stream_id import format_id, parse_id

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
_DURATION_MAX_S: Final = 86_400
_SIZE_MAX: Final = 10_000

Message = tuple[bytes, bytes]
"""Identifies a message for XADD's IDMP deduplication: (producer ID, the message's ID within that
producer).
"""


def message_of(ids: tuple[bytes, bytes | None], items: tuple[bytes, ...]) -> Message:
    """Returns the (producer ID, idempotent ID) pair by which a repeated XADD is recognised.

    For IDMPAUTO, the idempotent ID is a digest of the field-value pairs that ignores their order.
    """
    producer, message = ids
    if message is None:
        pairs = sorted(zip(items[::2], items[1::2], strict=True))
        digest = blake2b(digest_size=_MESSAGE_ID_BYTES)
        for part in (part for pair in pairs for part in pair):
            digest.update(b"%d:%b" % (len(part), part))
        message = digest.digest()
    return producer, message


def earlier_entry(ctx: Context, stream: Stream, message: Message) -> int | None:
    """Returns the ID of the stream entry that an earlier XADD with the same producer ID and idempotent ID
    created, or None if this XADD is not a duplicate.
    """
    if stream.producers is None:
        return None
    found = stream.producers.find(*message, ctx.now_ms)
    stream.producers.duplicates += found is not None
    return found


def remember(ctx: Context, key: bytes, stream: Stream, message: Message) -> list[list[bytes]]:
    """Records that the XADD with this producer ID and idempotent ID created the stream's last entry, so that
    a retry is recognised. Returns the commands that replicate this record.
    """
    propagated: list[list[bytes]] = []
    if stream.producers is None:
        stream.producers = _producers(ctx)
        propagated.append(_settings_record(key, stream.producers))
    stream.producers.remember(*message, stream.last_id, ctx.now_ms)
    return [*propagated, [b"XACK", key, RESERVED_GROUP, *message, format_id(stream.last_id)]]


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


def _settings_record(key: bytes, producers: Producers) -> list[bytes]:
    return [b"XACK", key, RESERVED_GROUP, b"%d" % producers.duration_s, b"%d" % producers.size_max]


@command("XCFGSET", "key duration=[IDMP-DURATION seconds:integer] maxsize=[IDMP-MAXSIZE count:integer]",
         group="stream", since="8.6.0", flags="WRITE FAST", keys="RW UPDATE")  # fmt: skip
def xcfgset(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Sets how long a stream remembers idempotent IDs, and how many per producer."""
    stream = ctx.db.typed_for_write(key, Stream)
    if stream is None:
        raise CommandError(NO_SUCH_KEY)
    producers = stream.producers or _producers(ctx)
    limits = {
        b"idmp-duration": (producers.duration_s, _DURATION_MAX_S, "seconds"),
        b"idmp-maxsize": (producers.size_max, _SIZE_MAX, "entries"),
    }
    settings = {name: value for name, (value, _, _) in limits.items()}
    if not args:
        raise CommandError("ERR At least one parameter must be specified")
    for pos in range(0, len(args), 2):
        name = args[pos].lower()
        if name not in limits or pos + 1 == len(args):
            raise CommandError(SYNTAX)
        _, maximum, unit = limits[name]
        settings[name] = integer(args[pos + 1])
        if not 1 <= settings[name] <= maximum:
            raise CommandError(f"ERR {name.decode().upper()} must be between 1 and {maximum} {unit}")
    if producers.configure(*settings.values()) or stream.producers is None:
        stream.producers = producers
        ctx.server.dirty += 1
        ctx.propagate_instead([_settings_record(key, producers)])
    return OK
