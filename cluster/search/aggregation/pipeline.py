"""Checks the stages of a request, and runs them as a chain of generators.

Rows pass through one at a time, so only GROUPBY, SORTBY and the result hold memory.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from itertools import product
from random import Random
from typing import TYPE_CHECKING, Any, TypeAlias

from pyroaring import BitMap

from starling.cluster.search.aggregation.cursors import Batch, Result
from starling.cluster.search.aggregation.expressions import Expression, Parser
from starling.cluster.search.aggregation.grouping import Grouping
from starling.cluster.search.aggregation.ordering import limit, sort
from starling.cluster.search.aggregation.reading import ABSENT, Reader, reader
from starling.cluster.search.aggregation.reducers import AnyReducer, make_reducer
from starling.cluster.search.aggregation.replies import MAX_ROWS, pack
from starling.cluster.search.aggregation.request import Apply, Arrange, Group, Load, Request
from starling.cluster.search.aggregation.values import (
    ID,
    PIECES,
    Items,
    Row,
    Rows,
    identity,
    printable,
    shown_as,
    size_of,
)
from starling.cluster.search.bitmaps import bitmap_of
from starling.cluster.search.budget import BYTES_PER_WORK, Budget
from starling.cluster.search.collecting.loading import whole_reader
from starling.cluster.search.collecting.sorting import Order, first_ids
from starling.cluster.search.planner import Found, find
from starling.cluster.search.query.parser import parse_query
from starling.cluster.search.query.tree import Nearest, Node
from starling.cluster.search.ranking.scorers import scored_kinds
from starling.cluster.search.ranking.scoring import Ranking
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.schema import Schema

Groups: TypeAlias = "dict[tuple[Any, ...], list[Any]]"
"""The states of each group's reducers."""

_GROUP_BYTES = 200
"""For a group, and again for the state of each of its reducers."""
_UNCOUNTED_BYTES = 128
"""Only one row passes through at a time, so its small values need no accounting."""


class Pipeline:
    """A subclass provides the first rows, and reads their documents."""

    def __init__(self, schema: Schema, request: Request, budget: Budget, rng: Random) -> None:
        self._schema = schema
        self._request = request
        self._budget = budget
        self._rng = rng
        self._total = 0
        self._last_key: bytes | None = None
        self._counter: Rows | None = None
        """The stage that counts the rows of the last FILTER, until it has seen them all."""
        self._failure: bytes | None = None
        """The error of a counted stage. It ends the query only if the result needs the row."""
        # These describe the end of the chain while it is built.
        self._rows: Rows = iter(())
        self._names: set[bytes] = set()
        self._implicit: set[bytes] = set()
        """The names that were read without a LOAD, and that a later LOAD reads again."""
        self._has_documents = True
        self._has_loaded_all = self._is_sorted = False

    def _reader(self, path: bytes | None, *, is_implicit: bool = False) -> Reader:
        """Without a path, it reads all names and values."""
        raise NotImplementedError

    def _add_stages(self) -> Steps[None]:
        for at, stage in enumerate(self._request.stages):
            is_counted = at in self._request.counted and self._runs_next_stage()
            if isinstance(stage, Load):
                self._add_load(stage)
            elif isinstance(stage, Apply):
                yield from self._add_apply(stage, is_counted=is_counted)
                if is_counted and at == self._request.counted[-1]:
                    self._counter = self._count(self._rows)
                    self._rows = self._needed(self._counter)
            elif isinstance(stage, Group):
                self._add_group(stage)
            else:
                self._add_arrange(stage)

    def _runs_next_stage(self) -> bool:
        """In a sharded cluster, a stage runs either on the shards or on the entry node."""
        return True

    def _result(self, keys: list[bytes] | None) -> Steps[Result]:
        """The result's total counts the matches, the groups of the last GROUPBY, or a FILTER's rows."""
        try:
            yield from self._add_stages()
            if self._request.only_counts:  # The groups are counted before the first row comes out.
                self._rows = iter(()) if self._has_documents else limit(self._rows, 1, 0)
            # As in Redis, a cursor skips deleted keys unless its rows were grouped or sorted.
            skips = self._request.cursor_count is not None and self._has_documents and not self._is_sorted
            result = yield from pack(self._rows, self._budget, keys if skips else None)
            yield from self._count_rest()
        finally:
            # The generators refer to this object, and the cycle would keep their rows.
            self._rows, self._counter = iter(()), None
        result.total, result.last_key = self._total, self._last_key
        return result

    def _add_load(self, stage: Load) -> None:
        if not self._has_documents:
            raise CommandError("LOAD cannot be applied after projectors or reducers")
        if stage.paths is None:
            self._has_loaded_all = True
            self._rows = self._load_all(self._rows, self._reader(None), self._names - self._implicit)
        else:
            kept = self._names - self._implicit
            self._read(
                {name: path for name, path in stage.paths.items() if name not in kept}, is_implicit=False
            )
            self._implicit -= stage.paths.keys()

    def _read(self, paths: dict[bytes, bytes], *, is_implicit: bool) -> None:
        readers = [(name, self._reader(path, is_implicit=is_implicit)) for name, path in paths.items()]
        if readers:
            self._names.update(paths)
            self._rows = self._load(self._rows, readers)

    def _require(self, names: Iterable[bytes], error: str) -> None:
        """Loads the schema's fields on first use. After `LOAD *`, any field of a hash may exist."""
        missing = {name: name for name in names if name not in self._names}
        takes_any = self._has_loaded_all and not self._schema.is_json
        for name in missing:
            if not self._has_documents or not (takes_any or name in self._schema.by_name):
                raise CommandError(error.format(printable(name)))
        self._read(missing, is_implicit=True)
        self._implicit.update(missing)

    def _add_apply(self, stage: Apply, *, is_counted: bool) -> Steps[None]:
        parser = Parser(stage.text, self._budget)
        expression = yield from parser.parse()
        self._require(parser.names, "Property `{}` not loaded nor in pipeline")
        self._rows = self._apply(self._rows, expression, stage.name, parser.tokens, is_counted)
        if stage.name is not None:
            self._names.add(stage.name)
            self._implicit.discard(stage.name)

    def _add_group(self, stage: Group) -> None:
        self._require(stage.names, "No such property `{}`")
        reducers = [make_reducer(each, self._budget, self._rng) for each in stage.reducers]
        needed = (name for each in reducers for name in each.names)
        self._require(needed, "Property `{}` not present in document or pipeline")
        self._names, self._has_documents = set(), False
        for name in stage.names + [each.name for each in stage.reducers]:
            if name in self._names:
                raise CommandError(f"Property `{printable(name)}` specified more than once")
            self._names.add(name)
        self._rows = self._reduce(self._grouped(self._rows, stage.names, reducers), stage, reducers)

    def _add_arrange(self, stage: Arrange) -> None:
        if stage.keys is not None:
            self._require((name for name, _ in stage.keys), "Property `{}` not loaded nor in schema")
            self._is_sorted = True
        self._rows = self._arranged(self._rows, stage)

    def _arranged(self, rows: Rows, stage: Arrange) -> Rows:
        if stage.keys is not None:
            rows = sort(rows, stage.keys, stage.end(), self._budget)
        return limit(rows, stage.offset, stage.end() - stage.offset)

    def _load(self, rows: Rows, readers: list[tuple[bytes, Reader]]) -> Rows:
        budget, work = self._budget, 5 if self._schema.is_json else 1
        for row in rows:
            row_bytes = 0
            if row is not None:
                id_ = _id_of(row)
                for name, read in readers:
                    size_bytes = 0
                    if (value := read(id_)) is not ABSENT:
                        row[name] = value
                        if (size_bytes := size_of(value)) > _UNCOUNTED_BYTES:
                            budget.hold(size_bytes)
                            row_bytes += size_bytes
                    if budget.should_yield(work + size_bytes // BYTES_PER_WORK):
                        yield None
            yield row
            if row_bytes:
                budget.free(row_bytes)

    def _load_all(self, rows: Rows, read: Reader, kept: set[bytes]) -> Rows:
        for row in rows:
            if row is not None:
                flat = read(_id_of(row))
                for name, text in zip(flat[::2], flat[1::2], strict=True):
                    if name not in kept:
                        row[name] = shown_as(old, text) if isinstance(old := row.get(name), float) else text
                    if self._budget.should_yield(1 + len(text) // BYTES_PER_WORK):
                        yield None
            yield row

    def _apply(
        self, rows: Rows, expression: Expression, name: bytes | None, work: int, is_counted: bool
    ) -> Rows:
        budget = self._budget
        for row in rows:
            if row is None or budget.should_yield(work):
                yield None
            if row is None:
                continue
            try:
                value = expression(row)
            except CommandError as error:
                if not is_counted:
                    raise
                self._failure = error.reply
                yield None
                continue
            if name is not None:
                row[name] = value
                budget.hold(size_bytes := size_of(value))
                yield row
                budget.free(size_bytes)
            elif value:
                yield row

    def _count(self, rows: Rows) -> Rows:
        count = 0
        for row in rows:
            count += row is not None
            yield row
        self._total, self._counter = count, None

    def _needed(self, rows: Rows) -> Rows:
        """Passes on the counted rows up to the end of a cursor's batch."""
        for row in rows:
            if self._last_key is not None:
                return
            if self._failure is not None:
                raise CommandError(self._failure)
            yield row

    def _count_rest(self) -> Steps[None]:
        """Counts the rows beyond a LIMIT or a batch. One whose expression fails has not passed the FILTER."""
        for row in self._counter or ():
            if row is None:
                yield

    def _grouped(self, rows: Rows, names: list[bytes], reducers: list[AnyReducer]) -> Steps[Groups]:
        budget, work = self._budget, 1 + len(names) + len(reducers)
        groups: Groups = {}
        for row in rows:
            if row is None:
                yield None
                continue
            for key in _group_keys(row, names):
                states = groups.get(key)
                if states is None:
                    states = groups[key] = self._new_states(key, len(reducers))
                pieces: Any = row.get(PIECES)
                for at, reducer in enumerate(reducers):
                    if pieces is None:
                        states[at] = reducer.add(states[at], row)
                    elif pieces[at] is not None:
                        states[at] = reducer.merge(states[at], pieces[at])
                if budget.should_yield(work):
                    yield None
        return groups

    def _new_states(self, key: tuple[Any, ...], count: int) -> list[Any]:
        self._budget.hold(_GROUP_BYTES * (1 + count) + sum(map(size_of, key)))
        return [None] * count

    def _reduce(self, grouping: Steps[Groups], stage: Group, reducers: list[AnyReducer]) -> Rows:
        budget, work = self._budget, 1 + len(stage.names) + len(reducers)
        groups = yield from grouping
        self._total = len(groups)
        for key, states in groups.items():
            row = dict(zip(stage.names, key, strict=True))
            for each, reducer, state in zip(stage.reducers, reducers, states, strict=True):
                row[each.name] = reducer.empty if state is None else (yield from reducer.finish(state))
                if budget.should_yield(1):
                    yield None
            states.clear()
            yield row
            if budget.should_yield(work):
                yield None


class LocalPipeline(Pipeline):
    """Its rows are the matches in a snapshot."""

    def __init__(self, snapshot: Snapshot, request: Request, rng: Random, batch: Batch | None) -> None:
        super().__init__(snapshot.schema, request, snapshot.budget, rng)
        self._snapshot, self._batch = snapshot, batch

    def run(self, query: bytes) -> Steps[Result]:
        yield from self._find(query)
        return (yield from self._result(self._snapshot.keys))

    def _find(self, query: bytes) -> Steps[Node]:
        request = self._request
        tree = parse_query(query, self._schema, request.options)
        kinds = scored_kinds(request.options.scorer) if request.adds_scores else ()
        found = yield from find(self._snapshot, tree, request.options, kinds)
        self._total = len(found.ids)
        self._names = {*found.distances, *([b"__score"] if request.adds_scores else [])}
        self._rows = self._matches(tree, found)
        return tree

    def _reader(self, path: bytes | None, *, is_implicit: bool = False) -> Reader:
        snapshot, dialect = self._snapshot, self._request.options.dialect
        if path is None:
            return whole_reader(snapshot, dialect)
        return reader(snapshot, path, dialect, is_implicit=is_implicit, keeps_text=self._has_loaded_all)

    def _matches(self, tree: Node, found: Found) -> Rows:
        snapshot, request = self._snapshot, self._request
        snapshot.needed, distances = found.ids, list(found.distances.items())
        grouping, matches = Grouping(snapshot), found.ids
        if not (distances or request.adds_scores) and grouping.applies_to(request, len(matches)):
            matches = yield from grouping.rows(matches)
        ids = yield from self._ordered(tree, found, matches)
        batch = None if isinstance(tree, Nearest) else self._batch
        counts_all = bool(batch and batch.after is None and request.counted)
        snapshot.needed = matches if counts_all or len(ids) == len(matches) else bitmap_of(ids)
        scores: dict[int, float] = {}
        if request.adds_scores and ids:
            ranking = Ranking(snapshot, request.options.scorer)
            yield from ranking.prepare(tree, found)
            scores = yield from ranking.scores_by_id(snapshot.needed)
        for id_ in ids if batch is None else self._batched(ids, batch, matches if counts_all else None):
            row: Row = {ID: float(id_)}
            for name, by_id in distances:
                if id_ in by_id:
                    row[name] = float(by_id[id_])
            if scores:
                row[b"__score"] = scores[id_]
            if id_ in grouping.pieces:
                row[PIECES] = grouping.pieces[id_]  # type: ignore[assignment]
            yield row
            if self._budget.should_yield(1 + len(distances)):
                yield None

    def _ordered(self, tree: Node, found: Found, matches: BitMap) -> Steps[list[int]]:
        """Ids differ between nodes, so the rows start in the order of their keys, or of a KNN's distances."""
        if isinstance(tree, Nearest):
            return list(found.distances[tree.distance_name])
        if not matches:
            return []
        count = self._batch.matches + 1 if self._batch else self._needed_matches(len(matches))
        after = self._batch.after if self._batch else None
        return (yield from first_ids(self._snapshot.keys, matches, count, Order(None), self._budget, after))

    def _batched(self, ids: list[int], batch: Batch, counted: BitMap | None) -> Iterator[int]:
        """The later stages have counted a row's memory by the time that they ask for the next. The rest of
        the `counted` ids follow the batch, only for the total.
        """
        end_bytes = self._budget.held_bytes + batch.size_bytes
        for at, id_ in enumerate(ids):
            if at == batch.matches or (
                at > (self._request.cursor_count or 0) and self._budget.held_bytes > end_bytes
            ):
                self._last_key = self._snapshot.keys[ids[at - 1]]
                if counted is not None:
                    yield from counted - bitmap_of(ids[:at])
                return
            yield id_

    def _needed_matches(self, count: int) -> int:
        """Returns fewer if a LIMIT comes before every stage that drops or reorders rows."""
        for stage in self._request.stages:
            if isinstance(stage, Arrange) and stage.keys is None:
                return min(count, stage.end())
            if not isinstance(stage, Load) and not (isinstance(stage, Apply) and stage.name is not None):
                break
        return count


def _id_of(row: dict[bytes, Any]) -> Any:
    id_ = row[ID]
    return int(id_) if type(id_) is float else id_


def _group_keys(row: Row, names: list[bytes]) -> Iterable[tuple[Any, ...]]:
    """A row with lists belongs to a group for each combination of their elements."""
    values, has_lists = [], False
    for name in names:
        values.append(identity(row.get(name)))
        has_lists = has_lists or type(values[-1]) is Items
    if not has_lists:
        return (tuple(values),)
    choices = [(value or (None,)) if isinstance(value, Items) else (value,) for value in values]
    if math.prod(map(len, choices)) > MAX_ROWS:
        raise CommandError(f"A row may belong to at most {MAX_ROWS} groups")
    return product(*choices)
