"""FT.AGGREGATE and FT.CURSOR."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from starling.cluster.commands.search.access import (
    check_access,
    find_index,
    run_query,
    run_steps,
    search_command,
)
from starling.cluster.search.aggregation.budget import Budget
from starling.cluster.search.aggregation.cursors import Cursor
from starling.cluster.server.context import Context
from starling.cluster.spec.command import container
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, SYNTAX, CommandError
from starling.protocol.integers import parse_integer
from starling.protocol.resp.types import OK, Reply

if TYPE_CHECKING:
    from starling.cluster.search.snapshot import Snapshot
    from starling.cluster.search.steps import Steps

container("FT.CURSOR", "Reads and deletes the cursors of FT.AGGREGATE", group="search", since="8.0.0")


@search_command("FT.AGGREGATE", "index query [option]+", flags="READONLY", complexity="O(N log N)")
def ft_aggregate(ctx: Context, name: bytes, query: bytes, *args: bytes) -> Reply:
    """Groups, transforms and sorts the documents that match a query."""
    index = find_index(ctx, name, b"%b: no such index" % name[:QUOTED_BYTES_MAX])
    from starling.cluster.search.aggregation.pipeline import Pipeline
    from starling.cluster.search.aggregation.replies import take_reply
    from starling.cluster.search.aggregation.request import parse_request

    request, server, encodes = parse_request(list(args)), ctx.server, ctx.encodes_replies

    def work(snapshot: Snapshot) -> Steps[Reply]:
        cursors = server.search.cursors
        with closing(Budget(server.search.replies)) as budget:
            result = yield from Pipeline(snapshot, request, budget, server.random).run(query)
            count = request.cursor_count or len(result.rows)
            reply = yield from take_reply(result, count, ctx.session.protocol, budget, encodes=encodes)
        if request.cursor_count is None:
            return reply
        cursor = Cursor(index, result, count, request.max_idle_ms, ctx.clock.monotonic_ms())
        return [reply, cursors.add(cursor, server.random) if result.rows else 0]

    return run_query(ctx, index, work, request.options.timeout_ms)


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
    id_, cursor = _find_cursor(ctx, text, "Cursor not found")
    cursor.count = count or cursor.count
    return run_steps(ctx, _read(ctx, id_, cursor))


@search_command(
    "FT.CURSOR DEL", "index cursor", flags="READONLY", tips=("request_policy:special",), complexity="O(N)"
)
def ft_cursor_del(ctx: Context, _name: bytes, text: bytes) -> Reply:
    """Deletes a cursor before its end."""
    id_, _ = _find_cursor(ctx, text, "Cursor does not exist")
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
    check_access(ctx, cursor.index.schema)
    return id_, cursor


def _read(ctx: Context, id_: int, cursor: Cursor) -> Steps[Reply]:
    from starling.cluster.search.aggregation.replies import take_reply

    search, database, encodes = ctx.server.search, ctx.server.databases[0], ctx.encodes_replies
    with search.cursors.reading(id_), closing(Budget(search.replies)) as budget:
        reply = yield from take_reply(
            cursor.result, cursor.count, ctx.session.protocol, budget, encodes=encodes, database=database
        )
    cursor.used_ms = ctx.clock.monotonic_ms()
    return [reply, id_ if cursor.result.rows else 0]
