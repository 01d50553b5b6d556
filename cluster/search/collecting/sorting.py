"""Selects the first results of a query by key, by a field, or by a computed value.

Ties are broken by key, in the direction of the sort. Documents without a value come last in both directions.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from heapq import merge
from itertools import islice
from typing import TYPE_CHECKING, Any, TypeAlias

from pyroaring import BitMap

from starling.cluster.search.collecting.loading import Loader, number_in, path_reader
from starling.cluster.search.fields.numeric import NumericIndex
from starling.cluster.search.fields.sort_texts import SortTexts
from starling.cluster.search.schema import Field
from starling.cluster.search.steps import Steps

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot

_Row: TypeAlias = tuple[Any, bytes, int]
"""A value, a key and an id."""

_IDS_PER_STEP = 1024
_LOADS_PER_STEP = 128
_FIRST_IDS = 32
"""The first batch is small, because all of it is sorted."""
_LOOKUP_COST = 3
"""Sorting an id costs about as much as passing so many others in a numeric index."""


class Order:
    """`value_of` gives an id's value or None, and is None to sort by key. `numbers` has the same order."""

    def __init__(
        self,
        value_of: Callable[[int], Any] | None,
        is_descending: bool = False,
        ids_per_step: int = _IDS_PER_STEP,
        numbers: NumericIndex | None = None,
    ) -> None:
        self.value_of, self.is_descending = value_of, is_descending
        self.ids_per_step, self.numbers = ids_per_step, numbers


def field_order(snapshot: Snapshot, field: Field, is_descending: bool) -> Order:
    index = snapshot.fields[field.name]
    if isinstance(index, NumericIndex) and ("NOINDEX" not in field.flags or "SORTABLE" in field.flags):
        return Order(index.first, is_descending, numbers=index)
    load = _text_loader(snapshot, field)
    if field.name in snapshot.sort_texts:
        return Order(snapshot.sort_texts[field.name].reader(load), is_descending)
    if field.kind == "NUMERIC":
        return Order(lambda id_: number_in(load(id_)), is_descending, _LOADS_PER_STEP)
    return Order(load, is_descending, _LOADS_PER_STEP)


def _text_loader(snapshot: Snapshot, field: Field) -> Loader:
    texts, identifier = SortTexts(field), field.identifier
    if snapshot.schema.is_json:
        matches_of = path_reader(snapshot, identifier)
        return lambda id_: texts.from_json(matches_of(id_))
    value_of: Callable[[int], Any] = snapshot.value
    return lambda id_: (text := value_of(id_).get(identifier)) and texts.from_hash(text)


def first_ids(keys: list[bytes], ids: BitMap, count: int, order: Order) -> Steps[list[int]]:
    """Returns the first `count` ids, which must be positive. Nobody may change `ids` meanwhile."""
    if len(ids) == 1:
        return [ids.min()]
    if order.numbers and count * len(keys) < _LOOKUP_COST * len(ids) * (len(ids) - count):
        ids = yield from order.numbers.leading(ids, count, order.is_descending)
    best = yield from _first_with_values(keys, ids, count, order)
    if len(best) < min(count, len(ids)):
        by_key = Order(None, order.is_descending)
        best += yield from _first_with_values(keys, ids - BitMap(best), count - len(best), by_key)
    return best


def best_ids(keys: list[bytes], ids: BitMap, scores: dict[int, float], count: int) -> Steps[list[int]]:
    """Like first_ids(), for the highest scores. Ids without a score are left out."""
    if len(scores) > 2 * _FIRST_IDS:
        scored = BitMap(scores) if len(scores) < len(ids) else ids
        return (yield from first_ids(keys, scored, count, Order(lambda id_: -scores[id_])))
    return _by_score(keys, scores)[:count]


def _by_score(keys: list[bytes], scores: dict[int, float]) -> list[int]:
    rows = [(-score, keys[id_], id_) for id_, score in scores.items()]
    rows.sort()
    return [row[2] for row in rows]


def _first_with_values(keys: list[bytes], ids: BitMap, count: int, order: Order) -> Steps[list[int]]:
    """Keeps one sorted run of the best rows, whose last one rejects most others. If that run would be too
    long to sort in a step, it makes several, and merges them.
    """
    remaining = ids.to_array()
    if order.is_descending:  # Values tend to grow with the ids, and it is best to see the winners early.
        remaining.reverse()
    runs: list[list[_Row]] = []
    run: list[_Row] = []
    at = 0
    while at < len(remaining):
        if at >= order.ids_per_step:
            yield
        if len(run) > _IDS_PER_STEP:
            runs.append(run)
            run = []
        some = remaining[at : at + min(2 * at + _FIRST_IDS, order.ids_per_step)]
        at += len(some)
        run += _rows_before(run[-1] if len(run) == count else None, keys, some, order)
        run.sort(reverse=order.is_descending)
        del run[count:]
    if not runs:
        return [row[2] for row in run]
    best: list[int] = []
    rows = islice(merge(*runs, run, reverse=order.is_descending), count)
    while more := [row[2] for row in islice(rows, _IDS_PER_STEP)]:
        best += more
        yield
    while runs:  # Freeing all rows at once would delay other clients.
        runs.pop().clear()
        yield
    return best


def _rows_before(last: _Row | None, keys: list[bytes], ids: Any, order: Order) -> list[_Row]:
    rows, value_of, is_descending = [], order.value_of, order.is_descending
    bound: Any
    bound, bound_key, _ = last or (None, b"", 0)
    if value_of is None:
        return _keys_before(bound, keys, ids, is_descending)
    for id_ in ids:
        value = value_of(id_)
        if value is not None and (
            bound is None or (keys[id_] > bound_key if value == bound else value > bound) == is_descending
        ):
            rows.append((value, keys[id_], id_))
    return rows


def _keys_before(
    bound: bytes | None, keys: list[bytes], ids: Sequence[int], is_descending: bool
) -> list[_Row]:
    some = [keys[ids[at]] for at in range(len(ids))]  # In a loop of their own, the cache misses overlap.
    return [
        (some[at], b"", ids[at])
        for at in range(len(some))
        if bound is None or (some[at] > bound) == is_descending
    ]
