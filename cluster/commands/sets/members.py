"""Commands on a single set, and SMOVE. Intersections, unions and differences are in algebra.py.

Source: https://redis.io/docs/latest/commands/?group=set
"""

from __future__ import annotations

from starling.cluster.commands.arguments import positive, scan_cursor, scan_options
from starling.cluster.commands.collections import excess_repeats, random_count, report_removed
from starling.cluster.server.context import Context
from starling.cluster.server.scan_cursors import MEMBER_BITS, awaits_other_node
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.sampling import random_index
from starling.cluster.store.values.set import Set
from starling.protocol.glob import matcher
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import Reply, SetReply

SPOP_REBUILD_RATIO = 5
"""Redis rebuilds a set when the members that SPOP removes outnumber the remaining ones by at least this
factor. Starling does the same, because a rebuild can turn the set back into an intset, which OBJECT ENCODING
shows.
"""


def _for_read(ctx: Context, key: bytes) -> Set | None:
    return ctx.db.typed(key, Set)


@command("SADD", "key member+", group="set", since="1.0.0", flags="WRITE DENYOOM FAST", keys="RW INSERT",
         complexity="O(1) for each member added",
         history=(("2.4.0", "Accepts more than one member."),))  # fmt: skip
def sadd(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Adds members to a set and returns how many were new."""
    return _add(ctx, key, members)


def _add(ctx: Context, key: bytes, members: tuple[bytes, ...]) -> int:
    value = ctx.db.typed_or_new(key, Set)
    limits, count = ctx.server.options, 0
    for member in members:
        count += value.add(member, limits)
    if count:
        ctx.changed(key, b"sadd", count)
    return count


@command("SREM", "key member+", group="set", since="1.0.0", flags="WRITE FAST", keys="RW DELETE",
         complexity="O(N) for N members to remove",
         history=(("2.4.0", "Accepts more than one member."),))  # fmt: skip
def srem(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Removes members from a set, and deletes the key if none remain."""
    return _remove(ctx, key, members)


def _remove(ctx: Context, key: bytes, members: tuple[bytes, ...]) -> int:
    value = ctx.db.typed_for_write(key, Set)
    if value is None:
        return 0
    count = 0
    for member in members:
        count += value.remove(member)
    if count:
        report_removed(ctx, key, b"srem", count, value)
    return count


@command("SMEMBERS", "key", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for a set of N members", tips=("nondeterministic_output_order",))  # fmt: skip
def smembers(ctx: Context, key: bytes) -> Reply:
    """Returns every member of a set."""
    return members_reply(ctx, _for_read(ctx, key))


def members_reply(ctx: Context, value: Set | None) -> Reply:
    if value is None:
        return SetReply()
    out = ctx.reply()
    out.set(value.size())
    value.write_range(out, 0, value.size())
    return out.finish()


@command("SISMEMBER", "key member", group="set", since="1.0.0", flags="READONLY FAST", keys="RO")
def sismember(ctx: Context, key: bytes, member: bytes) -> Reply:
    """Checks whether a set contains a member."""
    value = _for_read(ctx, key)
    return 1 if value is not None and value.contains(member) else 0


@command("SMISMEMBER", "key member+", group="set", since="6.2.0", flags="READONLY FAST", keys="RO ACCESS",
         complexity="O(N) for N members requested")  # fmt: skip
def smismember(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Checks whether a set contains each of the given members."""
    return _contains_each(ctx, key, members)


def _contains_each(ctx: Context, key: bytes, members: tuple[bytes, ...]) -> Reply:
    value, out = _for_read(ctx, key), ctx.reply()
    out.array(len(members))
    for member in members:
        out.integer(1 if value is not None and value.contains(member) else 0)
    return out.finish()


@command("SCARD", "key", group="set", since="1.0.0", flags="READONLY FAST", keys="RO")
def scard(ctx: Context, key: bytes) -> Reply:
    """Counts the members of a set."""
    value = _for_read(ctx, key)
    return 0 if value is None else value.size()


@command("SMOVE", "source:key destination:key member", group="set", since="1.0.0", flags="WRITE FAST",
         keys="RW ACCESS DELETE; RW INSERT")  # fmt: skip
def smove(ctx: Context, source: bytes, destination: bytes, member: bytes) -> Reply:
    """Moves a member from one set to another, and returns whether the source had it."""
    return _move(ctx, source, destination, member)


def _move(ctx: Context, source: bytes, destination: bytes, member: bytes) -> int:
    # As in Redis, expire both keys before checking anything else.
    ctx.db.peek(source)
    ctx.db.peek(destination)
    source_set = ctx.db.typed_for_write(source, Set)
    if source_set is None:
        return 0
    destination_set = ctx.db.typed_for_write(destination, Set)
    if source == destination:
        return 1 if source_set.contains(member) else 0
    if not source_set.remove(member):
        return 0
    report_removed(ctx, source, b"srem", 1, source_set)
    try:
        if destination_set is None:
            destination_set = ctx.db.typed_or_new(destination, Set)
        if destination_set.add(member, ctx.server.options):
            ctx.changed(destination, b"sadd")
    except MemoryError:
        ctx.db.typed_or_new(source, Set).add(member, ctx.server.options)
        raise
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
    if ctx.propagates():
        # The choice is random, so propagate the member that was removed instead of SPOP.
        ctx.propagate_as([b"SREM", key, member] if value.size() else [b"DEL", key])
    report_removed(ctx, key, b"spop", 1, value)
    return member


def _pop_several(ctx: Context, key: bytes, count: int) -> Reply:
    value = ctx.db.typed_for_write(key, Set)
    if value is None or not count:
        return SetReply()
    left = value.size() - count
    if left <= 0:
        reply = members_reply(ctx, value)
        ctx.db.hits += 1  # Redis counts a hit here, because it replies via SUNION
        ctx.changed(key, b"spop", value.size())
        ctx.db.delete(key)
        ctx.changed(key, b"del", 0)
        ctx.count_deletions(1)
        ctx.propagate_as([b"DEL", key])
        return reply
    found, out = value.draw(ctx.server.random, count), ctx.reply()
    if ctx.propagates():
        ctx.propagate_instead([[b"SREM", key, member] for member in found])
    for member in found:
        value.remove(member)
    if left * SPOP_REBUILD_RATIO <= count:
        ctx.db.replace_value(key, Set.from_items(value, ctx.server.options))
    ctx.changed(key, b"spop", count)
    out.set(count)
    out.bulks(found)
    return out.finish()


@command("SRANDMEMBER", "key [count:integer]", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for N members returned", tips=("nondeterministic_output",),
         history=(("2.6.0", "Accepts a count."),))  # fmt: skip
def srandmember(ctx: Context, key: bytes, *options: bytes) -> Reply:
    """Returns random members of a set without removing them."""
    return _random_members(ctx, key, options)


def _random_members(ctx: Context, key: bytes, options: tuple[bytes, ...]) -> Reply:
    if len(options) > 1:
        raise CommandError(SYNTAX)
    count = random_count(options[0]) if options else -1
    value = _for_read(ctx, key)
    if value is None:
        return [] if options else None
    if not options:
        return value.member_at(random_index(ctx.server.random, value.size()))
    if count < -1 and (excess := excess_repeats(ctx, count, value.draw)):
        return excess
    found, out = value.draw(ctx.server.random, count), ctx.reply()
    out.array(len(found))
    out.bulks(found)
    return out.finish()


@command("SSCAN", "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]", group="set",
         since="2.8.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(1) per call, O(N) for a full scan of N members",
         tips=("nondeterministic_output",))  # fmt: skip
def sscan(ctx: Context, key: bytes, cursor: bytes, *options: bytes) -> Reply:
    """Iterates over a set's members with a cursor."""
    return _scan(ctx, key, scan_cursor(cursor), options)


def _scan(ctx: Context, key: bytes, cursor: int, args: tuple[bytes, ...]) -> Reply:
    value = _for_read(ctx, key)
    if value is None:
        return [b"0", []]
    options = scan_options(args)
    cursors, slot = ctx.server.scan_cursors, key_slot(key)
    position = cursors.position(slot, cursor, MEMBER_BITS)
    start, stop = value.scan_range(position, options.count)
    if start and awaits_other_node(cursor, position):
        return [b"%d" % (cursor + 1), []]
    out = ctx.reply()
    out.array(2)
    out.bulk_integer(cursors.cursor(slot, start, MEMBER_BITS))
    if options.pattern is None:
        out.array(stop - start)
        value.write_range(out, start, stop)
    else:
        found = list(filter(matcher(options.pattern), value.member_range(start, stop)))
        out.array(len(found))
        out.bulks(found)
    return out.finish()
