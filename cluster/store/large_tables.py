"""Reads the members of a large set, sorted set or hash for large_reads.py, in a loop that is compiled."""

from __future__ import annotations

from typing import Any

from starling.cluster.store.values.field_table import FieldTable
from starling.cluster.store.values.ranking import Ranking
from starling.protocol.nan import is_nan
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload, UnexpectedEnd
from starling.protocol.rdb.records import FIELD_EXPIRY_MAX_MS
from starling.protocol.rdb.source import Source


def add_arrived(source: Source, table: Any, kind: int, left: int, earliest_ms: int) -> int:
    """Adds up to `left` members, and returns how many of them have yet to arrive."""
    is_set, is_sorted_set, is_hash = kind == codes.SET, kind == codes.ZSET_2, kind == codes.HASH
    is_valkey, start = kind == codes.VALKEY_HASH_2, source.position
    try:
        while left:
            if is_set:
                table.add(source.string())
            elif is_sorted_set:
                _add_scored(source, table)
            elif is_hash:
                _add_field(source, table)
            elif is_valkey:
                _add_valkey_field(source, table)
            else:
                _add_expiring_field(source, table, earliest_ms)
            left, start = left - 1, source.position
    except UnexpectedEnd:
        source.position = start
    return left


# These are retried if the input ends, so they change nothing before their last read.


def _add_scored(source: Source, table: Ranking) -> None:
    member, score = source.string(), source.double()
    if is_nan(score):
        raise CorruptPayload("Zset with NAN score detected")
    table.set_score(member, score)


def _add_field(source: Source, table: FieldTable) -> int:
    field = source.string()
    return table.set_value(field, source.string())


def _add_expiring_field(source: Source, table: FieldTable, earliest_ms: int) -> None:
    delta, index = source.length(), _add_field(source, table)
    if delta:
        _expire(table, index, earliest_ms + delta - 1)


def _add_valkey_field(source: Source, table: FieldTable) -> None:
    field, value, at_ms = source.string(), source.string(), source.int64()
    index = table.set_value(field, value)
    if at_ms != -1:
        _expire(table, index, min(at_ms or 1, FIELD_EXPIRY_MAX_MS))


def _expire(table: FieldTable, index: int, at_ms: int) -> None:
    if not 0 < at_ms <= FIELD_EXPIRY_MAX_MS:
        raise CorruptPayload("hash field expiry out of range")
    table.set_expiry(index, at_ms)
