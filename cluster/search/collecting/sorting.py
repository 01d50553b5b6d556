"""Selects the first results of a query by score, by key or by a value. Those without one come last."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from pyroaring import BitMap

from starling.cluster.search.bitmaps import block_of
from starling.cluster.search.budget import Budget
from starling.cluster.search.collecting.best import Best, Row
from starling.cluster.search.collecting.loading import Loader, hash_reader, number_in, path_reader
from starling.cluster.search.fields.numeric import NumericIndex
from starling.cluster.search.fields.sort_texts import SortTexts
from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.indexing.stored_numbers import numbers_reader
from starling.cluster.search.ranking.scoring import Ranking
from starling.cluster.search.schema import Field
from starling.cluster.search.steps import Steps

_IDS_PER_STEP = 4096
_LOADS_PER_STEP = 128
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
    snapshot.require((field.name,))
    index = snapshot.fields[field.name]
    if isinstance(index, NumericIndex) and ("NOINDEX" not in field.flags or "SORTABLE" in field.flags):
        if not index.rounded:
            return Order(index.first, is_descending, numbers=index)
        return Order(_exact_first(snapshot, field, index), is_descending, _LOADS_PER_STEP, index)
    load = _text_loader(snapshot, field)
    if field.name in snapshot.sort_texts:
        return Order(snapshot.sort_texts[field.name].reader(load), is_descending)
    if field.kind == "NUMERIC":
        return Order(lambda id_: number_in(load(id_)), is_descending, _LOADS_PER_STEP)
    return Order(load, is_descending, _LOADS_PER_STEP)


def _exact_first(snapshot: Snapshot, field: Field, index: NumericIndex) -> Callable[[int], float | None]:
    numbers_of = numbers_reader(snapshot, field.name)
    return lambda id_: numbers_of(id_)[0] if id_ in index.rounded else index.first(id_)


def _text_loader(snapshot: Snapshot, field: Field) -> Loader:
    texts, identifier = SortTexts(field), field.identifier
    if snapshot.schema.is_json:
        matches_of = path_reader(snapshot, identifier)
        return lambda id_: texts.from_json(matches_of(id_))
    text_of = hash_reader(snapshot, identifier)
    return lambda id_: (text := text_of(id_)) and texts.from_hash(text)


def first_ids(
    keys: list[bytes], ids: BitMap, count: int, order: Order, budget: Budget, after: bytes | None = None
) -> Steps[list[int]]:
    """Returns the first `count` ids, which must be positive. An order by key can start `after` one."""
    if order.numbers and count * len(keys) < _LOOKUP_COST * len(ids) * (len(ids) - count):
        ids = yield from order.numbers.leading(ids, count, order.is_descending)
    count, size = min(count, len(ids)), order.ids_per_step
    best, starts = Best(keys, count, order.is_descending, budget), range(0, len(ids), size)
    # Values tend to grow with the ids, and it is best to see the winners early.
    for start in reversed(starts) if order.is_descending else starts:
        some = block_of(ids, start, size).to_array()
        if order.is_descending:
            some.reverse()
        if order.value_of is None:
            best.offer_keys(some, after)
        else:
            best.offer_values(some, order.value_of)
        if len(starts) > 1:
            yield from best.settle()
    first = yield from best.ids()
    if len(first) < count and order.value_of is not None:
        by_key = Order(None, order.is_descending)
        first += yield from first_ids(keys, ids - BitMap(first), count - len(first), by_key, budget)
    return first


def highest_scores(
    keys: list[bytes], ids: BitMap, count: int, ranking: Ranking, budget: Budget
) -> Steps[list[Row]]:
    """Like first_ids(), by score."""
    best = Best(keys, min(count, len(ids)), False, budget)  # noqa: FBT003 - a keyword is slow
    for start in range(0, len(ids), ranking.block_ids):
        if start:
            yield from best.settle()
        block = block_of(ids, start, ranking.block_ids)
        best.offer_scores(block.to_array(), (yield from ranking.scores(block)))
    return (yield from best.rows())
