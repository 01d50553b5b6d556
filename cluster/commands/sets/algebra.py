"""Sets: intersections, unions and differences.

Source: https://redis.io/docs/latest/commands/?group=set
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import islice

from starling.cluster.commands.arguments import integer_between, positive
from starling.cluster.commands.collections import NO_KEYS, store_result, without
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import Reply, SetReply

_NOTHING = Set()
_SMALLEST_TIMES_ALL = "O(N*M) at worst, for M sets, the smallest of N members"
_ALL_MEMBERS = "O(N) for N members of all sets together"

_Combine = Callable[[Sequence[Set]], Iterable[bytes]]


def _intersection(sets: Sequence[Set]) -> Iterable[bytes]:
    """Members that all sets have, in the order of the smallest."""
    smallest, *others = sorted(sets, key=len)
    rest = [other.members for other in others if other != smallest]  # a key may be named again
    return (member for member in smallest if all(member in other for other in rest))


def _union(sets: Sequence[Set]) -> Iterable[bytes]:
    found: dict[bytes, None] = {}
    for value in sets:
        found.update(value.members)
    return found


def _difference(sets: Sequence[Set]) -> Iterable[bytes]:
    """Members of the first set that no other has."""
    first, *others = sets
    return without(list(first), [other.members for other in others])


def _sets(ctx: Context, keys: Sequence[bytes]) -> list[Set]:
    """The sets of these keys, an empty one for each that is absent. Raises CommandError for another type."""
    return [ctx.db.typed(key, Set) or _NOTHING for key in keys]


def _store(ctx: Context, destination: bytes, keys: Sequence[bytes], combine: _Combine, event: bytes) -> int:
    made = Set.from_items(combine(_sets(ctx, keys)), ctx.server.options)
    return store_result(ctx, destination, event, made)


def _reply(ctx: Context, keys: Sequence[bytes], combine: _Combine) -> SetReply:
    made = Set.from_items(combine(_sets(ctx, keys)), ctx.server.options)
    return SetReply(made)


@command("SINTER", "key+", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity=_SMALLEST_TIMES_ALL, tips=("nondeterministic_output_order",))  # fmt: skip
def sinter(ctx: Context, *keys: bytes) -> Reply:
    """The members that all of some sets have."""
    return _reply(ctx, keys, _intersection)


@command("SINTERSTORE", "destination:key key+", group="set", since="1.0.0", flags="WRITE DENYOOM",
         keys="RW UPDATE; RO ACCESS", complexity=_SMALLEST_TIMES_ALL)  # fmt: skip
def sinterstore(ctx: Context, destination: bytes, *keys: bytes) -> Reply:
    """Keeps under a key the members that all of some sets have."""
    return _store(ctx, destination, keys, _intersection, b"sinterstore")


@command("SINTERCARD", "numkeys:integer key+ [LIMIT limit:integer]", group="set", since="7.0.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_SMALLEST_TIMES_ALL)  # fmt: skip
def sintercard(ctx: Context, numkeys: bytes, *words: bytes) -> Reply:
    """How many members all of some sets have, counted up to a limit."""
    return _count(ctx, numkeys, words, _intersection)


def _count(
    ctx: Context, numkeys: bytes, words: Sequence[bytes], combine: _Combine, flags: tuple[bytes, ...] = ()
) -> int:
    size = integer_between(numkeys, 1, INT64_MAX, NO_KEYS)
    if size > len(words):
        raise CommandError("ERR Number of keys can't be greater than number of args")
    limit = 0
    options = iter(words[size:])
    for word in options:
        if word.lower() in flags:
            continue
        text = next(options, None)
        if word.lower() != b"limit" or text is None:
            raise CommandError(SYNTAX)
        limit = positive(text, "ERR LIMIT can't be negative")
    found = combine(_sets(ctx, words[:size]))
    return sum(1 for _ in islice(found, limit or None))


@command("SUNION", "key+", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity=_ALL_MEMBERS, tips=("nondeterministic_output_order",))  # fmt: skip
def sunion(ctx: Context, *keys: bytes) -> Reply:
    """The members that any of some sets has."""
    return _reply(ctx, keys, _union)


@command("SUNIONSTORE", "destination:key key+", group="set", since="1.0.0", flags="WRITE DENYOOM",
         keys="OW UPDATE; RO ACCESS", complexity=_ALL_MEMBERS)  # fmt: skip
def sunionstore(ctx: Context, destination: bytes, *keys: bytes) -> Reply:
    """Keeps under a key the members that any of some sets has."""
    return _store(ctx, destination, keys, _union, b"sunionstore")


@command("SUNIONCARD", "numkeys:integer key+ [APPROX] [LIMIT limit:integer]", group="set", since="8.10.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_ALL_MEMBERS)  # fmt: skip
def sunioncard(ctx: Context, numkeys: bytes, *words: bytes) -> Reply:
    """How many members any of some sets has, counted up to a limit; exactly, also where APPROX would do."""
    return _count(ctx, numkeys, words, _union, (b"approx",))


@command("SDIFF", "key+", group="set", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity=_ALL_MEMBERS, tips=("nondeterministic_output_order",))  # fmt: skip
def sdiff(ctx: Context, *keys: bytes) -> Reply:
    """The members of one set that none of some others has."""
    return _reply(ctx, keys, _difference)


@command("SDIFFSTORE", "destination:key key+", group="set", since="1.0.0", flags="WRITE DENYOOM",
         keys="OW UPDATE; RO ACCESS", complexity=_ALL_MEMBERS)  # fmt: skip
def sdiffstore(ctx: Context, destination: bytes, *keys: bytes) -> Reply:
    """Keeps under a key the members of one set that none of some others has."""
    return _store(ctx, destination, keys, _difference, b"sdiffstore")


@command("SDIFFCARD", "numkeys:integer key+ [LIMIT limit:integer]", group="set", since="8.10.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_ALL_MEMBERS)  # fmt: skip
def sdiffcard(ctx: Context, numkeys: bytes, *words: bytes) -> Reply:
    """How many members of one set none of some others has, counted up to a limit."""
    return _count(ctx, numkeys, words, _difference)
