"""XNACK: releases pending entries that a consumer could not process, so others can claim them at once.

Source: https://redis.io/docs/latest/commands/xnack/
"""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.streams.arguments import GroupRef, counted_ids, group_of, stream_ids
from starling.cluster.commands.streams.groups import claim_command
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError, c_string
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import Reply
from starling.protocol.stream_id import format_id

_NO_MODE: Final = "ERR mode must be SILENT, FAIL, or FATAL"
_NO_IDS: Final = "ERR syntax error, expected IDS keyword"
_NOT_POSITIVE: Final = "ERR numids must be a positive integer"
_TOO_FEW: Final = "ERR number of IDs doesn't match numids"


@command("XNACK", "key group mode={SILENT | FAIL | FATAL} ids=IDS{numids:integer id+}"
         " [RETRYCOUNT count:integer] [FORCE]", group="stream", since="8.8.0", flags="WRITE FAST",
         keys="RW UPDATE", complexity="O(log N) for each id")  # fmt: skip
def xnack(ctx: Context, key: bytes, name: bytes, mode: bytes, *args: bytes) -> Reply:
    """Releases pending entries for any consumer to claim, and returns how many were released."""
    return _release(ctx, key, name, mode, args)


def _release(ctx: Context, key: bytes, name: bytes, mode: bytes, args: tuple[bytes, ...]) -> int:
    ref = group_of(ctx.db.typed(key, Stream), key, name)
    options = _Options(mode)
    group, released = ref.group, 0
    propagated: list[list[bytes]] = []
    for id_ in options.parse(args):
        pending, exists = group.pending.get(id_), ref.stream.has(id_)
        if pending is None and not (options.force and exists):
            continue
        deliveries = options.deliveries(0 if pending is None else pending.deliveries)
        group.assign(id_, group.unowned, 0, deliveries)
        released += 1
        if ctx.propagates():
            propagated.append(_release_command(ctx, ref, id_, deliveries))
        if not (
            exists or ctx.server.primary_side.streams_for_redis_8_8() or ctx.session.kind is Kind.PRIMARY
        ):
            # The entry was deleted and cannot be delivered again. Replicas drop it when they apply the
            # XCLAIM, so drop it here too.
            group.acknowledge(id_)
    if released:
        ctx.server.dirty += released
        ctx.server.waiters.touch((ctx.db.index, key))
    if propagated:
        ctx.propagate_instead(propagated)
    return released


def _release_command(ctx: Context, ref: GroupRef, id_: int, deliveries: int) -> list[bytes]:
    """Returns an XNACK for Redis 8.8, or else an XCLAIM for a consumer with an empty name."""
    if not ctx.server.primary_side.streams_for_redis_8_8():
        return claim_command(ref, id_)
    text, count = format_id(id_), b"%d" % deliveries
    return [b"XNACK", ref.key, ref.name, b"FAIL", b"IDS", b"1", text, b"RETRYCOUNT", count, b"FORCE"]


class _Options:
    """The mode and options of XNACK. `count` is the delivery count that RETRYCOUNT or FATAL sets, or -1."""

    def __init__(self, mode: bytes) -> None:
        """Raises CommandError for an unknown mode."""
        self.is_silent = is_option(mode, b"silent")
        self.count = INT64_MAX if is_option(mode, b"fatal") else -1
        self.force = False
        if not (self.is_silent or self.count > 0 or is_option(mode, b"fail")):
            raise CommandError(_NO_MODE)

    def deliveries(self, before: int) -> int:
        """Returns a pending entry's delivery count after XNACK. SILENT takes back the last delivery."""
        if self.count >= 0:
            return self.count
        return max(0, before - 1) if self.is_silent else before

    def parse(self, args: tuple[bytes, ...]) -> list[int]:
        """Parses the arguments after the mode, and returns the IDs. Raises CommandError."""
        texts: tuple[bytes, ...] = ()
        pos = 0
        while pos < len(args):
            arg, has_more = args[pos], pos + 1 < len(args)
            if has_more and is_option(arg, b"ids"):
                texts, pos = counted_ids(args, pos + 1, _NOT_POSITIVE, _TOO_FEW)
                continue
            if is_option(arg, b"force"):
                self.force = True
            elif has_more and is_option(arg, b"retrycount"):
                pos += 1
                self.count = int64(args[pos])
                if self.count < 0:
                    raise CommandError("ERR Invalid RETRYCOUNT value, must be >= 0")
            else:
                raise CommandError(b"ERR Unrecognized XNACK option '%b'" % c_string(arg))
            pos += 1
        if not texts:
            raise CommandError(_NO_IDS)
        return stream_ids(texts)
