"""Stores the rows of a result, and builds replies from them.

A stored row is one marshalled string: it is compact, its size is exact, and it fits both RESP versions.
"""

from __future__ import annotations

import marshal
from collections import deque

from starling.cluster.search.aggregation.budget import BYTES_PER_WORK, Budget
from starling.cluster.search.aggregation.cursors import Result
from starling.cluster.search.aggregation.values import ID, Items, Rows, to_reply
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import MapReply, Reply, Status
from starling.protocol.resp.writer import encoded

MAX_ROWS = 1_000_000
"""In one reply. A cursor can have more."""
_PACKED_BYTES = 48
_BYTES_PER_STEP = 32_768
_FIELDS, _VALUES = Status(b"extra_attributes"), Status(b"values")


def pack(rows: Rows, budget: Budget) -> Steps[Result]:
    result = Result(0, deque(), 0)
    for row in rows:
        if row is None:
            yield
            continue
        row.pop(ID, None)
        flat: list[Reply] = []
        for name, value in row.items():
            flat += (
                name,
                (yield from _list_reply(value, budget)) if isinstance(value, Items) else to_reply(value),
            )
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


def take_reply(result: Result, count: int, protocol: int, *, encodes: bool) -> Steps[Reply]:
    """Removes up to `count` rows from the result. With `encodes`, the steps also encode them."""
    count = min(count, len(result.rows))
    if count > MAX_ROWS:
        raise CommandError(f"A reply may have at most {MAX_ROWS} rows: use LIMIT or WITHCURSOR")
    rows: list[Reply] = []
    step_bytes = 0
    for _ in range(count):
        packed = result.rows.popleft()
        result.size_bytes -= _PACKED_BYTES + len(packed)
        flat = marshal.loads(packed)
        row = flat if protocol == 2 else {_FIELDS: MapReply(flat), _VALUES: []}
        rows.append(encoded(row, protocol) if encodes else row)
        step_bytes += _PACKED_BYTES + len(packed)
        if step_bytes > _BYTES_PER_STEP:
            step_bytes = 0
            yield
    if protocol == 2:
        return [result.total, *rows]
    return {
        Status(b"attributes"): [],
        Status(b"total_results"): result.total,
        Status(b"format"): Status(b"STRING"),
        Status(b"results"): rows,
        Status(b"warning"): [],
    }
