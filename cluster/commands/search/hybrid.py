"""FT.HYBRID. It imports late, because a node without an index does not need those modules."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from starling.cluster.commands.querying.slices import Calls, run_steps
from starling.cluster.commands.search.access import IndexReader, find_index, search_command
from starling.cluster.commands.search.aggregate import open_cursor
from starling.cluster.commands.search.settings import with_settings
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import Prepared, share_of
from starling.cluster.search.budget import Budget
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import QUOTED_BYTES_MAX
from starling.protocol.resp.types import Reply, Status

if TYPE_CHECKING:
    from starling.cluster.search.aggregation.cursors import Result
    from starling.cluster.search.hybrid.request import Hybrid
    from starling.cluster.search.indexing.index import Index


@search_command(
    "FT.HYBRID",
    "index search query vsim field vector [option]+",
    flags="READONLY",
    since="8.4.0",
    complexity="That of the text query and of the vector query.",
)
def ft_hybrid(ctx: Context, name: bytes, *args: bytes) -> Reply:
    """Combines the rankings of a text query and a vector query."""
    from starling.cluster.search.hybrid import fusion, request  # noqa: F401 - before TIMEOUT begins to count

    argv = [ctx.argv[0], name, *with_settings(ctx, args)]
    missing, hybrid = b"%b: no such index" % name[:QUOTED_BYTES_MAX], request.parse_hybrid(argv[2:])
    answer = partial(_answer, ctx, argv, ctx.encodes_replies, hybrid)
    timeout_ms = hybrid.request.options.timeout_ms
    if not ctx.server.is_spread(0):
        reader = IndexReader(ctx, find_index(ctx, name, missing))
        return run_steps(ctx, answer(reader), timeout_ms, reader.hold)
    if share := share_of(ctx):
        return share.query(missing, partial(_prepare, ctx, hybrid))
    return fan_out(ctx, answer, timeout_ms, argv)


def _prepare(ctx: Context, hybrid: Hybrid, index: Index) -> Prepared:
    from starling.cluster.search.hybrid.candidates import scored_tree
    from starling.cluster.search.hybrid.fusion import ShardHybrid

    return Prepared(
        lambda snapshot: ShardHybrid(snapshot, hybrid, ctx.server.random).part(b""),
        hybrid.request.options.timeout_ms,
        scored_tree(hybrid, index.schema),
    )


def _answer(
    ctx: Context, argv: list[bytes], encodes: bool, hybrid: Hybrid, source: IndexReader | FanOut
) -> Calls[Reply]:
    from starling.cluster.search.aggregation.replies import take_rows

    if hybrid.request.cursor_count is not None:
        return (yield from _cursors(ctx, argv, hybrid, source))
    began_ns, rows = ctx.clock.stopwatch_ns(), []
    result = yield from _fuse(ctx, hybrid, source)
    if not hybrid.only_counts:
        with closing(Budget(ctx.server.queries.memory)) as budget:
            budget.add(result.size_bytes)
            row_of, protocol = partial(_shown, hybrid.hidden), ctx.session.protocol
            rows = yield from take_rows(result, len(result.rows), protocol, budget, row_of, encodes=encodes)
    return {
        Status(b"total_results"): result.total,
        Status(b"results"): rows,
        Status(b"warnings"): [],
        Status(b"execution_time"): (ctx.clock.stopwatch_ns() - began_ns) / 1e6,
    }


def _shown(hidden: set[bytes], flat: list[Any]) -> Reply:
    return {name: value for name, value in zip(flat[::2], flat[1::2], strict=True) if name not in hidden}


def _fuse(ctx: Context, hybrid: Hybrid, source: IndexReader | FanOut) -> Calls[Result]:
    from starling.cluster.search.hybrid.fusion import LocalHybrid, MergingHybrid

    rng = ctx.server.random
    if isinstance(source, IndexReader):
        return (yield from source.run(lambda snapshot: LocalHybrid(snapshot, hybrid, rng).run(b"")))
    parts = yield from source.gather()
    with closing(source.budget) as budget:
        return (
            yield from MergingHybrid(source.schema(), hybrid, budget, rng).run(
                [each.chunks for each in parts]
            )
        )


def _cursors(ctx: Context, argv: list[bytes], hybrid: Hybrid, source: IndexReader | FanOut) -> Calls[Reply]:
    """As in Redis, WITHCURSOR fuses nothing, and gives a cursor over the results of each query."""
    text, vector = replace(hybrid.text, weight=1.0), replace(hybrid.vector, weight=1.0)
    results = {}
    with closing(Budget(ctx.server.queries.memory)) as budget:
        for name, sides in {
            b"SEARCH": (text, replace(vector, count=0)),
            b"VSIM": (replace(text, count=0), vector),
        }.items():
            one = replace(hybrid, text=sides[0], vector=sides[1], constant=None)
            result = yield from _fuse(ctx, one, source)
            budget.add(result.size_bytes)
            results[Status(name)] = result
    reply: dict[bytes, Reply] = {
        name: open_cursor(ctx, argv, hybrid.request, each, source) for name, each in results.items()
    }
    return reply | {Status(b"warnings"): []}
