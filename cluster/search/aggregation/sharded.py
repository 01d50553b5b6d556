"""Splits a pipeline between the shards and the entry node.

Both build the whole chain of stages, and cut it at the same point: inside the first GROUPBY, SORTBY or LIMIT,
at the end if there is none, and at the start for a KNN query. The shards run what comes before the cut.

A shard's part is a header, and then records in the order of their RANK. So the entry node meets the rows,
groups and errors in the same order as a single node. A record has one of these forms:

- rank, a row's names, its values, and what each reader after the cut finds in its document
- rank of a group's first row, the group's values, and reducer numbers that alternate with pieces of states
- rank, error message
"""

from __future__ import annotations

from collections.abc import Iterator
from heapq import merge
from math import inf
from operator import itemgetter
from random import Random
from typing import TYPE_CHECKING, Any

from starling.cluster.search.aggregation import records
from starling.cluster.search.aggregation.cursors import Batch, Result
from starling.cluster.search.aggregation.ordering import limit, sort
from starling.cluster.search.aggregation.pipeline import Groups, LocalPipeline, Pipeline
from starling.cluster.search.aggregation.reading import ABSENT, Reader
from starling.cluster.search.aggregation.reducers import AnyReducer
from starling.cluster.search.aggregation.request import Arrange, Request
from starling.cluster.search.aggregation.values import ID, RANK, Rows, identity, size_of
from starling.cluster.search.budget import BYTES_PER_WORK, Budget
from starling.cluster.search.collecting.pages import DAMAGED
from starling.cluster.search.query.tree import Nearest
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.schema import Schema

_FORMAT = 1
"""It must change with the cut, the order of the readers and the pieces of the reducers."""
_CHUNK_BYTES = 32_768
_PIECES_PER_RECORD = 64
_READ_WORK = 5


class ShardPipeline(LocalPipeline):
    def __init__(self, snapshot: Snapshot, request: Request, rng: Random, batch: Batch | None) -> None:
        super().__init__(snapshot, request, rng, batch)
        self._sending: Steps[None] | None = None
        """Runs the chain up to the cut, once that is known."""
        self._late_readers: list[Reader] = []
        self._rank: Any = None
        """That of the latest match."""
        self._has_lost_count = False
        self._group_ranks: list[bytes] = []
        self._chunks: list[bytes] = []
        self._out = bytearray()

    def part(self, query: bytes) -> Steps[list[bytes]]:
        tree = yield from self._find(query)
        names, nearest = sorted(self._names), tree if isinstance(tree, Nearest) else None
        self._rows = self._ranked(self._rows, nearest)
        if nearest:
            self._sending = self._send_rows(self._rows)
        try:
            yield from self._add_stages()
            yield from self._send_all()
            yield from self._count_rest()
        finally:
            self._rows, self._sending, self._counter = iter(()), None, None
        chunks, header = [*self._chunks, bytes(self._out)], bytearray()
        size_bytes, count = sum(map(len, chunks)), nearest and nearest.count
        records.write((_FORMAT, size_bytes, self._total, names, count, self._last_key), header)
        return [bytes(header), *chunks]

    def _send_all(self) -> Steps[None]:
        request = self._request
        if request.only_counts and self._has_documents and (self._counter or not request.counted):
            return
        try:
            yield from self._sending or self._send_rows(self._rows)
        except CommandError as error:
            if self._rank is None or self._has_lost_count:
                raise
            # Another shard may fail at an earlier row, or a LIMIT may end the result before this one.
            records.write((self._rank, error.reply), self._out)

    def _runs_next_stage(self) -> bool:
        return self._sending is None

    def _count(self, rows: Rows) -> Rows:
        try:
            yield from super()._count(rows)
        except CommandError:
            self._has_lost_count = True
            raise

    def _ranked(self, rows: Iterator[Any], nearest: Nearest | None) -> Rows:
        for row in rows:
            if row is not None:
                self._rank = self._snapshot.keys[int(row[ID])]
                if nearest:
                    distance = row[nearest.distance_name]
                    self._rank = (distance, 0, self._rank) if distance == distance else (inf, 1, self._rank)
                row[RANK] = self._rank
            yield row

    def _reader(self, path: bytes | None, *, is_implicit: bool = False) -> Reader:
        read = super()._reader(path, is_implicit=is_implicit)
        if self._sending:
            self._late_readers.append(read)
        return read

    def _arranged(self, rows: Rows, stage: Arrange) -> Rows:
        rows = super()._arranged(rows, Arrange(stage.keys, 0, stage.end()))
        if stage.keys is not None:
            rows = sort(rows, [(RANK, False)], stage.end(), self._budget)
        self._sending = self._sending or self._send_rows(rows)
        return rows

    def _grouped(self, rows: Rows, names: list[bytes], reducers: list[AnyReducer]) -> Steps[Groups]:
        grouping = super()._grouped(rows, names, reducers)
        self._sending = self._sending or self._send_groups(grouping, reducers)
        return grouping

    def _new_states(self, key: tuple[Any, ...], count: int) -> list[Any]:
        self._group_ranks.append(self._rank)
        return super()._new_states(key, count)

    def _send_rows(self, rows: Iterator[Any]) -> Steps[None]:
        budget = self._budget
        for row in rows:
            if row is None:
                yield
                continue
            id_, rank, late, late_bytes = int(row.pop(ID)), row.pop(RANK), [], 0
            for read in self._late_readers:
                late.append(value := read(id_))
                size_bytes = sum(map(size_of, value)) if type(value) is list else size_of(value)
                budget.hold(size_bytes)
                late_bytes += size_bytes
                if budget.should_yield(_READ_WORK + size_bytes // BYTES_PER_WORK):
                    yield
            budget.free(late_bytes)
            yield from self._send((rank, row.keys(), row.values(), late))

    def _send_groups(self, grouping: Steps[Groups], reducers: list[AnyReducer]) -> Steps[None]:
        groups = yield from grouping
        for rank, (key, states) in zip(self._group_ranks, groups.items(), strict=True):
            pieces: list[Any] = []
            for at, state in enumerate(states):
                for piece in () if state is None else reducers[at].pieces(state):
                    if len(pieces) == 2 * _PIECES_PER_RECORD:
                        yield from self._send((rank, key, pieces))
                        pieces = []
                    pieces += (at, piece)
            yield from self._send((rank, key, pieces))
            states.clear()

    def _send(self, record: tuple[Any, ...]) -> Steps[None]:
        records.write(record, self._out)
        if len(self._out) > _CHUNK_BYTES:
            self._chunks.append(bytes(self._out))
            self._out.clear()
            self._budget.hold(len(self._chunks[-1]))
            yield


class MergingPipeline(Pipeline):
    def __init__(self, schema: Schema, request: Request, budget: Budget, rng: Random) -> None:
        super().__init__(schema, request, budget, rng)
        self._parts: list[Iterator[Any]] = []
        self._is_cut = False
        self._late_readers = 0

    def run(self, parts: list[list[bytes]]) -> Steps[Result]:
        try:
            nearest = None
            for header, *chunks in parts:
                ((version, size_bytes, total, names, nearest, last_key),) = records.read([header])
                if version != _FORMAT or size_bytes != sum(map(len, chunks)):
                    raise ValueError("the part has another format or size")
                self._total += int(total)
                if last_key is not None:  # The other shards' rows beyond this key come again.
                    self._last_key = last_key if self._last_key is None else min(self._last_key, last_key)
                self._names.update(names)
                self._parts.append(records.read(chunks))
            if nearest is not None:
                self._total = min(self._total, int(nearest))
                self._rows = limit(self._cut(self._rows), 0, self._total)
            return (yield from self._result(None))
        except (ValueError, TypeError, IndexError, ArithmeticError):  # A record can have any shape.
            raise CommandError(DAMAGED) from None

    def _add_stages(self) -> Steps[None]:
        yield from super()._add_stages()
        self._rows = self._cut(self._rows)

    def _runs_next_stage(self) -> bool:
        return self._is_cut

    def _cut(self, rows: Rows) -> Rows:
        """The first call replaces the chain so far, which the shards have run."""
        was_cut, self._is_cut = self._is_cut, True
        return rows if was_cut else self._merge_rows()

    def _reader(self, path: bytes | None, *, is_implicit: bool = False) -> Any:  # noqa: ARG002
        at = self._late_readers
        self._late_readers += self._is_cut
        return lambda late: ABSENT if late[at] == ABSENT else late[at]

    def _arranged(self, rows: Rows, stage: Arrange) -> Rows:
        return super()._arranged(self._cut(rows), stage)

    def _grouped(self, rows: Rows, names: list[bytes], reducers: list[AnyReducer]) -> Steps[Groups]:
        was_cut, self._is_cut = self._is_cut, True
        return super()._grouped(rows, names, reducers) if was_cut else self._merge_groups(reducers)

    def _records(self) -> Iterator[Any]:
        for record in merge(*self._parts, key=itemgetter(0)):
            if self._last_key is not None and record[0] > self._last_key:
                return
            if type(record[1]) is bytes:
                raise CommandError(record[1])
            self._budget.work += size_of(record) // BYTES_PER_WORK
            yield record

    def _merge_rows(self) -> Rows:
        for _, names, values, late in self._records():
            row = dict(zip(names, values, strict=True))
            row[ID] = late
            yield row
            if self._budget.should_yield(1 + len(names)):
                yield None

    def _merge_groups(self, reducers: list[AnyReducer]) -> Steps[Groups]:
        groups: Groups = {}
        for _, values, pieces in self._records():
            key = tuple(map(identity, values))
            states = groups.get(key)
            if states is None:
                states = groups[key] = self._new_states(key, len(reducers))
            for at, piece in zip(map(int, pieces[::2]), pieces[1::2], strict=True):
                states[at] = reducers[at].merge(states[at], piece)
            if self._budget.should_yield(len(pieces)):
                yield
        return groups
