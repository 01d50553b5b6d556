"""Commands that read, store, count or remove a range of a sorted set, by rank, score or lexical order.

Source: https://redis.io/docs/latest/commands/?group=sorted-set
"""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.arguments import integer, lex_range, score_range
from starling.cluster.commands.collections import pairs, report_removed, store_result
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.ranges import LexRange, ScoreRange
from starling.cluster.store.values.sorted_set import SortedSet
from starling.protocol.resp.types import Reply

_LOG_AND_EACH = "O(log(N)+M) for M members in a sorted set of size N"

_Range = tuple[int, int] | ScoreRange | LexRange
"""A range by rank (two inclusive indexes, possibly negative), by score or by lexical order."""


def _rank_range(low: bytes, high: bytes) -> _Range:
    return integer(low), integer(high)


def _find(value: SortedSet, within: _Range, reverse: bool = False) -> tuple[int, int]:
    """Converts a range by rank, score or lexical order to the (start, stop) ranks of the members in it, with
    `stop` exclusive.
    """
    if isinstance(within, ScoreRange):
        return value.score_bounds(within)
    if isinstance(within, LexRange):
        return value.lex_bounds(within, reverse)
    (first, last), size = within, len(value)
    start = max(0, first + size if first < 0 else first)
    stop = min(size, (last + size if last < 0 else last) + 1)
    return start, max(start, stop)


_READERS: Final = {"rank": _rank_range, "score": score_range, "lex": lex_range}


class _RangeOptions:
    """The parsed options of a sorted set range command such as ZRANGE.

    `by` is "rank", "score" or "lex". `by` and `reverse` are set either by the command's name (as in
    ZREVRANGEBYSCORE) or by the options BYSCORE, BYLEX and REV. Until then they are None.
    """

    __slots__ = ("by", "limit", "offset", "reverse", "with_scores")

    def __init__(self, by: str | None = None, reverse: bool | None = None) -> None:
        self.by = by
        self.reverse = reverse
        self.with_scores = False
        self.offset = 0
        self.limit = -1

    def read(self, options: tuple[bytes, ...], takes_scores: bool) -> None:
        """Parses WITHSCORES, LIMIT, REV, BYLEX and BYSCORE. Raises CommandError."""
        pos = 0
        while pos < len(options):
            arg = options[pos].lower()
            if arg == b"withscores" and takes_scores:
                self.with_scores = True
            elif arg == b"limit" and pos + 2 < len(options):
                self.offset, self.limit = integer(options[pos + 1]), integer(options[pos + 2])
                pos += 2
            elif arg == b"rev" and self.reverse is None:
                self.reverse = True
            elif arg in (b"bylex", b"byscore") and self.by is None:
                self.by = arg[2:].decode()
            else:
                raise CommandError(SYNTAX)
            pos += 1

    def within(self, low: bytes, high: bytes) -> _Range:
        """Parses the two bounds of a ZRANGE-style command as ranks, scores or lexical bounds, depending on
        the options. Raises CommandError for invalid bounds or conflicting options, such as WITHSCORES with
        BYLEX.
        """
        by = self.by or "rank"
        if self.limit != -1 and by == "rank":
            raise CommandError(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
            )
        if self.with_scores and by == "lex":
            raise CommandError("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
        if self.reverse and by != "rank":
            low, high = high, low
        return _READERS[by](low, high)

    def find(self, value: SortedSet, within: _Range) -> tuple[int, int]:
        """Returns the (start, stop) ranks of the members to return for a range, after applying REV and LIMIT.
        `stop` is exclusive.
        """
        start, stop = _find(value, within, bool(self.reverse))
        if self.by in (None, "rank"):
            return (len(value) - stop, len(value) - start) if self.reverse else (start, stop)
        if self.offset < 0:
            return 0, 0
        if self.reverse:
            stop = max(start, stop - self.offset)
            return (start if self.limit < 0 else max(start, stop - self.limit)), stop
        start = min(start + self.offset, stop)
        return start, (stop if self.limit < 0 else min(stop, start + self.limit))


def _range(
    ctx: Context, key: bytes, low: bytes, high: bytes, options: tuple[bytes, ...], query: _RangeOptions
) -> list[Reply]:
    query.read(options, True)
    within = query.within(low, high)
    value = ctx.db.typed(key, SortedSet)
    if value is None:
        return []
    start, stop = query.find(value, within)
    if query.with_scores:
        return pairs(ctx, value.slice(start, stop, bool(query.reverse)))
    return [*value.names(start, stop, bool(query.reverse))]


_ANY_RANGE = "[sortby={BYSCORE | BYLEX}] [REV] [offset_count=LIMIT {offset:integer count:integer}]"
_LIMIT = "[offset_count=LIMIT {offset:integer count:integer}]"


@command("ZRANGE", "key start stop " + _ANY_RANGE + " [WITHSCORES]", group="sorted-set", since="1.2.0",
         flags="READONLY", keys="RO ACCESS", complexity=_LOG_AND_EACH,
         history=(("6.2.0", "Accepts REV, BYSCORE, BYLEX and LIMIT."),))  # fmt: skip
def zrange(ctx: Context, key: bytes, low: bytes, high: bytes, *options: bytes) -> Reply:
    """Returns the members in a range of ranks, scores or lexical values."""
    return _range(ctx, key, low, high, options, _RangeOptions())


@command("ZREVRANGE", "key start:integer stop:integer [WITHSCORES]", group="sorted-set", since="1.2.0",
         flags="READONLY", keys="RO ACCESS", complexity=_LOG_AND_EACH, doc_flags=("deprecated",),
         deprecated_since="6.2.0", replaced_by="`ZRANGE` with the `REV` argument")  # fmt: skip
def zrevrange(ctx: Context, key: bytes, low: bytes, high: bytes, *options: bytes) -> Reply:
    """Returns the members in a range of ranks, highest score first."""
    return _range(ctx, key, low, high, options, _RangeOptions("rank", True))


@command("ZRANGEBYSCORE", "key min:double max:double [WITHSCORES] " + _LIMIT, group="sorted-set",
         since="1.0.5", flags="READONLY", keys="RO ACCESS", complexity=_LOG_AND_EACH,
         doc_flags=("deprecated",), deprecated_since="6.2.0",
         replaced_by="`ZRANGE` with the `BYSCORE` argument",
         history=(("2.0.0", "Accepts WITHSCORES."),))  # fmt: skip
def zrangebyscore(ctx: Context, key: bytes, low: bytes, high: bytes, *options: bytes) -> Reply:
    """Returns the members in a range of scores, lowest first."""
    return _range(ctx, key, low, high, options, _RangeOptions("score", False))


@command("ZREVRANGEBYSCORE", "key max:double min:double [WITHSCORES] " + _LIMIT, group="sorted-set",
         since="2.2.0", flags="READONLY", keys="RO ACCESS", complexity=_LOG_AND_EACH,
         doc_flags=("deprecated",), deprecated_since="6.2.0",
         replaced_by="`ZRANGE` with the `REV` and `BYSCORE` arguments",
         history=(("2.1.6", "Bounds can be exclusive."),))  # fmt: skip
def zrevrangebyscore(ctx: Context, key: bytes, high: bytes, low: bytes, *options: bytes) -> Reply:
    """Returns the members in a range of scores, highest first."""
    return _range(ctx, key, high, low, options, _RangeOptions("score", True))


@command("ZRANGEBYLEX", "key min max " + _LIMIT, group="sorted-set", since="2.8.9", flags="READONLY",
         keys="RO ACCESS", complexity=_LOG_AND_EACH, doc_flags=("deprecated",), deprecated_since="6.2.0",
         replaced_by="`ZRANGE` with the `BYLEX` argument")  # fmt: skip
def zrangebylex(ctx: Context, key: bytes, low: bytes, high: bytes, *options: bytes) -> Reply:
    """Returns the members in a lexical range; all scores should be equal."""
    return _range(ctx, key, low, high, options, _RangeOptions("lex", False))


@command("ZREVRANGEBYLEX", "key max min " + _LIMIT, group="sorted-set", since="2.8.9", flags="READONLY",
         keys="RO ACCESS", complexity=_LOG_AND_EACH, doc_flags=("deprecated",), deprecated_since="6.2.0",
         replaced_by="`ZRANGE` with the `REV` and `BYLEX` arguments")  # fmt: skip
def zrevrangebylex(ctx: Context, key: bytes, high: bytes, low: bytes, *options: bytes) -> Reply:
    """Returns the members in a lexical range, last first; all scores should be equal."""
    return _range(ctx, key, high, low, options, _RangeOptions("lex", True))


@command("ZRANGESTORE", "dst:key src:key min max " + _ANY_RANGE, group="sorted-set", since="6.2.0",
         flags="WRITE DENYOOM", keys="OW UPDATE; RO ACCESS", complexity=_LOG_AND_EACH)  # fmt: skip
def zrangestore(
    ctx: Context, destination: bytes, source: bytes, low: bytes, high: bytes, *options: bytes
) -> Reply:
    """Copies a range of a sorted set to a destination key."""
    query = _RangeOptions()
    query.read(options, False)
    within = query.within(low, high)
    value = ctx.db.typed(source, SortedSet)
    members = value.slice(*query.find(value, within)) if value is not None else []
    return store_result(ctx, destination, b"zrangestore", SortedSet.from_items(members, ctx.server.options))


@command("ZCOUNT", "key min:double max:double", group="sorted-set", since="2.0.0", flags="READONLY FAST",
         keys="RO ACCESS", complexity="O(log(N)) in a sorted set of size N")  # fmt: skip
def zcount(ctx: Context, key: bytes, low: bytes, high: bytes) -> Reply:
    """Counts the members in a range of scores."""
    return _count(ctx, key, score_range(low, high))


@command("ZLEXCOUNT", "key min max", group="sorted-set", since="2.8.9", flags="READONLY FAST",
         keys="RO ACCESS", complexity="O(log(N)) in a sorted set of size N")  # fmt: skip
def zlexcount(ctx: Context, key: bytes, low: bytes, high: bytes) -> Reply:
    """Counts the members in a lexical range; all scores should be equal."""
    return _count(ctx, key, lex_range(low, high))


def _count(ctx: Context, key: bytes, within: _Range) -> int:
    value = ctx.db.typed(key, SortedSet)
    if value is None:
        return 0
    start, stop = _find(value, within)
    return stop - start


@command("ZREMRANGEBYRANK", "key start:integer stop:integer", group="sorted-set", since="2.0.0",
         flags="WRITE", keys="RW DELETE", complexity=_LOG_AND_EACH)  # fmt: skip
def zremrangebyrank(ctx: Context, key: bytes, low: bytes, high: bytes) -> Reply:
    """Removes the members in a range of ranks."""
    return _remove(ctx, key, _rank_range(low, high), b"zremrangebyrank")


@command("ZREMRANGEBYSCORE", "key min:double max:double", group="sorted-set", since="1.2.0", flags="WRITE",
         keys="RW DELETE", complexity=_LOG_AND_EACH)  # fmt: skip
def zremrangebyscore(ctx: Context, key: bytes, low: bytes, high: bytes) -> Reply:
    """Removes the members in a range of scores."""
    return _remove(ctx, key, score_range(low, high), b"zremrangebyscore")


@command("ZREMRANGEBYLEX", "key min max", group="sorted-set", since="2.8.9", flags="WRITE", keys="RW DELETE",
         complexity=_LOG_AND_EACH)  # fmt: skip
def zremrangebylex(ctx: Context, key: bytes, low: bytes, high: bytes) -> Reply:
    """Removes the members in a lexical range; all scores should be equal."""
    return _remove(ctx, key, lex_range(low, high), b"zremrangebylex")


def _remove(ctx: Context, key: bytes, within: _Range, event: bytes) -> int:
    value = ctx.db.typed_for_write(key, SortedSet)
    if value is None:
        return 0
    deleted = value.remove_ranks(*_find(value, within))
    if deleted:
        report_removed(ctx, key, event, len(deleted), value)
    return len(deleted)
