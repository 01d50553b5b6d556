"""ZPOPMIN, ZPOPMAX and ZMPOP: pop the members with the lowest or highest scores.

Source: https://redis.io/docs/latest/commands/?group=sorted-set
"""

from __future__ import annotations

from starling.cluster.commands.arguments import positive
from starling.cluster.commands.collections import pairs, parse_mpop_args, report_removed
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.sorted_set import SortedSet
from starling.protocol.resp.types import NULL_ARRAY, Reply

_EACH_POPPED = "O(M*log(N)) for M members returned in a sorted set of size N"


@command("ZPOPMIN", "key [count:integer]", group="sorted-set", since="5.0.0", flags="WRITE FAST",
         keys="RW ACCESS DELETE", complexity=_EACH_POPPED)  # fmt: skip
def zpopmin(ctx: Context, key: bytes, *options: bytes) -> Reply:
    """Removes and returns the members with the lowest scores."""
    return _pop(ctx, key, options, lowest=True)


@command("ZPOPMAX", "key [count:integer]", group="sorted-set", since="5.0.0", flags="WRITE FAST",
         keys="RW ACCESS DELETE", complexity=_EACH_POPPED)  # fmt: skip
def zpopmax(ctx: Context, key: bytes, *options: bytes) -> Reply:
    """Removes and returns the members with the highest scores."""
    return _pop(ctx, key, options, lowest=False)


def _pop(ctx: Context, key: bytes, options: tuple[bytes, ...], *, lowest: bool) -> Reply:
    if len(options) > 1:
        raise CommandError(SYNTAX)
    count = positive(options[0]) if options else 1
    value = ctx.db.typed_for_write(key, SortedSet)
    if value is None:
        return []
    found = pop_members(ctx, key, value, count, lowest=lowest)
    return pairs(ctx, found) if options else [part for item in found for part in item]


def pop_members(
    ctx: Context, key: bytes, value: SortedSet, count: int, *, lowest: bool
) -> list[tuple[bytes, float]]:
    """Pops up to `count` members with the lowest or highest scores, and returns the (member, score) pairs in
    pop order. Fires the keyspace event and deletes an emptied key.
    """
    size = len(value)
    taken = min(count, size)
    found = value.remove_ranks(0, taken) if lowest else value.remove_ranks(size - taken, size)
    if not lowest:
        found.reverse()
    if found:
        report_removed(ctx, key, b"zpopmin" if lowest else b"zpopmax", len(found), value)
    return found


@command("ZMPOP", "numkeys:integer key+ where={MIN | MAX} [COUNT count:integer]", group="sorted-set",
         since="7.0.0", flags="WRITE MOVABLEKEYS", keys="RW ACCESS DELETE @ index:1 keynum:0,1,1",
         complexity="O(K) + O(M*log(N)) for K keys and M members returned")  # fmt: skip
def zmpop(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Pops members from the first non-empty sorted set."""
    keys, lowest, count = parse_mpop_args(numkeys, args, (b"min", b"max"))
    for key in keys:
        value = ctx.db.typed_for_write(key, SortedSet)
        if value is not None:
            found = pop_members(ctx, key, value, count, lowest=lowest)
            ctx.propagate_instead([[b"ZPOPMIN" if lowest else b"ZPOPMAX", key, b"%d" % len(found)]])
            return [key, [[member, score] for member, score in found]]
    return NULL_ARRAY
