"""Sorted set commands on members and scores. See also ranges.py, pops.py and algebra.py.

Source: https://redis.io/docs/latest/commands/?group=sorted-set
"""

from __future__ import annotations

from functools import partial
from random import Random

from starling.cluster.commands.arguments import float64, scan_cursor, scan_options
from starling.cluster.commands.collections import excess_repeats, random_count, report_removed, wrong_arity
from starling.cluster.commands.conditions import GT, LT, NX, XX, condition_bit
from starling.cluster.commands.tokens import is_option
from starling.cluster.server.context import Context
from starling.cluster.server.scan_cursors import MEMBER_BITS, awaits_other_node
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.sampling import random_index, random_indexes
from starling.cluster.store.values.scored_list import ScoredList
from starling.cluster.store.values.sorted_set import SortedSet
from starling.protocol.doubles import format_17_digits, format_double
from starling.protocol.glob import matcher
from starling.protocol.keyslot import key_slot
from starling.protocol.nan import is_nan
from starling.protocol.resp.types import NULL_ARRAY, Reply

_NX, _XX, _GT, _LT, _CH, _INCR = NX, XX, GT, LT, 16, 32
"""ZADD's options, as bits."""


@command("ZADD", "key condition=[NX | XX] comparison=[GT | LT] change=[CH] increment=[INCR] "
         "score_member={score:double member}+", group="sorted-set", since="1.2.0",
         flags="WRITE DENYOOM FAST", keys="RW UPDATE",
         complexity="O(log(N)) for each member in a sorted set of size N",
         history=(("2.4.0", "Accepts more than one member."), ("3.0.2", "Accepts XX, NX, CH and INCR."),
                  ("6.2.0", "Accepts GT and LT.")))  # fmt: skip
def zadd(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Sets the scores of sorted set members, adding any that are missing."""
    return add_members(ctx, key, args)


@command("ZINCRBY", "key increment:integer member", group="sorted-set", since="1.2.0",
         flags="WRITE DENYOOM FAST", keys="RW ACCESS UPDATE",
         complexity="O(log(N)) in a sorted set of size N")  # fmt: skip
def zincrby(ctx: Context, key: bytes, increment: bytes, member: bytes) -> Reply:
    """Adds to a member's score; a missing member counts as 0."""
    return _increment(ctx, key, float64(increment), member, _INCR)


def add_members(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    """Executes ZADD with the arguments after the key."""
    first = flags = 0
    while first < len(args) and (flag := _flag(args[first])):
        flags |= flag
        first += 1
    _check_flags(flags, len(args) - first)
    score = float64(args[first])
    if flags & _INCR:
        return _increment(ctx, key, score, args[first + 1], flags)
    for pos in range(first + 2, len(args), 2):
        float64(args[pos])  # An invalid score must be rejected before anything changes.
    found = ctx.db.typed_for_write(key, SortedSet)
    value = SortedSet() if found is None else found
    added = updated = 0
    for pos in range(first, len(args), 2):
        score, member = score if pos == first else float64(args[pos]), args[pos + 1]
        if flags & ~_CH and not _allows(flags, value.find_score(member), score):
            continue
        old = value.set_score(member, score, ctx.server.options)
        if is_nan(old):
            added += 1
        elif old != score:
            updated += 1
    if added or updated:
        if found is None:
            ctx.db.put(key, value)
        ctx.changed(key, b"zadd", added + updated)
    return added + updated if flags & _CH else added


def _increment(ctx: Context, key: bytes, score: float, member: bytes, flags: int) -> Reply:
    found = ctx.db.typed_for_write(key, SortedSet)
    value = SortedSet() if found is None else found
    old = value.find_score(member)
    if not is_nan(old) and not flags & _NX:
        score += old
        if is_nan(score):
            raise CommandError("ERR resulting score is not a number (NaN)")
    if not _allows(flags, old, score):
        return None
    if score != old:
        value.set_score(member, score, ctx.server.options)
        if found is None:
            ctx.db.put(key, value)
        ctx.changed(key, b"zincr")
    return score


def _flag(arg: bytes) -> int:
    """Returns the bit of a ZADD option, or 0 for any other argument."""
    if len(arg) != 2:
        return _INCR if is_option(arg, b"incr") else 0
    return condition_bit(arg) or (_CH if is_option(arg, b"ch") else 0)


def _check_flags(flags: int, arg_count: int) -> None:
    if not arg_count or arg_count % 2:
        raise CommandError(SYNTAX)
    if flags & _NX and flags & _XX:
        raise CommandError("ERR XX and NX options at the same time are not compatible")
    if (flags & _NX and flags & (_GT | _LT)) or (flags & _GT and flags & _LT):
        raise CommandError("ERR GT, LT, and/or NX options at the same time are not compatible")
    if flags & _INCR and arg_count > 2:
        raise CommandError("ERR INCR option supports a single increment-element pair")


def _allows(flags: int, old: float, score: float) -> bool:
    """Returns whether NX, XX, GT and LT allow a member's score to be set. `old` is NaN for a new member."""
    if is_nan(old):
        return not flags & _XX
    return not (flags & _NX or (flags & _GT and score <= old) or (flags & _LT and score >= old))


@command("ZREM", "key member+", group="sorted-set", since="1.2.0", flags="WRITE FAST", keys="RW DELETE",
         complexity="O(M*log(N)) for M members to remove in a sorted set of size N",
         history=(("2.4.0", "Accepts more than one member."),))  # fmt: skip
def zrem(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Removes members from a sorted set, and deletes the key if none remain."""
    return _remove(ctx, key, members)


def _remove(ctx: Context, key: bytes, members: tuple[bytes, ...]) -> int:
    value = ctx.db.typed_for_write(key, SortedSet)
    if value is None:
        return 0
    count = 0
    for member in members:
        count += value.remove(member)
    if count:
        report_removed(ctx, key, b"zrem", count, value)
    return count


@command("ZCARD", "key", group="sorted-set", since="1.2.0", flags="READONLY FAST", keys="RO")
def zcard(ctx: Context, key: bytes) -> Reply:
    """Counts the members of a sorted set."""
    return _count(ctx, key)


def _count(ctx: Context, key: bytes) -> int:
    value = ctx.db.typed(key, SortedSet)
    return 0 if value is None else len(value)


@command("ZSCORE", "key member", group="sorted-set", since="1.2.0", flags="READONLY FAST", keys="RO ACCESS")
def zscore(ctx: Context, key: bytes, member: bytes) -> Reply:
    """Returns a member's score."""
    return _score(ctx, key, member)


def _score(ctx: Context, key: bytes, member: bytes) -> Reply:
    value = ctx.db.typed(key, SortedSet)
    return None if value is None else value.score(member)


@command("ZMSCORE", "key member+", group="sorted-set", since="6.2.0", flags="READONLY FAST", keys="RO ACCESS",
         complexity="O(N) for N members requested")  # fmt: skip
def zmscore(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Returns the scores of the given members."""
    return _scores(ctx, key, members)


def _scores(ctx: Context, key: bytes, members: tuple[bytes, ...]) -> Reply:
    value = ctx.db.typed(key, SortedSet)
    return [None if value is None else value.score(member) for member in members]


_WITHSCORE_ADDED = (("7.2.0", "Accepts WITHSCORE."),)


@command("ZRANK", "key member [WITHSCORE]", group="sorted-set", since="2.0.0", flags="READONLY FAST",
         keys="RO ACCESS", complexity="O(log(N)) in a sorted set of size N",
         history=_WITHSCORE_ADDED)  # fmt: skip
def zrank(ctx: Context, key: bytes, member: bytes, *options: bytes) -> Reply:
    """Returns a member's zero-based rank, counted from the lowest score."""
    return _rank(ctx, key, member, options, reverse=False)


@command("ZREVRANK", "key member [WITHSCORE]", group="sorted-set", since="2.0.0", flags="READONLY FAST",
         keys="RO ACCESS", complexity="O(log(N)) in a sorted set of size N",
         history=_WITHSCORE_ADDED)  # fmt: skip
def zrevrank(ctx: Context, key: bytes, member: bytes, *options: bytes) -> Reply:
    """Returns a member's zero-based rank, counted from the highest score."""
    return _rank(ctx, key, member, options, reverse=True)


def _rank(ctx: Context, key: bytes, member: bytes, options: tuple[bytes, ...], reverse: bool) -> Reply:
    if len(options) > 1:
        raise wrong_arity("zrevrank" if reverse else "zrank")
    if options and not is_option(options[0], b"withscore"):
        raise CommandError(SYNTAX)
    value = ctx.db.typed(key, SortedSet)
    rank = -1 if value is None else value.find_rank(member)
    if value is None or rank < 0:
        return NULL_ARRAY if options else None
    if reverse:
        rank = len(value) - 1 - rank
    return [rank, value.find_score(member)] if options else rank


@command("ZRANDMEMBER", "key [options={count:integer [WITHSCORES]}]", group="sorted-set", since="6.2.0",
         flags="READONLY", keys="RO ACCESS", complexity="O(N) for N members returned",
         tips=("nondeterministic_output",))  # fmt: skip
def zrandmember(ctx: Context, key: bytes, *options: bytes) -> Reply:
    """Returns random members of a sorted set, optionally with their scores."""
    return _random_members(ctx, key, options)


def _random_members(ctx: Context, key: bytes, options: tuple[bytes, ...]) -> Reply:
    with_scores = len(options) == 2
    count = random_count(options[0]) if options else 1
    if len(options) > 2 or (with_scores and not is_option(options[1], b"withscores")):
        raise CommandError(SYNTAX)
    if with_scores:
        count = random_count(options[0], doubled=True)
    value = ctx.db.typed(key, SortedSet)
    if value is None:
        return [] if options else None
    if count < -1 and (excess := excess_repeats(ctx, count, partial(_draw, value))):
        return excess
    out = ctx.reply()
    if options:
        ranks = random_indexes(ctx.server.random, len(value), count)
        out.array(2 * len(ranks) if with_scores and not out.is_resp3 else len(ranks))
    else:
        ranks = [random_index(ctx.server.random, len(value))]
    for rank in ranks:
        value.write_range(
            out, rank, rank + 1, reverse=False, with_scores=with_scores, nested=with_scores and out.is_resp3
        )
    return out.finish()


def _draw(value: SortedSet, random: Random, count: int) -> list[bytes]:
    return [value.at(rank)[0] for rank in random_indexes(random, len(value), count)]


@command("ZSCAN", "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [NOSCORES]",
         group="sorted-set", since="2.8.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(1) per call, O(N) for a full scan of N members",
         tips=("nondeterministic_output",), history=(("8.0.0", "Accepts NOSCORES."),))  # fmt: skip
def zscan(ctx: Context, key: bytes, cursor: bytes, *options: bytes) -> Reply:
    """Iterates over a sorted set's members and scores with a cursor."""
    return _scan(ctx, key, cursor, options)


def _scan(ctx: Context, key: bytes, cursor_text: bytes, options: tuple[bytes, ...]) -> Reply:
    cursor = scan_cursor(cursor_text)
    value = ctx.db.typed(key, SortedSet)
    if value is None:
        return [b"0", []]
    scan_args = scan_options(options, takes_type=False, names_option=b"noscores")
    matches = None if scan_args.pattern is None else matcher(scan_args.pattern)
    with_scores, is_listpack = not scan_args.names_only, not value.is_converted()
    cursors, slot = ctx.server.scan_cursors, key_slot(key)
    position = cursors.position(slot, cursor, MEMBER_BITS)
    step = ScoredList()
    start = value.collect_scan(step, position, scan_args.count)
    if start and awaits_other_node(cursor, position):
        return [b"%d" % (cursor + 1), []]
    out = ctx.reply()
    out.array(2)
    out.bulk_integer(cursors.cursor(slot, start, MEMBER_BITS))
    mark, count = out.begin_array(), 0
    for index in range(step.count):
        if matches is None or matches(step.member_at(index)):
            step.write_member(out, index)
            count += 1 + with_scores
            if with_scores:
                score = step.score_at(index)
                # Redis returns a listpack's own text, but prints 17 digits for a skiplist.
                out.bulk(format_double(score) if is_listpack else format_17_digits(score))
    out.end_array(mark, count)
    return out.finish()
