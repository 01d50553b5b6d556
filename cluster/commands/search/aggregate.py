"""FT.AGGREGATE."""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.search.aggregation.replies"]

from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from typing import TYPE_CHECKING

from starling.cluster.commands.querying.slices import Calls, run_steps
from starling.cluster.commands.search.access import IndexReader, find_index, search_command
from starling.cluster.commands.search.batches import Aggregation
from starling.cluster.commands.search.settings import with_settings
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import share_of
from starling.cluster.search.aggregation.cursors import Cursor, Result
from starling.cluster.search.aggregation.replies import take_reply
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, CommandError
from starling.protocol.resp.types import Reply

if TYPE_CHECKING:
    from starling.cluster.search.aggregation.request import Request
    from starling.cluster.search.catalog import Catalog
    from starling.cluster.search.indexing.index import Index
    from starling.protocol.search_definitions import Definitions


@search_command("FT.AGGREGATE", "index query [option]+", flags="READONLY", complexity="O(N log N)")
def ft_aggregate(ctx: Context, name: bytes, query: bytes, *args: bytes) -> Reply:
    """Groups, transforms and sorts the documents that match a query."""
    missing = b"%b: no such index" % name[:QUOTED_BYTES_MAX]
    aggregation = Aggregation(ctx, [b"FT.AGGREGATE", name, query, *with_settings(ctx, args)])
    answer = partial(_answer, ctx, ctx.encodes_replies, aggregation)
    if not ctx.server.is_spread(0):
        reader = IndexReader(ctx, find_index(ctx, name, missing))
        return run_steps(ctx, answer(reader), aggregation.request.options.timeout_ms, reader.hold)
    if share := share_of(ctx):
        return share.query(missing, partial(aggregation.prepare, share.question.task))
    timeout_ms = None
    with suppress(CommandError):  # The shards report it, unless the index is missing or forbidden.
        timeout_ms = aggregation.request.options.timeout_ms
    return fan_out(ctx, answer, timeout_ms, aggregation.argv)


def _answer(
    ctx: Context, encodes: bool, aggregation: Aggregation, source: IndexReader | FanOut
) -> Calls[Reply]:
    with closing(aggregation.budget) as budget:
        result, request = (yield from aggregation.rows(source)), aggregation.request
        most = ctx.server.options.search_max_aggregate_results
        request.check_limits(most)
        count = request.cursor_count or min(len(result.rows), most)
        reply = yield from take_reply(result, count, ctx.session.protocol, budget, encodes=encodes)
    if request.cursor_count is None:
        return reply
    return [reply, open_cursor(ctx, aggregation.argv, request, result, source)]


def open_cursor(
    ctx: Context, argv: list[bytes], request: Request, result: Result, source: IndexReader | FanOut
) -> int:
    """Returns the id of a cursor over the rest of a result, or 0 if its last page has been sent."""
    if result.is_finished():
        return 0
    if isinstance(source, FanOut):
        schema = source.schema()
        is_dropped = _watch_drop(ctx.server.search, source.definitions, schema.name)
    else:
        schema, is_dropped = source.index.schema, partial(getattr, source.index, "is_dropped")
    argv = [argv[0], schema.name, *argv[2:]]  # An alias may move to another index.
    timeout_ms, now_ms = request.options.timeout_ms, ctx.clock.monotonic_ms()
    idle_ms = min(request.max_idle_ms, ctx.server.options.search_cursor_max_idle)
    cursor = Cursor(schema, is_dropped, argv, result, request.cursor_count or 1, timeout_ms, idle_ms, now_ms)
    node_id = "" if ctx.server.core is None else ctx.server.core.me.node_id
    return ctx.server.queries.cursors.add(cursor, ctx.server.random, node_id)


def _watch_drop(search: Catalog, used: Definitions, name: bytes) -> Callable[[], bool]:
    """This node's index counts only once it has the definitions that the shards `used`, or later ones."""
    index: Index | None = None

    def is_dropped() -> bool:
        nonlocal index
        if index is None:
            own = search.definitions()
            if own.version < used.version:
                return False
            if own.of_index(name)[:1] == used.of_index(name)[:1]:
                index = search.indexes[name]
        return index is None or index.is_dropped

    is_dropped()  # Finds the index now, before an equal one can replace it.
    return is_dropped
