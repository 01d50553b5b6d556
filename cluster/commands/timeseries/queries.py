"""Parses the options that TS.RANGE and TS.MRANGE share."""

from __future__ import annotations

from starling.cluster.commands.arguments import float64
from starling.cluster.commands.timeseries.access import argument, find, wrong_arity
from starling.cluster.commands.tokens import int64, int64_between
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.timeseries import words
from starling.cluster.store.timeseries.aggregators import CODES
from starling.cluster.store.timeseries.reader import Query

_AGGREGATORS_MAX = 16
_BAD_AGGREGATION = "ERR TSDB: Couldn't parse AGGREGATION"


def parse_start(text: bytes) -> int:
    return 0 if text == b"-" else int64_between(text, 0, words.TIME_MAX, "ERR TSDB: wrong fromTimestamp")


def parse_end(text: bytes) -> int:
    if text == b"+":
        return words.TIME_MAX
    return int64_between(text, 0, words.TIME_MAX, "ERR TSDB: wrong toTimestamp")


def parse_aggregator(name: bytes) -> int:
    code = CODES.get(name.lower())
    if code is None:
        raise CommandError("ERR TSDB: Unknown aggregation type")
    return code


def parse_duration(text: bytes) -> int:
    return int64_between(text, 1, words.TIME_MAX, "ERR TSDB: bucketDuration must be greater than zero")


def parse_query(ctx: Context, args: tuple[bytes, ...], reverse: bool) -> Query:
    """Takes the arguments from fromTimestamp on."""
    query = Query(reverse)
    query.start, query.end = parse_start(args[0]), parse_end(args[1])
    if len(args) == 2:
        return query
    query.latest = find(args, b"latest") > 0
    aggregation, at = find(args, b"aggregation"), find(args, b"count")
    if aggregation and at == aggregation + 1:  # That is the aggregator.
        at = find(args, b"count", at)
    if at:
        if at == len(args):
            raise CommandError("ERR TSDB: COUNT argument is missing")
        query.count = int64(args[at], "ERR TSDB: Couldn't parse COUNT")
        if query.count < 1:
            raise CommandError("ERR TSDB: Invalid COUNT value")
    if aggregation:
        _parse_aggregation(ctx, query, args, aggregation)
    if at := find(args, b"align"):
        query.alignment = _alignment(ctx, query, args, at)
    if at := find(args, b"filter_by_value"):
        if at + 2 > len(args):
            raise CommandError("ERR TSDB: FILTER_BY_VALUE one or more arguments are missing")
        query.filters_values, query.low = True, float64(args[at], "ERR TSDB: Couldn't parse MIN")
        query.high = float64(args[at + 1], "ERR TSDB: Couldn't parse MAX")
    if at := find(args, b"filter_by_ts"):
        query.timestamps = _timestamps(args, at)
    return query


def _parse_aggregation(ctx: Context, query: Query, args: tuple[bytes, ...], first: int) -> None:
    int64(argument(args, first + 1), _BAD_AGGREGATION)
    names = args[first].split(b",", _AGGREGATORS_MAX)
    if len(names) > _AGGREGATORS_MAX:
        raise CommandError(f"ERR TSDB: a query may have at most {_AGGREGATORS_MAX} aggregators")
    query.aggregators, query.width = tuple([parse_aggregator(name) for name in names]), len(names)
    query.duration = parse_duration(args[first + 1])
    if at := find(args, b"empty"):
        if at - first not in (3, 5):
            raise CommandError("ERR TSDB: EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag")
        query.fills_gaps = True
    if at := find(args, b"buckettimestamp"):
        if at - first not in (3, 4):
            raise CommandError(
                "ERR TSDB: BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag"
            )
        if at == len(args):
            raise wrong_arity(ctx)
        name = args[at].lower()
        if name not in (b"-", b"start", b"~", b"mid", b"+", b"end"):
            raise CommandError("ERR TSDB: unknown BUCKETTIMESTAMP parameter")
        if name not in (b"-", b"start"):
            query.label_offset = query.duration // 2 if name in (b"~", b"mid") else query.duration


def _alignment(ctx: Context, query: Query, args: tuple[bytes, ...], at: int) -> int:
    if at == len(args):
        raise wrong_arity(ctx)
    name = args[at].lower()
    is_start, is_end = name in (b"-", b"start"), name in (b"+", b"end")
    time = query.start if is_start else query.end
    if not is_start and not is_end:
        time = int64_between(name, 0, words.TIME_MAX, "ERR TSDB: unknown ALIGN parameter")
    if not query.aggregators:
        raise CommandError("ERR TSDB: ALIGN parameter can only be used with AGGREGATION")
    if is_start and args[0] == b"-":
        raise CommandError("ERR TSDB: start alignment can only be used with explicit start timestamp")
    if is_end and args[1] == b"+":
        raise CommandError("ERR TSDB: end alignment can only be used with explicit end timestamp")
    return time


def _timestamps(args: tuple[bytes, ...], first: int) -> list[int]:
    found = set()
    for at in range(first, len(args)):
        try:
            found.add(int64_between(args[at], 0, words.TIME_MAX, ""))
        except CommandError:
            break
    if not found:
        raise CommandError("ERR TSDB: FILTER_BY_TS one or more arguments are missing")
    return sorted(found)
