"""FT.AGGREGATE and FT.CURSOR."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from functools import cached_property, partial
from typing import TYPE_CHECKING

from starling.cluster.commands.search.access import (
    check_access,
    find_index,
    run_query,
    run_steps,
    search_command,
)
from starling.cluster.commands.search.shards.cursors import forward_cursor
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import share_of
from starling.cluster.commands.search.slices import Calls
from starling.cluster.search.aggregation.budget import Budget
from starling.cluster.search.aggregation.cursors import Cursor, Result
from starling.cluster.server.context import Context
from starling.cluster.spec.command import container
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, SYNTAX, CommandError
from starling.protocol.integers import parse_integer
from starling.protocol.resp.types import OK, Reply

if TYPE_CHECKING:
    from starling.cluster.search.aggregation.request import Request
    from starling.cluster.search.catalog import Catalog
    from starling.cluster.search.indexing.index import Index
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.schema import Schema
    from starling.cluster.search.steps import Steps
    from starling.protocol.search_definitions import Definitions

container("FT.CURSOR", "Reads and deletes the cursors of FT.AGGREGATE", group="search", since="8.0.0")


@search_command("FT.AGGREGATE", "index query [option]+", flags="READONLY", complexity="O(N log N)")
def ft_aggregate(ctx: Context, name: bytes, query: bytes, *args: bytes) -> Reply:
    """Groups, transforms and sorts the documents that match a query."""
    missing = b"%b: no such index" % name[:QUOTED_BYTES_MAX]
    aggregation = _Aggregation(ctx, query, args)
    if not ctx.server.is_sharded:
        index = find_index(ctx, name, missing)
        return run_query(ctx, index, partial(aggregation.run, index), aggregation.timeout_ms())
    if share := share_of(ctx):
        return share.query(missing, lambda _: (aggregation.run_share, aggregation.timeout_ms()))
    timeout_ms = None
    with suppress(CommandError):  # The shards report it, unless the index is missing or forbidden.
        timeout_ms = aggregation.timeout_ms()
    return fan_out(ctx, aggregation.merge, timeout_ms)


class _Aggregation:
    """One request. It imports late, because a node without an index does not need those modules."""

    def __init__(self, ctx: Context, query: bytes, args: tuple[bytes, ...]) -> None:
        self._ctx, self._query, self._args, self._encodes = ctx, query, args, ctx.encodes_replies
        self._search, self._rng = ctx.server.search, ctx.server.random

    @cached_property
    def _request(self) -> Request:
        from starling.cluster.search.aggregation.request import parse_request

        return parse_request(list(self._args))

    def timeout_ms(self) -> int | None:
        return self._request.options.timeout_ms

    def run(self, index: Index, snapshot: Snapshot) -> Steps[Reply]:
        from starling.cluster.search.aggregation.pipeline import LocalPipeline

        with closing(Budget(self._search.replies)) as budget:
            result = yield from LocalPipeline(snapshot, self._request, budget, self._rng).run(self._query)
            return (yield from self._reply(result, budget, index.schema, lambda: index.is_dropped))

    def run_share(self, snapshot: Snapshot) -> Steps[list[bytes]]:
        from starling.cluster.search.aggregation.sharded import ShardPipeline

        with closing(Budget(self._search.replies)) as budget:
            return (yield from ShardPipeline(snapshot, self._request, budget, self._rng).part(self._query))

    def merge(self, shards: FanOut) -> Calls[Reply]:
        parts = yield from shards.gather()
        from starling.cluster.search.aggregation.sharded import MergingPipeline

        shards.release()  # The budget counts the rows from here on.
        schema = shards.schema()
        is_dropped = _watch_drop(self._search, shards.definitions, schema.name)
        with closing(Budget(self._search.replies)) as budget:
            pipeline = MergingPipeline(schema, self._request, budget, self._rng)
            result = yield from pipeline.run([part.chunks for part in parts])
            return (yield from self._reply(result, budget, schema, is_dropped))

    def _reply(
        self, result: Result, budget: Budget, schema: Schema, is_dropped: Callable[[], bool]
    ) -> Steps[Reply]:
        from starling.cluster.search.aggregation.replies import take_reply

        ctx, request = self._ctx, self._request
        count = request.cursor_count or len(result.rows)
        reply = yield from take_reply(result, count, ctx.session.protocol, budget, encodes=self._encodes)
        if request.cursor_count is None:
            return reply
        cursor = Cursor(schema, is_dropped, result, count, request.max_idle_ms, ctx.clock.monotonic_ms())
        node_id = "" if ctx.server.core is None else ctx.server.core.me.node_id
        return [reply, self._search.cursors.add(cursor, self._rng, node_id) if result.rows else 0]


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


@search_command(
    "FT.CURSOR READ",
    "index cursor [COUNT count]",
    flags="READONLY",
    tips=("request_policy:special",),
    complexity="O(N)",
)
def ft_cursor_read(ctx: Context, _name: bytes, text: bytes, *args: bytes) -> Reply:
    """Returns the next rows of an aggregation."""
    if args and (len(args) != 2 or args[0].upper() != b"COUNT"):
        raise CommandError(SYNTAX)
    count = parse_integer(args[1]) if args else 0
    if count is None or count < 0:
        raise CommandError("Bad value for COUNT")
    missing = "Cursor not found"
    if (reply := forward_cursor(ctx, text, missing)) is not None:
        return reply
    id_, cursor = _find_cursor(ctx, text, missing)
    cursor.count = count or cursor.count
    return run_steps(ctx, _read(ctx, id_, cursor))


@search_command(
    "FT.CURSOR DEL", "index cursor", flags="READONLY", tips=("request_policy:special",), complexity="O(N)"
)
def ft_cursor_del(ctx: Context, _name: bytes, text: bytes) -> Reply:
    """Deletes a cursor before its end."""
    missing = "Cursor does not exist"
    if (reply := forward_cursor(ctx, text, missing)) is not None:
        return reply
    id_, _ = _find_cursor(ctx, text, missing)
    ctx.server.search.cursors.remove(id_)
    return OK


def _find_cursor(ctx: Context, text: bytes, missing: str) -> tuple[int, Cursor]:
    """As in Redis, the id alone finds the cursor. So its own index decides the access, not the named one."""
    id_ = parse_integer(text)
    if id_ is None:
        raise CommandError("Bad cursor ID")
    cursor = ctx.server.search.cursors.open.get(id_)
    if cursor is None or cursor.is_busy or cursor.has_expired(ctx.clock.monotonic_ms()):
        raise CommandError(missing)
    check_access(ctx, cursor.schema)
    return id_, cursor


def _read(ctx: Context, id_: int, cursor: Cursor) -> Steps[Reply]:
    from starling.cluster.search.aggregation.replies import take_reply

    search, encodes = ctx.server.search, ctx.encodes_replies
    # This reply waits for no acks, so it must not reveal a deletion that may yet be lost.
    has_acks = ctx.server.core is not None and ctx.server.options.cluster_write_acks
    database = None if has_acks else ctx.server.databases[0]
    with search.cursors.reading(id_), closing(Budget(search.replies)) as budget:
        reply = yield from take_reply(
            cursor.result, cursor.count, ctx.session.protocol, budget, encodes=encodes, database=database
        )
    cursor.used_ms = ctx.clock.monotonic_ms()
    return [reply, id_ if cursor.result.rows else 0]
