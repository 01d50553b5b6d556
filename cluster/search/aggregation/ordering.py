"""The stages of SORTBY and LIMIT."""

from __future__ import annotations

from dataclasses import dataclass
from math import nan
from typing import Any

from starling.cluster.search.aggregation.values import Row, Rows, order_of, size_of
from starling.cluster.search.budget import Budget
from starling.cluster.search.steps import sorted_in_steps

_ROW_BYTES = 400
_LAST = (9, 0)


@dataclass(slots=True)
class _Reversed:
    key: Any

    def __lt__(self, other: _Reversed) -> Any:
        return other.key < self.key


def sort_key(row: Row, name: bytes, is_descending: bool) -> tuple[int, Any]:
    """A missing property comes last in both directions. So does NaN, the cosine distance of a zero vector."""
    value = row.get(name, nan)
    if value != value:
        return _LAST
    rank, key = order_of(value)
    if is_descending:
        return -rank, -key if isinstance(key, (float, int)) else _Reversed(key)
    return rank, key


def sort(rows: Rows, keys: list[tuple[bytes, bool]], wanted: int, budget: Budget) -> Rows:
    """Keeps about twice the wanted rows. As in Redis, ties are reversed if the last key is descending."""
    entries: list[Any] = []
    worst, direction = None, -1 if keys and keys[-1][1] else 1
    for position, row in enumerate(rows):
        if row is None:
            yield None
            continue
        budget.work += len(keys)
        key: tuple[Any, ...] = ()
        for name, is_descending in keys:
            key += sort_key(row, name, is_descending)
        key += (direction * position,)
        if worst is not None and worst < key:
            continue
        size_bytes = _ROW_BYTES + sum(map(size_of, row.values()))
        budget.hold(size_bytes)
        entries.append((*key, row, size_bytes))
        if len(entries) > 2 * wanted:
            entries = yield from sorted_in_steps(entries)
            while len(entries) > wanted:
                budget.free(entries.pop()[-1])
                if budget.should_yield(4):
                    yield None
            worst = entries[-1][:-2]
    entries = yield from sorted_in_steps(entries)
    entries.reverse()
    while entries:
        *_, row, size_bytes = entries.pop()
        budget.free(size_bytes)
        yield row
        if budget.should_yield(1):
            yield None


def limit(rows: Rows, offset: int, count: int) -> Rows:
    seen = 0
    for row in rows:
        seen += row is not None
        if row is None or seen > offset:
            yield row
        if seen == offset + count:
            return
