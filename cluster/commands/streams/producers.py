"""Messages that are sent again but added once: XADD's options IDMP and IDMPAUTO, and their settings.

A redis-server 7.0 does not know what a stream remembers of its producers, and one that meets an unknown
command gives up a whole transaction, or the whole append only file. So replicas and files are told by an XACK
for a group that no stream has: there it does nothing, and here it is understood.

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

NOTE: Final = b"\0producers"
"""The name of the group that no stream has."""

_SETTINGS: Final = 2
"""How many words a note of them has; one of a message has more."""
_MESSAGE_ID_BYTES: Final = 16
_DURATION_MAX_S: Final = 86_400
_SIZE_MAX: Final = 10_000

Message = tuple[bytes, bytes]
"""A producer's id, and the id that it has given the message."""


def message_of(ids: tuple[bytes, bytes | None], items: tuple[bytes, ...]) -> Message:
    """The message that XADD names. Without an id of its own it is known by its fields and values, in whatever
    order they come."""
    producer, message = ids
    if message is None:
        pairs = sorted(zip(items[::2], items[1::2], strict=True))
        digest = blake2b(digest_size=_MESSAGE_ID_BYTES)
        for word in (word for pair in pairs for word in pair):
            digest.update(b"%d:%b" % (len(word), word))
        message = digest.digest()
    return producer, message


def earlier_entry(ctx: Context, stream: Stream, message: Message) -> int | None:
    """The id of the entry that has come of this message before."""
    if stream.producers is None:
        return None
    found = stream.producers.find(*message, ctx.now_ms)
    stream.producers.duplicates += found is not None
    return found


def remember(ctx: Context, key: bytes, stream: Stream, message: Message) -> list[list[bytes]]:
    """Notes that the last entry has come of this message; what is to be propagated of it."""
    told: list[list[bytes]] = []
    if stream.producers is None:
        stream.producers = _producers(ctx)
        told.append(_settings_note(key, stream.producers))
    stream.producers.remember(*message, stream.last_id, ctx.now_ms)
    return [*told, [b"XACK", key, NOTE, *message, format_id(stream.last_id)]]


def take_note(ctx: Context, stream: Stream, words: tuple[bytes, ...]) -> None:
    """Does what remember() and XCFGSET have propagated."""
    stream.producers = stream.producers or _producers(ctx)
    if len(words) == _SETTINGS:
        stream.producers.configure(int(words[0]), int(words[1]))
    else:
        producer, message, id_ = words
        stream.producers.remember(producer, message, parse_id(id_), ctx.now_ms)
    ctx.server.dirty += 1


def _producers(ctx: Context) -> Producers:
    return Producers(ctx.server.options.stream_idmp_duration, ctx.server.options.stream_idmp_maxsize)


def _settings_note(key: bytes, producers: Producers) -> list[bytes]:
    return [b"XACK", key, NOTE, b"%d" % producers.duration_s, b"%d" % producers.size_max]


@command("XCFGSET", "key duration=[IDMP-DURATION seconds:integer] maxsize=[IDMP-MAXSIZE count:integer]",
         group="stream", since="8.6.0", flags="WRITE FAST", keys="RW UPDATE")  # fmt: skip
def xcfgset(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Sets for how long, and how many, messages of each producer a stream remembers."""
    stream = ctx.db.typed_for_write(key, Stream)
    if stream is None:
        raise CommandError(NO_SUCH_KEY)
    producers = stream.producers or _producers(ctx)
    limits = {
        b"idmp-duration": (producers.duration_s, _DURATION_MAX_S, "seconds"),
        b"idmp-maxsize": (producers.size_max, _SIZE_MAX, "entries"),
    }
    chosen = {name: value for name, (value, _, _) in limits.items()}
    if not words:
        raise CommandError("ERR At least one parameter must be specified")
    for at in range(0, len(words), 2):
        name = words[at].lower()
        if name not in limits or at + 1 == len(words):
            raise CommandError(SYNTAX)
        _, most, unit = limits[name]
        chosen[name] = integer(words[at + 1])
        if not 1 <= chosen[name] <= most:
            raise CommandError(f"ERR {name.decode().upper()} must be between 1 and {most} {unit}")
    if producers.configure(*chosen.values()) or stream.producers is None:
        stream.producers = producers
        ctx.server.dirty += 1
        ctx.propagate_instead([_settings_note(key, producers)])
    return OK
