"""Stores the rows of a result, and builds replies from them.

A stored row is one marshalled string: it is compact, its size is exact, and it fits both RESP versions.
"""

from __future__ import annotations

import marshal
from collections import deque
from collections.abc import Callable
from typing import Any

from starling.cluster.search.aggregation.cursors import Result
from starling.cluster.search.aggregation.values import ID, Items, Rows, to_reply
from starling.cluster.search.budget import BYTES_PER_WORK, Budget
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.resp.types import MapReply, Reply, Status
from starling.protocol.resp.writer import encoded

MAX_ROWS = 1_000_000
"""In one reply. A cursor can have more."""
_PACKED_BYTES = 48
_ENCODED_BYTES = 64
"""A row needs so much more in a reply."""
_BYTES_PER_STEP = 32_768
_FIELDS, _VALUES = Status(b"extra_attributes"), Status(b"values")


def pack(rows: Rows, budget: Budget, keys: list[bytes] | None) -> Steps[Result]:
    """Each row ends with its document's key if `keys` is given, and otherwise with None."""
    result = Result(0, deque(), 0)
    for row in rows:
        if row is None:
            yield
            continue
        id_: Any = row.pop(ID, None)
        flat: list[Reply] = []
        for name, value in row.items():
            flat += (
                name,
                (yield from _list_reply(value, budget)) if isinstance(value, Items) else to_reply(value),
            )
        flat.append(None if keys is None else keys[int(id_)])
        packed = marshal.dumps(flat, 2)  # Later versions store a repeated value once, which hides its size.
        budget.hold(size_bytes := _PACKED_BYTES + len(packed))
        budget.work += len(row) + size_bytes // BYTES_PER_WORK
        result.rows.append(packed)
        result.size_bytes += size_bytes
    return result


def _list_reply(items: Items, budget: Budget) -> Steps[Reply]:
    reply = []
    for value in items:
        reply.append((yield from _list_reply(value, budget)) if isinstance(value, Items) else to_reply(value))
        if budget.should_yield(1):
            yield
    return reply


def take_reply(
    result: Result,
    count: int,
    protocol: int,
    budget: Budget,
    *,
    encodes: bool,
    database: Keyspace | None = None,
) -> Steps[Reply]:
    """Returns a reply of FT.AGGREGATE. See take_rows()."""
    row_of = _resp2_row if protocol == 2 else _resp3_row
    rows = yield from take_rows(result, count, protocol, budget, row_of, encodes=encodes, database=database)
    result.was_page_full = len(rows) == count
    if protocol == 2:
        return [result.total, *rows]
    return {
        Status(b"attributes"): [],
        Status(b"total_results"): result.total,
        Status(b"format"): Status(b"STRING"),
        Status(b"results"): rows,
        Status(b"warning"): [],
    }


def _resp2_row(flat: list[Reply]) -> Reply:
    return flat


def _resp3_row(flat: list[Reply]) -> Reply:
    return {_FIELDS: MapReply(flat), _VALUES: []}


def take_rows(
    result: Result,
    count: int,
    protocol: int,
    budget: Budget,
    row_of: Callable[[list[Reply]], Reply],
    *,
    encodes: bool,
    database: Keyspace | None = None,
) -> Steps[list[Reply]]:
    """Removes up to `count` rows from the result, and skips those whose key is no longer in `database`. With
    `encodes`, the steps also encode them. The reply takes over its rows' memory, so it is never refused.
    """
    if min(count, len(result.rows)) > MAX_ROWS:
        raise CommandError(f"A reply may have at most {MAX_ROWS} rows: use LIMIT or WITHCURSOR")
    rows: list[Reply] = []
    step_bytes = 0
    while result.rows and len(rows) < count:
        packed = result.rows.popleft()
        result.size_bytes -= _PACKED_BYTES + len(packed)
        flat = marshal.loads(packed)
        key = flat.pop()
        if key is None or database is None or _exists(database, key):
            row = row_of(flat)
            rows.append(encoded(row, protocol) if encodes else row)
            budget.add(_ENCODED_BYTES)
        step_bytes += _PACKED_BYTES + len(packed)
        if step_bytes > _BYTES_PER_STEP:
            step_bytes = 0
            yield
    return rows


def _exists(database: Keyspace, key: bytes) -> bool:
    """Unlike Keyspace.exists(), it does not delete an expired key, because steps must not write."""
    entry = database.stored(key)
    return entry is not None and not 0 < entry.expire_ms < database.clock.now_ms
