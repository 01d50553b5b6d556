"""Combines the two rankings of FT.HYBRID, and feeds the result to the stages of an aggregation.

Each shard sends its own candidates, with what the stages read of them. The entry node then fuses all of those
as a single node fuses its own.
"""

from __future__ import annotations

from math import inf
from random import Random
from typing import TYPE_CHECKING, Any

from starling.cluster.search.aggregation.pipeline import LocalPipeline
from starling.cluster.search.aggregation.sharded import MergingPipeline, ShardPipeline
from starling.cluster.search.aggregation.values import ID, Row, Rows, size_of
from starling.cluster.search.budget import Budget
from starling.cluster.search.hybrid.candidates import DISTANCE, ROW_BYTES, TEXT_SCORE, candidates, tie_rank
from starling.cluster.search.hybrid.request import KEY, SCORE, Hybrid
from starling.cluster.search.query.tree import Everything, Node
from starling.cluster.search.steps import Steps, sorted_in_steps

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.schema import Schema


def _fused(rows: list[Any], hybrid: Hybrid, schema: Schema, budget: Budget) -> Steps[list[Row]]:
    """Returns those of the candidates that are among the best of either query, by combined score."""
    scores: dict[int, float] = {}
    for side, name, sign in ((hybrid.text, TEXT_SCORE, -1), (hybrid.vector, DISTANCE, 1)):
        values = {at: row.pop(name) for at, row in enumerate(rows) if name in row}
        best = (yield from _ranked(rows, values, sign, budget))[: side.count]
        for rank, at in enumerate(best, 1):
            score = _similarity(values[at], hybrid, schema) if name == DISTANCE else values[at]
            if name == TEXT_SCORE and hybrid.is_relative and score:
                score /= values[best[0]]
            if side.name is not None:
                rows[at][side.name] = score
            share = side.weight * score if hybrid.constant is None else 1 / (hybrid.constant + rank)
            scores[at] = scores.get(at, 0.0) + share
            rows[at][SCORE] = rows[at][hybrid.name] = scores[at]
            if budget.should_yield(1):
                yield
    return [rows[at] for at in (yield from _ranked(rows, scores, -1, budget))]


def _ranked(rows: list[Any], values: dict[int, float], sign: int, budget: Budget) -> Steps[list[int]]:
    """Sorts the positions of rows by their values. NaN, the cosine distance of a zero vector, comes last."""
    entries = []
    for at, value in values.items():
        entries.append((sign * value if value == value else inf, value != value, tie_rank(rows[at][KEY]), at))
        if budget.should_yield(1):
            yield
    return [entry[-1] for entry in (yield from sorted_in_steps(entries))]


def _similarity(distance: float, hybrid: Hybrid, schema: Schema) -> float:
    """It is 1 for the same vector, and for vectors of length 1 it is at least 0."""
    options = schema.by_name[hybrid.field_name].vector
    assert options is not None
    return 0.0 if distance != distance else 1 / (1 + distance) if options.metric == "L2" else 1 - distance / 2


class LocalHybrid(LocalPipeline):
    def __init__(self, snapshot: Snapshot, hybrid: Hybrid, rng: Random) -> None:
        super().__init__(snapshot, hybrid.request, rng, None)
        self._hybrid = hybrid

    def _find(self, _query: bytes) -> Steps[Node]:
        rows = yield from candidates(self._snapshot, self._hybrid)
        rows = yield from _fused(rows, self._hybrid, self._schema, self._budget)
        self._rows, self._total, self._names = _read(self._snapshot, rows), len(rows), self._hybrid.names()
        return Everything()


class ShardHybrid(ShardPipeline):
    def __init__(self, snapshot: Snapshot, hybrid: Hybrid, rng: Random) -> None:
        super().__init__(snapshot, hybrid.request, rng, None)
        self._hybrid = hybrid

    def _find(self, _query: bytes) -> Steps[Node]:
        rows = yield from candidates(self._snapshot, self._hybrid)
        self._names = self._hybrid.names()
        self._sending = self._send_rows(self._ranked(_read(self._snapshot, rows), None))
        return Everything()


def _read(snapshot: Snapshot, rows: list[Row]) -> Rows:
    """The first row is asked for once the stages have their readers. Each is dropped with what they load."""
    snapshot.needed = snapshot.matches
    rows.reverse()
    while rows:
        yield rows.pop()


class MergingHybrid(MergingPipeline):
    def __init__(self, schema: Schema, hybrid: Hybrid, budget: Budget, rng: Random) -> None:
        super().__init__(schema, hybrid.request, budget, rng)
        self._hybrid = hybrid

    def _add_stages(self) -> Steps[None]:
        rows: list[Any] = []
        for row in self._cut(self._rows):
            if row is None:
                yield
            else:
                rows.append(row)
                self._budget.hold(ROW_BYTES + size_of(row[ID]))
        rows = yield from _fused(rows, self._hybrid, self._schema, self._budget)
        self._rows, self._total = iter(rows), len(rows)
        yield from super()._add_stages()
