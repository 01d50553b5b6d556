"""Helpers shared by the hash, list, set and sorted set commands."""

from __future__ import annotations

from collections.abc import Callable, Sized
from random import Random
from typing import Final

from starling.cluster.commands.arguments import negatable
from starling.cluster.commands.overwrites import overwrite
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import Reply

REPEATS_MAX: Final = 1 << 22
"""The most members that SRANDMEMBER, HRANDFIELD or ZRANDMEMBER may return for a negative count, which allows
repeats. Redis is limited only by memory.
"""
_OUT_OF_RANGE: Final = "ERR value is out of range"
_BULK_BYTES_MIN: Final = 6
_UNCOUNTED_BYTES_MAX: Final = 16 << 10
"""The most that a reply can exceed client-output-buffer-limit by, and still be sent."""


def report_removed(ctx: Context, key: bytes, event: bytes, count: int, value: Sized) -> None:
    """Fires the keyspace event `event` for the removal of `count` members from a collection and marks the key
    as modified. Deletes the key if the collection is now empty.
    """
    ctx.changed(key, event, count)
    if not len(value) and ctx.db.delete(key):
        ctx.changed(key, b"del", 0)
        ctx.count_deletions(1)


def wrong_arity(name: str) -> CommandError:
    """Returns Redis's "wrong number of arguments" error, for handlers that check more than the command's
    arity can express, such as an even number of arguments.
    """
    return CommandError(f"ERR wrong number of arguments for '{name}' command")


def store_result(ctx: Context, key: bytes, event: bytes, result: Set | SortedSet, changes: int = 1) -> int:
    """Stores the result of a command such as SINTERSTORE at `key`, and returns its size.

    An empty result deletes the key. As in Redis, that counts as a deletion even if the key had already
    expired. `changes` is added to the number of changes since the last save.
    """
    if len(result):
        overwrite(ctx, key, result)
        ctx.changed(key, event, changes)
    elif ctx.db.discard(key):
        ctx.changed(key, b"del")
        ctx.count_deletions(1)
    return len(result)


def random_count(text: bytes, doubled: bool = False) -> int:
    """Parses the count of SRANDMEMBER, HRANDFIELD or ZRANDMEMBER. Raises CommandError.

    A negative count allows repeats. Set `doubled` if the reply has two elements per member.
    """
    count = negatable(text)
    if doubled and abs(count) > INT64_MAX // 2:
        raise CommandError(_OUT_OF_RANGE)
    return count


def excess_repeats(
    ctx: Context, count: int, draw: Callable[[Random, int], list[bytes]]
) -> list[Reply] | None:
    """Checks the size of the reply to a negative count before it is built. `draw` picks elements for it.

    Returns None if the reply may be built. If it would pass the client's hard output limit, returns just
    enough elements to pass it, so that the client is disconnected. Raises CommandError above REPEATS_MAX.
    """
    limit_bytes = ctx.server.options.client_output_buffer_limit["normal"].hard_bytes
    if limit_bytes and ctx.session.kind is Kind.NORMAL and not ctx.server.runner.is_nested():
        found: list[Reply] = []
        drawn = size_bytes = 0
        while drawn < min(-count, REPEATS_MAX):
            step = min(drawn // 8 + 1, -count - drawn)
            elements = draw(ctx.server.random, -step)
            found += elements
            drawn += step
            size_bytes += sum(map(len, elements)) + _BULK_BYTES_MIN * len(elements)
            if size_bytes > limit_bytes + _UNCOUNTED_BYTES_MAX:
                return found
    if count < -REPEATS_MAX:
        raise CommandError(_OUT_OF_RANGE)
    return None
