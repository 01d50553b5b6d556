"""Computes the rows of an FT.AGGREGATE request, on this node or on all shards, and for a cursor in batches.

It imports late, because a node without an index does not need those modules.
"""

from __future__ import annotations

__lazy_modules__ = [
    "starling.cluster.search.aggregation.pipeline",
    "starling.cluster.search.aggregation.request",
    "starling.cluster.search.aggregation.sharded",
    "starling.cluster.search.query.parser",
    "starling.cluster.search.ranking.counting",
]

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property, partial
from struct import Struct
from typing import TYPE_CHECKING, Final

from starling.cluster.commands.querying.slices import Calls
from starling.cluster.commands.search.access import IndexReader
from starling.cluster.commands.search.shards.fan_out import FanOut
from starling.cluster.commands.search.shards.share import Prepared
from starling.cluster.search.aggregation.cursors import Batch, Result
from starling.cluster.search.aggregation.pipeline import LocalPipeline
from starling.cluster.search.aggregation.request import parse_request
from starling.cluster.search.aggregation.sharded import MergingPipeline, ShardPipeline
from starling.cluster.search.budget import Budget
from starling.cluster.search.query.parser import parse_query
from starling.cluster.search.ranking.counting import needs_statistics
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError

if TYPE_CHECKING:
    from starling.cluster.search.aggregation.request import Request
    from starling.cluster.search.indexing.index import Index
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.steps import Steps

_FIRST_MATCHES: Final = 128
_ROW_BYTES_MIN: Final = 128
_TASK: Final = Struct("<2Q?")
"""A shard's task has the numbers of a Batch and whether it has a key, and then that key."""


class Aggregation:
    """`budget` counts the rows, and the caller closes it."""

    def __init__(self, ctx: Context, argv: list[bytes]) -> None:
        self.argv, self._rng, self._cursors = argv, ctx.server.random, ctx.server.queries.cursors
        self.budget = Budget(ctx.server.queries.memory)

    @cached_property
    def request(self) -> Request:
        return parse_request(self.argv[3:])

    def prepare(self, task: bytes, index: Index) -> Prepared:
        options, scored = self.request.options, None
        if self.request.adds_scores:
            tree = parse_query(self.argv[2], index.schema, options)
            scored = tree if needs_statistics(tree, options.scorer, is_shown=True) else None
        return Prepared(partial(self.part, task), options.timeout_ms, scored)

    def part(self, task: bytes, snapshot: Snapshot) -> Steps[list[bytes]]:
        batch = None
        if task:
            matches, size_bytes, has_key = _TASK.unpack_from(task)
            batch = Batch(task[_TASK.size :] if has_key else None, matches, size_bytes)
        return ShardPipeline(snapshot, self.request, self._rng, batch).part(self.argv[2])

    def rows(self, source: IndexReader | FanOut, earlier: Result | None = None) -> Calls[Result]:
        """Returns all rows. If they can stream, it returns more than fill a page with the `earlier` ones."""
        run: Callable[[Batch | None], Calls[Result]]
        run = partial(self._merged, source) if isinstance(source, FanOut) else partial(self._local, source)
        count = None
        with suppress(CommandError):  # The shards report it, unless the index is missing or forbidden.
            count = self.request.cursor_count if self.request.can_stream() else None
        if count is None:
            result = yield from run(None)
            self.budget.add(result.size_bytes)
            return result
        earlier = earlier or Result(0, deque(), 0, next_matches=_FIRST_MATCHES)
        result = Result(0, deque(), 0, earlier.last_key, earlier.next_matches)
        while True:
            matches, size_bytes = max(result.next_matches, count + 1), self._cursors.batch_bytes()
            batch = yield from run(Batch(result.last_key, matches, size_bytes))
            # Each batch looks at the keys of all matches, so batches grow as far as the memory allows.
            fitting = len(batch.rows) if batch.size_bytes > size_bytes // 2 else matches
            batch.next_matches = min(2 * fitting, size_bytes // _ROW_BYTES_MIN)
            if result.last_key is None:  # Only the first batch counts all rows that pass a FILTER.
                result.total = batch.total
            result.extend(batch)
            self.budget.hold(batch.size_bytes)
            if result.last_key is None or len(earlier.rows) + len(result.rows) > count:
                return result

    def _local(self, reader: IndexReader, batch: Batch | None) -> Calls[Result]:
        return reader.run(
            lambda snapshot: LocalPipeline(snapshot, self.request, self._rng, batch).run(self.argv[2])
        )

    def _merged(self, shards: FanOut, batch: Batch | None) -> Calls[Result]:
        after = None if batch is None else batch.after
        task = b"" if batch is None else _TASK.pack(batch.matches, batch.size_bytes, after is not None)
        parts = yield from shards.gather(task + (after or b""))
        pipeline = MergingPipeline(shards.schema(), self.request, shards.budget, self._rng)
        result = yield from pipeline.run([part.chunks for part in parts])
        shards.budget.close()
        return result
