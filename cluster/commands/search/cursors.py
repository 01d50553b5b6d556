"""FT.CURSOR."""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.search.aggregation.replies"]

from contextlib import closing
from functools import partial
from typing import Final

from starling.cluster.commands.querying.slices import INTERRUPTED, POSTPONE, Calls, can_wait, run_steps
from starling.cluster.commands.search.access import IndexReader, check_access, search_command
from starling.cluster.commands.search.batches import Aggregation
from starling.cluster.commands.search.shards.cursors import forward_cursor
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import refuse_nested
from starling.cluster.search.aggregation.cursors import Cursor
from starling.cluster.search.aggregation.replies import take_reply
from starling.cluster.search.budget import Budget
from starling.cluster.server.context import Context
from starling.cluster.spec.command import container
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.protocol.data_state import DISCARDED
from starling.protocol.integers import parse_integer
from starling.protocol.resp.types import OK, Reply

_NOT_FOUND: Final = "Cursor not found"

container("FT.CURSOR", "Reads and deletes the cursors of FT.AGGREGATE", group="search", since="8.0.0")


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
    if (reply := forward_cursor(ctx, text, _NOT_FOUND)) is not None:
        return reply
    id_, cursor = _find_cursor(ctx, text, _NOT_FOUND)
    cursor.count = count or cursor.count
    if cursor.result.last_key is None or len(cursor.result.rows) > cursor.count:
        return run_steps(ctx, _read(ctx, id_, cursor, ctx.encodes_replies), cursor.timeout_ms)
    aggregation = Aggregation(ctx, cursor.argv)
    aggregation.request.cursor_count = cursor.count
    work = partial(_read_on, ctx, id_, cursor, ctx.encodes_replies, aggregation)
    if ctx.server.is_spread(0):
        refuse_nested(ctx)
        return fan_out(ctx, work, cursor.timeout_ms, cursor.argv)
    if ctx.server.replication.data.state in DISCARDED:
        return INTERRUPTED
    reader = IndexReader(ctx, ctx.server.search.indexes[cursor.schema.name])
    return run_steps(ctx, work(reader), cursor.timeout_ms, reader.hold)


@search_command(
    "FT.CURSOR DEL", "index cursor", flags="READONLY", tips=("request_policy:special",), complexity="O(N)"
)
def ft_cursor_del(ctx: Context, _name: bytes, text: bytes) -> Reply:
    """Deletes a cursor before its end."""
    missing = "Cursor does not exist"
    if (reply := forward_cursor(ctx, text, missing)) is not None:
        return reply
    id_, _ = _find_cursor(ctx, text, missing)
    ctx.server.queries.cursors.remove(id_)
    return OK


def _find_cursor(ctx: Context, text: bytes, missing: str) -> tuple[int, Cursor]:
    """As in Redis, the id alone finds the cursor. So its own index decides the access, not the named one."""
    id_ = parse_integer(text)
    if id_ is None:
        raise CommandError("Bad cursor ID")
    cursor = ctx.server.queries.cursors.open.get(id_)
    if cursor is None or cursor.is_busy or cursor.has_expired(ctx.clock.monotonic_ms()):
        raise CommandError(missing)
    check_access(ctx, cursor.schema)
    return id_, cursor


def _read_on(
    ctx: Context,
    id_: int,
    cursor: Cursor,
    encodes: bool,
    aggregation: Aggregation,
    source: IndexReader | FanOut,
) -> Calls[Reply]:
    """Runs the cursor's query for its next rows. If that fails, the read can be repeated."""
    queries = ctx.server.queries
    with closing(aggregation.budget):
        yield from _await_acks(ctx, id_, cursor)  # The next batch replaces `is_confirmed`.
        with queries.cursors.reading(id_, takes_rows=False):
            cursor.result.extend((yield from aggregation.rows(source, cursor.result)))
        if isinstance(source, IndexReader):  # Shards have waited for their own acks.
            cursor.is_confirmed = queries.await_acks()
    return (yield from _read(ctx, id_, cursor, encodes))


def _await_acks(ctx: Context, id_: int, cursor: Cursor) -> Calls[None]:
    """Waits for the acks of the writes that the last batch has read. The cursor is open afterwards."""
    cursors, is_confirmed = ctx.server.queries.cursors, cursor.is_confirmed
    if is_confirmed is not None and id_ in cursors.open:
        if ctx.server.replication.primary is not None and not is_confirmed():  # The writes may be lost.
            cursors.remove(id_)
            raise CommandError(INTERRUPTED)
        with cursors.reading(id_, takes_rows=False):
            while not is_confirmed():
                if not can_wait(ctx):  # A transaction's own reply waits instead.
                    break
                yield POSTPONE
            else:
                cursor.is_confirmed = None
    if id_ not in cursors.open:
        raise CommandError(_NOT_FOUND)


def _read(ctx: Context, id_: int, cursor: Cursor, encodes: bool) -> Calls[Reply]:
    queries = ctx.server.queries
    yield from _await_acks(ctx, id_, cursor)
    # This reply waits for no later acks, so it must not reveal a deletion that may yet be lost.
    has_acks = ctx.server.core is not None and ctx.server.core.settings.write_acks
    database = None if has_acks else ctx.server.databases[0]
    with queries.cursors.reading(id_, takes_rows=True), closing(Budget(queries.memory)) as budget:
        reply = yield from take_reply(
            cursor.result, cursor.count, ctx.session.protocol, budget, encodes=encodes, database=database
        )
    cursor.used_ms = ctx.clock.monotonic_ms()
    return [reply, 0 if cursor.result.is_finished() else id_]
