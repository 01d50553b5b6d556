"""TS.GET, TS.RANGE and TS.REVRANGE."""

from __future__ import annotations

from starling.cluster.commands.timeseries.access import existing, wrong_arity
from starling.cluster.commands.timeseries.compaction import source_of
from starling.cluster.commands.timeseries.queries import parse_query
from starling.cluster.commands.timeseries.replies import add_rows, add_sample
from starling.cluster.commands.tokens import is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.timeseries import words
from starling.cluster.store.timeseries.buckets import TooManyBuckets, aggregated
from starling.cluster.store.timeseries.reader import Query, Reader
from starling.cluster.store.timeseries.samples import Samples, time_at, value_at
from starling.cluster.store.timeseries.series import Series
from starling.protocol.resp.types import Reply

_EMPTY_VALUES_MAX = 1 << 22
"""A short request must not ask for a reply without bounds."""


def ts_get(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _get(ctx, key, args)


def ts_range(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _range(ctx, key, args, reverse=False)


def ts_revrange(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _range(ctx, key, args, reverse=True)


def _get(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    if len(args) > 1:
        raise wrong_arity(ctx)
    series, out = existing(ctx, key, writes=False), ctx.reply()
    if args and not is_option(args[0], b"latest"):
        raise CommandError("ERR TSDB: wrong 3rd argument")
    add_sample(out, last_sample(ctx, series, latest=len(args) > 0))
    return out.finish()


def _range(ctx: Context, key: bytes, args: tuple[bytes, ...], reverse: bool) -> Reply:
    series = existing(ctx, key, writes=False)
    query, out = parse_query(ctx, args, reverse), ctx.reply()
    add_rows(out, select(ctx, series, query), query.width)
    return out.finish()


def last_sample(ctx: Context, series: Series, latest: bool) -> bytearray:
    """Returns one row, or none."""
    row = _open_bucket(ctx, series) if latest else bytearray()
    if series.count and not row:
        words.append_row(row, series.last_time, series.last_value)
    return row


def _open_bucket(ctx: Context, series: Series) -> bytearray:
    row, source = bytearray(), source_of(ctx, series)
    rule = None if source is None else source.rule_for(series.name)
    if source is not None and rule is not None and rule.start > series.last_time:
        words.append_row(row, rule.start, rule.open_result(source.reader()))
    return row


def select(ctx: Context, series: Series, query: Query) -> bytearray:
    """Returns the rows of the reply."""
    samples: Samples = series
    if query.latest and (row := _open_bucket(ctx, series)):
        samples = Samples()
        samples.chunks, samples.tail = series.chunks, series.tail.copy()
        samples.append(time_at(row, 0), value_at(row, 0))
    reader = Reader(samples, series.oldest(), query)
    if not query.aggregators:
        return reader.read(query.start, query.end, query.count, query.reverse)
    try:
        return aggregated(reader, query, _EMPTY_VALUES_MAX // query.width)
    except TooManyBuckets:
        raise CommandError(
            f"ERR TSDB: EMPTY would add more than {_EMPTY_VALUES_MAX} values. Use COUNT, or longer buckets."
        ) from None
