"""TS.INFO."""

from __future__ import annotations

from starling.cluster.commands.timeseries.access import existing, find, wrong_arity
from starling.cluster.commands.timeseries.compaction import source_of, visible_rules
from starling.cluster.server.context import Context
from starling.cluster.store.timeseries.aggregators import NAMES
from starling.cluster.store.timeseries.chunks import first_time, last_time, sample_count
from starling.cluster.store.timeseries.samples import time_at
from starling.cluster.store.timeseries.series import POLICIES, Series
from starling.protocol.resp.types import MapReply, Reply, Status


def _statuses(names: bytes) -> list[Status]:
    return [*map(Status, names.split())]


_TITLES = _statuses(
    b"totalSamples memoryUsage firstTimestamp lastTimestamp retentionTime chunkCount chunkSize chunkType"
    b" duplicatePolicy labels sourceKey rules ignoreMaxTimeDiff ignoreMaxValDiff keySelfName Chunks"
)
_CHUNK_TITLES = _statuses(b"startTimestamp endTimestamp samples size bytesPerSample")
_ENCODINGS = _statuses(b"uncompressed compressed")
_POLICIES = [Status(name or b"block") for name in POLICIES]
_AGGREGATORS = [Status(name.upper()) for name in NAMES]


def ts_info(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _info(ctx, key, args)


def _info(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    if len(args) > 1:
        raise wrong_arity(ctx)
    series, is_resp3 = existing(ctx, key, writes=False), ctx.session.protocol == 3
    rules: list[Reply] = MapReply() if is_resp3 else []
    for rule in visible_rules(ctx, series):
        details: list[Reply] = [rule.duration, _AGGREGATORS[rule.aggregate.code], rule.alignment]
        rules += (rule.destination, details) if is_resp3 else ([rule.destination, *details],)
    pairs: list[Reply] = [[*series.labels[at : at + 2]] for at in range(0, len(series.labels), 2)]
    values: list[Reply] = [
        series.count_from(series.oldest()),
        series.memory_bytes(),
        series.earliest(),
        max(series.last_time, 0),
        series.retention,
        max(len(series.chunks), 1),
        series.chunk_size,
        _ENCODINGS[series.compresses],
        _POLICIES[series.policy],
        MapReply(series.labels) if is_resp3 else pairs,
        None if source_of(ctx, series) is None else series.source,
        rules,
        series.ignored_ms,
        series.ignored_change,
    ]
    if find(args, b"debug"):
        values += (key, _chunks(series))
    return _titled(_TITLES, values)


def _titled(titles: list[Status], values: list[Reply]) -> MapReply:
    flat = values + values
    flat[::2], flat[1::2] = titles[: len(values)], values
    return MapReply(flat)


def _chunks(series: Series) -> list[Reply]:
    """The tail counts as part of the last chunk."""
    found = [[first_time(each), last_time(each), sample_count(each), len(each)] for each in series.chunks]
    found = found or [[time_at(series.tail, 0) if series.tail else -1, -1, 0, 0]]
    first, _, count, size = found[-1]
    found[-1] = [first, series.last_time, count + len(series.tail) // 16, size + len(series.tail)]
    return [_titled(_CHUNK_TITLES, [*each, each[3] / max(each[2], 1)]) for each in found]
