"""What the commands of RedisBloom's types share. Importing it loads none of these types."""

from __future__ import annotations

from starling.cluster.commands.allocations import check_allocation
from starling.cluster.commands.tokens import int64_between
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import MapReply, Reply, Status

_PRIMARY = Kind.PRIMARY
_DEPTH_MAX = 4096
"""Each item takes time in proportion to the depth, and more rows than this add no accuracy."""


def is_client(ctx: Context) -> bool:
    """A request that a primary has executed must not fail here."""
    return ctx.client.kind is not _PRIMARY


def wrong_arity(ctx: Context) -> CommandError:
    return CommandError(b"ERR wrong number of arguments for '%b' command" % ctx.argv[0].lower())


def parse_depth(ctx: Context, text: bytes, message: str) -> int:
    depth = int64_between(text, 1, 0x7FFFFFFFFFFFFFFF, message)
    if depth > _DEPTH_MAX and is_client(ctx):
        raise CommandError(f"{message}: the maximum is {_DEPTH_MAX}")
    return depth


def zeroed(ctx: Context, held_bytes: int, sizes: list[int]) -> list[bytearray]:
    """Allocates buffers for a value that already has `held_bytes`, or raises CommandError."""
    check_allocation(ctx, held_bytes, sum(sizes))
    try:
        return [bytearray(size) for size in sizes]
    except (MemoryError, OverflowError):
        raise CommandError("ERR Insufficient memory") from None


def titles(*names: bytes) -> list[Reply]:
    """Returns the form that info_reply() fills in."""
    return [each for name in names for each in (Status(name), None)]


def info_reply(ctx: Context, form: list[Reply], values: list[Reply]) -> Reply:
    reply = form[:]
    for at in range(len(values)):
        reply[2 * at + 1] = values[at]
    return MapReply(reply) if ctx.session.protocol == 3 else reply
