"""Commands on a single set, and SMOVE. Intersections, unions and differences are in algebra.py.

Source: https://redis.io/docs/latest/commands/?group=set
"""

from __future__ import annotations

from starling.cluster.commands.arguments import positive
from starling.cluster.commands.collections import random_count, report_removed, scan
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.set import Set
from starling.protocol.resp.types import Reply, SetReply

SPOP_REBUILD_RATIO = 5
"""Redis rebuilds a set when the members that SPOP removes outnumber the remaining ones by at least this
factor. Starling does the same, because a rebuild can turn the set back into an intset, which OBJECT ENCODING
shows.
"""


@command("SADD", "key member+", group="set", since="1.0.0", flags="WRITE DENYOOM FAST", keys="RW INSERT",
         complexity="O(1) for each member added",
         history=(("2.4.0", "Accepts more than one member."),))  # fmt: skip
def sadd(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Adds members to a set and returns how many were new."""
    return _add(ctx, key, members)


def _add(ctx: Context, key: bytes, members: tuple[bytes, ...]) -> int:
    value = ctx.db.typed_or_new(key, Set)
    bounds = ctx.server.options
    count = 0
    for member in members:
        count += value.add(member, bounds)
    if count:
        ctx.changed(key, b"sadd", count)
    return count


@command("SREM", "key member+", group="set", since="1.0.0", flags="WRITE FAST", keys="RW DELETE",
         complexity="O(N) for N members to remove",
         history=(("2.4.0", "Accepts more than one member."),))  # fmt: skip
def srem(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Removes members from a set, and deletes the key if none remain."""
    value = ctx.db.typed_for_write(key, Set)
    if value is None:
        return 0
    count = sum(map(value.remove, members))
    if count:
        report_removed(ctx, key, b"srem", count, value)
    return count


@command("SMEMBERS", "key", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for a set of N members", tips=("nondeterministic_output_order",))  # fmt: skip
def smembers(ctx: Context, key: bytes) -> Reply:
    """Returns every member of a set."""
    value = ctx.db.typed(key, Set)
    return SetReply() if value is None else SetReply(value)


@command("SISMEMBER", "key member", group="set", since="1.0.0", flags="READONLY FAST", keys="RO")
def sismember(ctx: Context, key: bytes, member: bytes) -> Reply:
    """Checks whether a set contains a member."""
    value = ctx.db.typed(key, Set)
    return int(value is not None and member in value)


@command("SMISMEMBER", "key member+", group="set", since="6.2.0", flags="READONLY FAST", keys="RO ACCESS",
         complexity="O(N) for N members requested")  # fmt: skip
def smismember(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Checks whether a set contains each of the given members."""
    value = ctx.db.typed(key, Set)
    return [int(value is not None and member in value) for member in members]


@command("SCARD", "key", group="set", since="1.0.0", flags="READONLY FAST", keys="RO")
def scard(ctx: Context, key: bytes) -> Reply:
    """Counts the members of a set."""
    value = ctx.db.typed(key, Set)
    return 0 if value is None else len(value)


@command("SMOVE", "source:key destination:key member", group="set", since="1.0.0", flags="WRITE FAST",
         keys="RW ACCESS DELETE; RW INSERT")  # fmt: skip
def smove(ctx: Context, source: bytes, destination: bytes, member: bytes) -> Reply:
    """Moves a member from one set to another, and returns whether the source had it."""
    for key in (source, destination):
        ctx.db.peek(key)  # as in Redis, expire both keys before checking anything else
    source_set = ctx.db.typed_for_write(source, Set)
    if source_set is None:
        return 0
    destination_set = ctx.db.typed_for_write(destination, Set)
    if source == destination:
        return int(member in source_set)
    if not source_set.remove(member):
        return 0
    report_removed(ctx, source, b"srem", 1, source_set)
    if destination_set is None:
        destination_set = ctx.db.typed_or_new(destination, Set)
    if destination_set.add(member, ctx.server.options):
        ctx.changed(destination, b"sadd")
    return 1


@command("SPOP", "key [count:integer]", group="set", since="1.0.0", flags="WRITE FAST",
         keys="RW ACCESS DELETE", complexity="O(N) for N members returned", tips=("nondeterministic_output",),
         history=(("3.2.0", "Accepts a count."),))  # fmt: skip
def spop(ctx: Context, key: bytes, *options: bytes) -> Reply:
    """Removes and returns random members of a set."""
    if len(options) > 1:
        raise CommandError(SYNTAX)
    return _pop_several(ctx, key, positive(options[0])) if options else _pop(ctx, key)


def _pop(ctx: Context, key: bytes) -> Reply:
    value = ctx.db.typed_for_write(key, Set)
    if value is None:
        return None
    member = value.pop_random(ctx.server.random)
    # The choice is random, so propagate the member that was removed instead of SPOP.
    ctx.rewritten = [[b"SREM", key, member] if len(value) else [b"DEL", key]]
    report_removed(ctx, key, b"spop", 1, value)
    return member


def _pop_several(ctx: Context, key: bytes, count: int) -> Reply:
    value = ctx.db.typed_for_write(key, Set)
    if value is None:
        return SetReply()
    found = value.draw(ctx.server.random, count)
    if found:
        left = len(value) - len(found)
        if not left:
            ctx.db.hits += 1  # Redis counts a hit here, because it replies via SUNION
        ctx.propagate_instead([[b"SREM", key, member] for member in found] if left else [[b"DEL", key]])
        for member in found:
            value.remove(member)
        if 0 < left * SPOP_REBUILD_RATIO <= len(found):
            ctx.db.replace_value(key, Set.from_items(value, ctx.server.options))
        report_removed(ctx, key, b"spop", len(found), value)
    return SetReply(found)


@command("SRANDMEMBER", "key [count:integer]", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for N members returned", tips=("nondeterministic_output",),
         history=(("2.6.0", "Accepts a count."),))  # fmt: skip
def srandmember(ctx: Context, key: bytes, *options: bytes) -> Reply:
    """Returns random members of a set without removing them."""
    if len(options) > 1:
        raise CommandError(SYNTAX)
    count = random_count(options[0]) if options else -1
    value = ctx.db.typed(key, Set)
    if value is None:
        return [] if options else None
    found = value.draw(ctx.server.random, count)
    return [*found] if options else found[0]


@command("SSCAN", "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]", group="set",
         since="2.8.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(1) per call, O(N) for a full scan of N members",
         tips=("nondeterministic_output",))  # fmt: skip
def sscan(ctx: Context, key: bytes, cursor: bytes, *options: bytes) -> Reply:
    """Iterates over a set's members with a cursor."""
    _, next_cursor, members = scan(ctx, key, Set, cursor, options)
    return [b"%d" % next_cursor, [*members]]
