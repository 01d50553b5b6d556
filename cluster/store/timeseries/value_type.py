"""Declares time series as RedisTimeSeries's value type."""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha1
from struct import iter_unpack
from sys import getsizeof

from starling.cluster.store import dump
from starling.cluster.store.timeseries import rdb
from starling.cluster.store.timeseries.label_index import LabelIndex
from starling.cluster.store.timeseries.series import Series, TimeSeries
from starling.protocol.rdb.module_data import load_fields
from starling.protocol.value_types import Mover, ValueType, declare


def _copy(value: TimeSeries) -> TimeSeries:
    series, copy = value.root, _without_samples(value.root)
    copy.chunks, copy.tail, copy.count = series.chunks.copy(), series.tail.copy(), series.count
    copy.last_time, copy.last_value = series.last_time, series.last_value
    return TimeSeries(copy)


def _without_samples(series: Series) -> Series:
    copy = Series(series.name)
    copy.retention, copy.chunk_size, copy.policy = series.retention, series.chunk_size, series.policy
    copy.ignored_ms, copy.ignored_change = series.ignored_ms, series.ignored_change
    copy.compresses, copy.is_filling = series.compresses, series.is_filling
    copy.labels, copy.source = series.labels, series.source
    copy.rules = tuple([rule.copy() for rule in series.rules])
    return copy


def _content_digest(series: Series) -> bytes:
    digest = sha1(repr((rdb.options(series), series.labels)).encode(), usedforsecurity=False)
    for rows in rdb.live_rows(series):
        digest.update(rows)
    return digest.digest()


def _digest(value: TimeSeries) -> bytes:
    series = value.root
    links = series.source, [rdb.rule_fields(rule) for rule in series.rules]
    return _content_digest(series) + repr(links).encode()


def _commands(value: TimeSeries, key: bytes) -> Iterator[list[bytes]]:
    """No command can set an open bucket. So the rules arrive first, and pause until TS.ALTER."""
    series, empty = value.root, _without_samples(value.root)
    empty.is_filling, empty.ignored_ms = True, 0
    yield [b"RESTORE", key, b"0", dump.dump(TimeSeries(empty))]
    for rows in rdb.live_rows(series):
        samples = iter_unpack("=qd", rows)
        yield [b"TS.MADD", *(each for time, value in samples for each in (key, b"%d" % time, b"%r" % value))]
    yield [b"TS.ALTER", key, b"IGNORE", b"%d" % series.ignored_ms, b"%r" % series.ignored_change]


def _allocations(value: TimeSeries, samples: int) -> list[tuple[int, float]]:
    series = value.root
    chunks = series.chunks[:: max(len(series.chunks) // samples, 1)] if samples else series.chunks
    parts = [value, series, series.name, series.chunks, series.tail]
    parts += filter(None, (series.source, series.labels, *series.labels, series.rules))
    parts += (each for rule in series.rules for each in (rule, rule.destination, rule.aggregate))
    weight = len(series.chunks) / max(len(chunks), 1)
    return [*((getsizeof(each), 1) for each in parts), *((getsizeof(each), weight) for each in chunks)]


def _free(value: TimeSeries, count: int) -> Iterator[bool]:
    while value.root.chunks:
        del value.root.chunks[-count:]
        yield True


def _defragment(value: TimeSeries, mover: Mover, position: list[int]) -> bool:
    series = value.root
    for index in range(position.pop() if position else 0, len(series.chunks)):
        mover.move_item(series.chunks, index)
        if mover.is_spent():
            position.append(index + 1)
            return False
    mover.move_attribute(series, "tail")
    return True


declare(
    TimeSeries,
    ValueType(
        name=b"TSDB-TYPE",
        rdb_version=8,
        readable_versions=(7, 8),
        load=lambda version, fields: load_fields(rdb.loader(version), fields),
        loader=rdb.loader,
        save=lambda value: rdb.save(value.root),
        copy=_copy,
        digest=_digest,
        # RedisTimeSeries leaves the rules out of DUMP.
        matches=lambda value, other: _content_digest(value.root) == _content_digest(other.root),
        size=_allocations,
        free=_free,
        defragment=_defragment,
        commands=_commands,
        checks_size=True,
        new_index=LabelIndex,
    ),
)
