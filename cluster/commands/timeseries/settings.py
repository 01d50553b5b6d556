"""TS.CREATE and TS.ALTER, and the settings that they share with the commands that add samples.

As in RedisTimeSeries, a keyword also counts among the labels, where older clients put some options.
"""

from __future__ import annotations

from starling.cluster.commands.arguments import float64
from starling.cluster.commands.new_values import create_key
from starling.cluster.commands.timeseries.access import argument, existing, find, stored, wrong_arity
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.timeseries.series import POLICIES, Series, TimeSeries
from starling.protocol.resp.types import OK, Reply

_POLICY_CODES = {name: code for code, name in enumerate(POLICIES) if code}


def ts_create(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _create(ctx, key, args)


def ts_alter(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _alter(ctx, key, args)


def _create(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    series = parse_settings(ctx, key, args)
    if stored(ctx, key) is not None:
        raise CommandError("ERR TSDB: key already exists")
    create_key(ctx, key, TimeSeries(series))
    ctx.changed(key, b"ts.create")
    return OK


def _alter(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    wanted = parse_settings(ctx, key, args)
    series = existing(ctx, key, writes=True)
    if find(args, b"retention"):
        series.trim()
        series.retention = wanted.retention
        series.trim()
    if find(args, b"chunk_size"):
        series.chunk_size = wanted.chunk_size
    if find(args, b"duplicate_policy"):
        series.policy = wanted.policy
    if find(args, b"ignore"):
        series.ignored_ms, series.ignored_change = wanted.ignored_ms, wanted.ignored_change
    if find(args, b"labels"):
        series.labels = wanted.labels
        ctx.db.reindex(key)
    series.is_filling = False
    ctx.changed(key, b"ts.alter")
    return OK


def parse_settings(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Series:
    """Returns an empty series."""
    series = Series(key)
    if at := find(args, b"labels"):
        series.labels = _labels(args[at : len(args) - (len(args) - at) % 2])
    if at := find(args, b"retention"):
        series.retention = int64(argument(args, at), "ERR TSDB: Couldn't parse RETENTION")
        if series.retention < 0:
            raise CommandError("TSDB: Couldn't parse RETENTION")
    if at := find(args, b"chunk_size"):
        size = int64(argument(args, at), "ERR TSDB: Couldn't parse CHUNK_SIZE")
        if not 48 <= size <= 1 << 20 or size & 7:
            raise CommandError(
                "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
            )
        series.chunk_size = size
    if at := find(args, b"encoding"):
        if at == len(args):
            raise wrong_arity(ctx)
        series.compresses = is_option(args[at], b"compressed")
        if not series.compresses and not is_option(args[at], b"uncompressed"):
            raise CommandError("ERR TSDB: unknown ENCODING parameter")
    else:
        series.compresses = not find(args, b"uncompressed")
    series.policy = parse_policy(args, b"duplicate_policy")
    if at := find(args, b"ignore"):
        series.ignored_ms = int64(argument(args, at), "ERR TSDB: Couldn't parse IGNORE")
        series.ignored_change = float64(argument(args, at + 1), "ERR TSDB: Couldn't parse IGNORE")
        if series.ignored_ms < 0 or series.ignored_change < 0:
            raise CommandError("ERR TSDB: IGNORE arguments cannot be negative")
    return series


def _labels(labels: tuple[bytes, ...]) -> tuple[bytes, ...]:
    """A filter could not name a value with the characters of its lists."""
    for at in range(0, len(labels), 2):
        value = labels[at + 1]
        if not labels[at] or not value or 40 in value or 41 in value or 44 in value:  # ( ) ,
            raise CommandError("ERR TSDB: Couldn't parse LABELS")
    return labels


def parse_policy(args: tuple[bytes, ...], keyword: bytes) -> int:
    """Returns 0 if the keyword is missing."""
    at = find(args, keyword)
    if not at:
        return 0
    if at == len(args):
        raise CommandError("ERR TSDB: Couldn't parse DUPLICATE_POLICY")
    code = _POLICY_CODES.get(args[at].lower())
    if code is None:
        raise CommandError("ERR TSDB: Unknown DUPLICATE_POLICY")
    return code
