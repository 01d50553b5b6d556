"""Converts a series to and from RedisTimeSeries's module data.

Unlike that module, DUMP includes the rules and their open buckets, because migrations and backups use it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from sys import float_info
from typing import Any

from starling.cluster.store.timeseries import aggregators, gorilla
from starling.cluster.store.timeseries.aggregators import NAMES, Aggregate
from starling.cluster.store.timeseries.rules import Rule
from starling.cluster.store.timeseries.samples import time_at
from starling.cluster.store.timeseries.series import POLICIES, Series, TimeSeries
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import Loading, SavedField, as_double

_UNCOMPRESSED, _COMPRESSED, _FILLING = 1, 2, 1 << 8
_TIME_MAX, _NO_BUCKET = (1 << 63) - 1, (1 << 64) - 1
_CHUNK_BYTES_MAX = 4 << 20
_EMPTY_CHUNK = (48, 0, 0, 0, 0, 0, 0, 0, 32, 32, bytes(48))
_EXTREMES = (aggregators.MIN, aggregators.MAX, aggregators.RANGE)
_VARIANCES = range(aggregators.STD_P, aggregators.VAR_S + 1)


def save(series: Series) -> Iterator[SavedField]:
    oldest = series.oldest()
    yield from (series.name, *options(series)[:3], max(series.last_time, 0), series.last_value)
    yield from (series.count_from(oldest), series.policy)
    yield int(series.source is not None)
    if series.source is not None:
        yield series.source
    yield from (series.ignored_ms, series.ignored_change, len(series.labels) // 2)
    yield from series.labels
    yield len(series.rules)
    for rule in series.rules:
        yield from rule_fields(rule)
    yield max(len(series.chunks) - series.find(oldest) + bool(series.tail), 1)
    if not series.count:
        yield from _EMPTY_CHUNK if series.compresses else (0, 0, 48, bytes(48))
    for rows in live_rows(series):
        if series.compresses:
            yield from gorilla.encode(rows)
        else:
            yield from (time_at(rows, 0), len(rows) // 16, len(rows), bytes(rows))


def live_rows(series: Series) -> Iterator[bytearray]:
    reader = series.reader()
    return filter(None, (reader.rows(index, 0, _TIME_MAX) for index in reader.pieces(0, _TIME_MAX)))


def options(series: Series) -> tuple[int | float, ...]:
    flags = (_COMPRESSED if series.compresses else _UNCOMPRESSED) | _FILLING * series.is_filling
    return series.retention, series.chunk_size, flags, series.policy, series.ignored_ms, series.ignored_change


def rule_fields(rule: Rule) -> list[SavedField]:
    state, start = rule.aggregate, _NO_BUCKET if rule.start < 0 else rule.start
    return [rule.destination, rule.duration, rule.alignment, state.code, start, *_context(rule, state)]


def _context(rule: Rule, state: Aggregate) -> tuple[int | float, ...]:
    code, count = state.code, state.count
    if code in _EXTREMES:
        high = state.high if count and code != aggregators.MIN else -float_info.max
        return high, state.low if count and code != aggregators.MAX else float_info.max
    if code in _VARIANCES:
        return state.total, state.squares, count
    match code:
        case aggregators.AVG:
            return state.total, float(count), int(state.has_overflowed)
        case aggregators.FIRST:
            return (state.value, 0) if count else (0.0, 1)
        case aggregators.LAST:
            return (state.value if count else 0.0,)
        case aggregators.TWA if count:
            bounds = rule.start, rule.end_of(rule.start) + 1, state.began, state.time
            return state.total, state.time, state.value, *bounds, 0, count, 0
        case aggregators.TWA:
            return 0.0, 0, 0.0, 0, 0, 0, 0, 1, 0, 0
    return (state.result(0, 0, 0.0),)


def _take(kinds: str) -> Loading[list[Any]]:
    """Reads strings (s), doubles (d), integers that are valid timestamps (t), and any integers (i)."""
    values: list[Any] = []
    for kind, field in zip(kinds, (yield len(kinds)), strict=True):
        _check(isinstance(field, bytes) == (kind == "s"), "unexpected module data")
        if isinstance(field, int):
            _check(kind != "t" or field <= _TIME_MAX, "a number is out of range")
        values.append(as_double(field) if isinstance(field, int) and kind == "d" else field)
    return values


def _check(condition: object, problem: str) -> None:
    if not condition:
        raise CorruptPayload(f"invalid time series: {problem}")


def loader(version: int) -> Loading[TimeSeries]:
    """Version 8 added IGNORE."""
    name, retention, chunk_size, flags, _, _, _, policy, has_source = yield from _take("sttiiiiii")
    _check(0 < chunk_size <= _CHUNK_BYTES_MAX and policy < len(POLICIES), "unknown options")
    series = Series(name)
    series.retention, series.chunk_size, series.policy = retention, chunk_size, policy
    series.compresses, series.is_filling = not flags & _UNCOMPRESSED, bool(flags & _FILLING)
    if has_source:
        (series.source,) = yield from _take("s")
    if version >= 8:
        series.ignored_ms, series.ignored_change = yield from _take("td")
    labels, rules = [], []
    for _ in range(*(yield from _take("t"))):
        labels += yield from _take("ss")
    for _ in range(*(yield from _take("t"))):
        rules.append((yield from _load_rule()))  # noqa: PERF401 - a comprehension cannot yield
    series.labels, series.rules = tuple(labels), tuple(rules)
    _check(len({name, *(rule.destination for rule in rules)}) > len(rules), "a destination is repeated")
    for _ in range(*(yield from _take("t"))):
        for rows in (yield from _load_chunk(series.compresses)):
            _check(time_at(rows, 0) > series.last_time, "samples are out of order")
            series.extend(rows)
            handle_signals()
    if len(series.tail) > 128:
        series.pack_tail(series.oldest())
    for rule in rules:
        # RedisTimeSeries leaves a bucket open after TS.DEL has emptied it.
        if not series.is_filling and rule.start > series.last_time:
            rule.start, rule.aggregate = -1, Aggregate(rule.aggregate.code)
    return TimeSeries(series)


def _load_chunk(is_compressed: bool) -> Loading[Iterable[bytearray]]:
    if is_compressed:
        _, count, _, value, time, *_, data = yield from _take("itiiiiiiiis")
        _check(len(data) <= _CHUNK_BYTES_MAX and (time <= _TIME_MAX or not count), "damaged chunk")
        return gorilla.decode(data, count, time, value)
    _, count, _, data = yield from _take("itis")
    rows = bytearray(data[: 16 * min(count, len(data))])
    _check(len(rows) == 16 * count and gorilla.ascends(rows), "damaged chunk")
    return [rows] if rows else []


def _load_rule() -> Loading[Rule]:
    destination, duration, alignment, code, start = yield from _take("sttii")
    _check(duration and 0 < code < len(NAMES), "unknown rule")
    rule = Rule(destination, code, duration, alignment)
    state = rule.aggregate
    count: float = 1
    if code in _EXTREMES:
        state.high, state.low = yield from _take("dd")
    elif code in _VARIANCES:
        state.total, state.squares, count = yield from _take("ddt")
    elif code == aggregators.AVG:
        state.total, count, state.has_overflowed = yield from _take("ddi")
    elif code == aggregators.FIRST:
        state.value, is_empty = yield from _take("di")
        count = not is_empty
    elif code == aggregators.LAST:
        (state.value,) = yield from _take("d")
    elif code == aggregators.TWA:
        state.total, time, state.value, _, _, began, _, _, count, _ = yield from _take("didiiiiiti")
        if count and start != _NO_BUCKET:
            _check(start <= began <= time <= _TIME_MAX and rule.start_of(time) == start, "invalid bucket")
            state.time, state.began = time, began
    elif code in (aggregators.SUM, aggregators.COUNT_NAN):
        (state.total,) = yield from _take("d")
    else:
        (count,) = yield from _take("d")
    if start == _NO_BUCKET or not count:
        return Rule(destination, code, duration, alignment)
    _check(start <= _TIME_MAX and rule.start_of(start) == start and 1 <= count < 1 << 53, "invalid bucket")
    rule.start, state.count = start, int(count)
    return rule
