"""Sorted set union, intersection and difference. An input may be a plain set, whose members score 1.

Source: https://redis.io/docs/latest/commands/?group=sorted-set
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice

from starling.cluster.commands.arguments import double, format_double, integer, positive
from starling.cluster.commands.collections import difference, pairs, store_result
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, WRONG_TYPE, CommandError
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.protocol.resp.types import Reply

_Scores = Mapping[bytes, float]
_Aggregate = Callable[[float, float], float]
_Combine = Callable[["list[_Source]", _Aggregate], dict[bytes, float]]

_UNION_COST = "O(N)+O(M*log(M)) for N members of all inputs and M of the result"
_INTER_COST = "O(N*K)+O(M*log(M)) at worst for K inputs, the smallest of N members, and M of the result"
_DIFF_COST = "O(L+(N-K)*log(N)) at worst for L members of all inputs, N of the first and K of the result"
_WEIGHTS = "[WEIGHTS weight:integer+] [aggregate=AGGREGATE {SUM | MIN | MAX | COUNT}]"
_HISTORY = (("8.8.0", "AGGREGATE accepts COUNT."),)


def _nan_to_zero(value: float) -> float:
    """Replaces NaN with 0, as Redis does for inf - inf and inf * 0."""
    return 0.0 if value != value else value


_AGGREGATES: dict[bytes, _Aggregate] = {
    b"sum": lambda total, value: _nan_to_zero(total + value),
    b"min": lambda total, value: value if value < total else total,
    b"max": lambda total, value: value if value > total else total,
}


class _Unscored(Mapping[bytes, float]):
    """Presents a set, or any input of AGGREGATE COUNT, as a read-only mapping in which every member has the
    score 1.

    It avoids copying the members, because an intersection may look up only a few of them.
    """

    def __init__(self, members: Mapping[bytes, object]) -> None:
        self._members = members

    def __getitem__(self, member: bytes) -> float:
        if member not in self._members:
            raise KeyError(member)
        return 1.0

    def __contains__(self, member: object) -> bool:
        return member in self._members

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._members)

    def __len__(self) -> int:
        return len(self._members)


class _Source:
    """One input key of ZUNION, ZINTER or ZDIFF: its member-to-score mapping and its WEIGHTS factor."""

    __slots__ = ("scores", "weight")

    def __init__(self, scores: _Scores) -> None:
        self.scores = scores
        self.weight = 1.0


def _sources(ctx: Context, keys: Sequence[bytes]) -> list[_Source]:
    """Looks up the input keys. Raises CommandError if one holds neither a set nor a sorted set."""
    found = []
    for key in keys:
        value = ctx.db.get(key)
        if value is None:
            found.append(_Source({}))
        elif isinstance(value, SortedSet):
            found.append(_Source(value.scores))
        elif isinstance(value, Set):
            found.append(_Source(_Unscored(value.members)))
        else:
            raise CommandError(WRONG_TYPE)
    return found


def _by_size(sources: list[_Source]) -> list[_Source]:
    """Sorts the inputs by size. Redis adds scores in this order, which affects floating-point rounding."""
    return sorted(sources, key=lambda source: len(source.scores))


def _union(sources: list[_Source], aggregate: _Aggregate) -> dict[bytes, float]:
    result: dict[bytes, float] = {}
    for source in _by_size(sources):
        for member, score in source.scores.items():
            value = _nan_to_zero(score * source.weight)
            result[member] = aggregate(result[member], value) if member in result else value
    return result


def _intersection(sources: list[_Source], aggregate: _Aggregate) -> dict[bytes, float]:
    first, *others = _by_size(sources)
    result = {}
    for member in _common(first, others):
        total = _nan_to_zero(first.scores[member] * first.weight)
        for other in others:
            total = aggregate(total, other.scores[member] * other.weight)
        result[member] = total
    return result


def _common(first: _Source, others: list[_Source]) -> Iterator[bytes]:
    return (member for member in first.scores if all(member in other.scores for other in others))


def _difference(sources: list[_Source], _aggregate: _Aggregate) -> dict[bytes, float]:
    first, *others = sources
    kept = difference(first.scores, [other.scores for other in others])
    return {member: first.scores[member] for member in kept}


class _Request:
    """The inputs and options of a sorted set union, intersection or difference."""

    def __init__(self, ctx: Context, name: str, numkeys: bytes, args: Sequence[bytes]) -> None:
        """Parses numkeys and looks up the input keys. Raises CommandError."""
        size = integer(numkeys)
        if size < 1:
            raise CommandError(f"ERR at least 1 input key is needed for '{name}' command")
        if size > len(args):
            raise CommandError(SYNTAX)
        self.sources = _sources(ctx, args[:size])
        self.options = args[size:]
        self.aggregate = _AGGREGATES[b"sum"]
        self.with_scores = False
        self.counts = False
        """True for AGGREGATE COUNT, where a member's result is the sum of the weights of the inputs that
        contain it, whatever its scores.
        """

    def read_options(self, *, weighted: bool, scored: bool) -> None:
        """Parses WEIGHTS and AGGREGATE if `weighted`, and WITHSCORES if `scored`. Raises CommandError."""
        pos = 0
        while pos < len(self.options):
            arg, left = self.options[pos].lower(), len(self.options) - pos
            if weighted and arg == b"weights" and left > len(self.sources):
                for source in self.sources:
                    pos += 1
                    source.weight = double(self.options[pos], "ERR weight value is not a float")
            elif weighted and arg == b"aggregate" and left > 1:
                pos += 1
                aggregate_name = self.options[pos].lower()
                self.counts = aggregate_name == b"count"
                aggregate = _AGGREGATES.get(b"sum" if self.counts else aggregate_name)
                if aggregate is None:
                    raise CommandError(SYNTAX)
                self.aggregate = aggregate
            elif scored and arg == b"withscores":
                self.with_scores = True
            else:
                raise CommandError(SYNTAX)
            pos += 1
        if self.counts:
            for source in self.sources:
                source.scores = _Unscored(source.scores)


def _reply(ctx: Context, name: str, numkeys: bytes, args: Sequence[bytes], combine: _Combine) -> Reply:
    request = _Request(ctx, name, numkeys, args)
    request.read_options(weighted=combine is not _difference, scored=True)
    result = combine(request.sources, request.aggregate)
    order = sorted(result.items(), key=lambda item: (item[1], item[0]))
    return pairs(ctx, order) if request.with_scores else [member for member, _ in order]


def _store(
    ctx: Context, name: str, destination: bytes, numkeys: bytes, args: Sequence[bytes], combine: _Combine
) -> Reply:
    request = _Request(ctx, name, numkeys, args)
    request.read_options(weighted=combine is not _difference, scored=False)
    result = combine(request.sources, request.aggregate)
    if request.counts:  # a Redis 7.0 replica does not support AGGREGATE COUNT
        rows = [part for member, score in result.items() for part in (format_double(score), member)]
        ctx.propagate_instead([[b"DEL", destination], *([[b"ZADD", destination, *rows]] if rows else [])])
    return store_result(
        ctx, destination, name.encode(), SortedSet.from_items(result.items(), ctx.server.options)
    )


@command("ZUNION", "numkeys:integer key+ " + _WEIGHTS + " [WITHSCORES]", group="sorted-set", since="6.2.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_UNION_COST, history=_HISTORY)  # fmt: skip
def zunion(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Returns the members that are in any of the sorted sets, with aggregated scores."""
    return _reply(ctx, "zunion", numkeys, args, _union)


@command("ZUNIONSTORE", "destination:key numkeys:integer key+ " + _WEIGHTS, group="sorted-set", since="2.0.0",
         flags="WRITE DENYOOM MOVABLEKEYS", keys="OW UPDATE; RO ACCESS @ index:2 keynum:0,1,1",
         complexity=_UNION_COST, history=_HISTORY)  # fmt: skip
def zunionstore(ctx: Context, destination: bytes, numkeys: bytes, *args: bytes) -> Reply:
    """Computes the union of sorted sets, with aggregated scores, and stores it in a key."""
    return _store(ctx, "zunionstore", destination, numkeys, args, _union)


@command("ZINTER", "numkeys:integer key+ " + _WEIGHTS + " [WITHSCORES]", group="sorted-set", since="6.2.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_INTER_COST, history=_HISTORY)  # fmt: skip
def zinter(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Returns the members common to all the sorted sets, with aggregated scores."""
    return _reply(ctx, "zinter", numkeys, args, _intersection)


@command("ZINTERSTORE", "destination:key numkeys:integer key+ " + _WEIGHTS, group="sorted-set", since="2.0.0",
         flags="WRITE DENYOOM MOVABLEKEYS", keys="OW UPDATE; RO ACCESS @ index:2 keynum:0,1,1",
         complexity=_INTER_COST, history=_HISTORY)  # fmt: skip
def zinterstore(ctx: Context, destination: bytes, numkeys: bytes, *args: bytes) -> Reply:
    """Computes the intersection of sorted sets, with aggregated scores, and stores it in a key."""
    return _store(ctx, "zinterstore", destination, numkeys, args, _intersection)


@command("ZINTERCARD", "numkeys:integer key+ [LIMIT limit:integer]", group="sorted-set", since="7.0.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity="O(N*K) at worst for K inputs, the smallest of N members")  # fmt: skip
def zintercard(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Counts the members common to all the sorted sets, up to an optional limit."""
    request = _Request(ctx, "zintercard", numkeys, args)
    limit = 0
    for pos in range(0, len(request.options), 2):
        if request.options[pos].lower() != b"limit" or pos + 1 == len(request.options):
            raise CommandError(SYNTAX)
        limit = positive(request.options[pos + 1], "ERR LIMIT can't be negative")
    first, *others = _by_size(request.sources)
    return sum(1 for _ in islice(_common(first, others), limit or None))


@command("ZDIFF", "numkeys:integer key+ [WITHSCORES]", group="sorted-set", since="6.2.0",
         flags="READONLY MOVABLEKEYS", keys="RO ACCESS @ index:1 keynum:0,1,1",
         complexity=_DIFF_COST)  # fmt: skip
def zdiff(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Returns the members of the first sorted set that are in none of the others."""
    return _reply(ctx, "zdiff", numkeys, args, _difference)


@command("ZDIFFSTORE", "destination:key numkeys:integer key+", group="sorted-set", since="6.2.0",
         flags="WRITE DENYOOM MOVABLEKEYS", keys="OW UPDATE; RO ACCESS @ index:2 keynum:0,1,1",
         complexity=_DIFF_COST)  # fmt: skip
def zdiffstore(ctx: Context, destination: bytes, numkeys: bytes, *args: bytes) -> Reply:
    """Stores the members of the first sorted set that are in none of the others in a key."""
    return _store(ctx, "zdiffstore", destination, numkeys, args, _difference)
