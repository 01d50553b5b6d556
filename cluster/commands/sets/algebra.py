"""Set intersection, union and difference commands.

Source: https://redis.io/docs/latest/commands/?group=set
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import islice

from starling.cluster.commands.arguments import integer_between, positive
from starling.cluster.commands.collections import NO_KEYS, difference, store_result
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import Reply, SetReply

_EMPTY_SET = Set()
_INTER_COST = "O(N*M) at worst, for M sets, the smallest of N members"
_ALL_MEMBERS = "O(N) for N members of all sets together"

_Combine = Callable[[Sequence[Set]], Iterable[bytes]]


def _intersection(sets: Sequence[Set]) -> Iterable[bytes]:
    """Yields the members common to all sets, in the order of the smallest set."""
    smallest, *others = sorted(sets, key=len)
    rest = [other.members for other in others if other != smallest]  # a key may be given twice
    return (member for member in smallest if all(member in other for other in rest))


def _union(sets: Sequence[Set]) -> Iterable[bytes]:
    found: dict[bytes, None] = {}
    for value in sets:
        found.update(value.members)
    return found


def _difference(sets: Sequence[Set]) -> Iterable[bytes]:
    """Yields the members of the first set that are in no other set."""
    first, *others = sets
    return difference(list(first), [other.members for other in others])


def _sets(ctx: Context, keys: Sequence[bytes]) -> list[Set]:
    """Returns each key's set, or an empty set for a missing key. Raises CommandError for other types."""
    return [ctx.db.typed(key, Set) or _EMPTY_SET for key in keys]


def _store(ctx: Context, destination: bytes, keys: Sequence[bytes], combine: _Combine, event: bytes) -> int:
    result = Set.from_items(combine(_sets(ctx, keys)), ctx.server.options)
    return store_result(ctx, destination, event, result)


def _reply(ctx: Context, keys: Sequence[bytes], combine: _Combine) -> SetReply:
    result = Set.from_items(combine(_sets(ctx, keys)), ctx.server.options)
    return SetReply(result)


@command("SINTER", "key+", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity=_INTER_COST, tips=("nondeterministic_output_order",))  # fmt: skip
def sinter(ctx: Context, *keys: bytes) -> Reply:
    """Returns the members common to all the given sets."""
    return _reply(ctx, keys, _intersection)


@command("SINTERSTORE", "destination:key key+", group="set", since="1.0.0", flags="WRITE DENYOOM",
         keys="RW UPDATE; RO ACCESS", complexity=_INTER_COST)  # fmt: skip
def sinterstore(ctx: Context, destination: bytes, *keys: bytes) -> Reply:
    """Stores the members common to all the given sets in a destination key."""
    return _store(ctx, destination, keys, _intersection, b"sinterstore")


@command("SINTERCARD", "numkeys:integer key+ [LIMIT limit:integer]", group="set", since="7.0.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_INTER_COST)  # fmt: skip
def sintercard(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Counts the members common to all the given sets, up to an optional limit."""
    return _count(ctx, numkeys, args, _intersection)


def _count(
    ctx: Context, numkeys: bytes, args: Sequence[bytes], combine: _Combine, flags: tuple[bytes, ...] = ()
) -> int:
    size = integer_between(numkeys, 1, INT64_MAX, NO_KEYS)
    if size > len(args):
        raise CommandError("ERR Number of keys can't be greater than number of args")
    limit = 0
    options = iter(args[size:])
    for arg in options:
        if arg.lower() in flags:
            continue
        text = next(options, None)
        if arg.lower() != b"limit" or text is None:
            raise CommandError(SYNTAX)
        limit = positive(text, "ERR LIMIT can't be negative")
    found = combine(_sets(ctx, args[:size]))
    return sum(1 for _ in islice(found, limit or None))


@command("SUNION", "key+", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity=_ALL_MEMBERS, tips=("nondeterministic_output_order",))  # fmt: skip
def sunion(ctx: Context, *keys: bytes) -> Reply:
    """Returns the members that are in any of the given sets."""
    return _reply(ctx, keys, _union)


@command("SUNIONSTORE", "destination:key key+", group="set", since="1.0.0", flags="WRITE DENYOOM",
         keys="OW UPDATE; RO ACCESS", complexity=_ALL_MEMBERS)  # fmt: skip
def sunionstore(ctx: Context, destination: bytes, *keys: bytes) -> Reply:
    """Stores the members that are in any of the given sets in a destination key."""
    return _store(ctx, destination, keys, _union, b"sunionstore")


@command("SUNIONCARD", "numkeys:integer key+ [APPROX] [LIMIT limit:integer]", group="set", since="8.10.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_ALL_MEMBERS)  # fmt: skip
def sunioncard(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Counts the members of a union of sets, up to an optional limit; exact even with APPROX."""
    return _count(ctx, numkeys, args, _union, (b"approx",))


@command("SDIFF", "key+", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity=_ALL_MEMBERS, tips=("nondeterministic_output_order",))  # fmt: skip
def sdiff(ctx: Context, *keys: bytes) -> Reply:
    """Returns the members of the first set that are in none of the others."""
    return _reply(ctx, keys, _difference)


@command("SDIFFSTORE", "destination:key key+", group="set", since="1.0.0", flags="WRITE DENYOOM",
         keys="OW UPDATE; RO ACCESS", complexity=_ALL_MEMBERS)  # fmt: skip
def sdiffstore(ctx: Context, destination: bytes, *keys: bytes) -> Reply:
    """Stores the members of the first set that are in none of the others in a destination key."""
    return _store(ctx, destination, keys, _difference, b"sdiffstore")


@command("SDIFFCARD", "numkeys:integer key+ [LIMIT limit:integer]", group="set", since="8.10.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_ALL_MEMBERS)  # fmt: skip
def sdiffcard(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Counts the members of the first set that are in none of the others, up to an optional limit."""
    return _count(ctx, numkeys, args, _difference)
