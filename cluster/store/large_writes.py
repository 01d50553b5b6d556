"""Writes a large value to an RDB file in steps, after each of which the output can be passed on.

A collection gets the same bytes as from its write_rdb(), which writes all at once.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from starling.cluster.store.values.field_table import FieldTable
from starling.cluster.store.values.member_table import MemberTable
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.ranking import Ranking
from starling.cluster.store.values.scored_list import ScoredList
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.views import batch_size
from starling.protocol.rdb import codes
from starling.protocol.rdb.encode import CHUNK_BYTES
from starling.protocol.rdb.large_strings import write_string
from starling.protocol.rdb.writer import Writer
from starling.protocol.value_types import DeclaredValue

LARGE_BYTES = 1 << 20


def is_large(value: Any) -> bool:
    """Whether a value takes more than about LARGE_BYTES. A collection in one buffer never counts."""
    if isinstance(value, (bytes, bytearray)):
        return len(value) > LARGE_BYTES
    if not isinstance(value, Packed):
        return bool(value.exceeds(LARGE_BYTES))
    collection = value
    storage = collection.storage()
    return storage is not None and sum(storage.allocations()[1:]) > LARGE_BYTES


def write_large(writer: Writer, value: Any, kind: int) -> Iterator[None]:
    """Writes a large value other than a stream as the RDB type `kind`."""
    if kind == codes.STRING:
        yield from write_string(writer, value)
    elif kind == codes.LIST_QUICKLIST_2:
        yield from value.storage().write_nodes(writer, writer.plain_bytes)
    elif isinstance(value, DeclaredValue):
        yield from value.write_in_steps(writer)
    elif not value.is_converted():
        value.write_rdb(writer)  # A listpack cannot be split.
    else:
        table, written = value.storage(), 0
        earliest_ms = table.next_ms() if kind == codes.HASH_METADATA else 0
        if earliest_ms:
            writer.int64(earliest_ms)
        writer.length(len(table))
        while written < len(table):
            full = len(writer.out) + CHUNK_BYTES
            if kind == codes.SET:
                written = _write_members(writer, table, written, full)
            elif kind == codes.ZSET_2:
                written = _write_scores(writer, table, written, full, batch_size(value))
            else:
                written = _write_fields(
                    writer, table, written, full, earliest_ms, kind == codes.VALKEY_HASH_2
                )
            handle_signals()
            yield


# These write the members from `index` on until the output has `full` bytes, and return the next index.


def _write_members(writer: Writer, table: MemberTable, index: int, full: int) -> int:
    while index < table.count and len(writer.out) < full:
        writer.string(table.member_at(index))
        index += 1
    return index


def _write_scores(writer: Writer, table: Ranking, index: int, full: int, step: int) -> int:
    batch = ScoredList()
    while index < table.count and len(writer.out) < full:
        batch.clear()
        table.collect(batch, max(0, table.count - index - step), table.count - index)
        for at in range(batch.count - 1, -1, -1):
            writer.string(batch.member_at(at))
            writer.double(batch.score_at(at))
        index += batch.count
    return index


def _write_fields(
    writer: Writer, table: FieldTable, index: int, full: int, earliest_ms: int, is_valkey: bool
) -> int:
    while index < table.count and len(writer.out) < full:
        at_ms = table.expiry_at(index)
        if earliest_ms:
            writer.length(at_ms - earliest_ms + 1 if at_ms else 0)
        writer.string(table.member_at(index))
        writer.string(table.value_at(index))
        if is_valkey:
            writer.int64(at_ms or -1)
        index += 1
    return index
