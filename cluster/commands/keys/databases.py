"""Commands that replace a whole database: FLUSHDB, FLUSHALL and SWAPDB."""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.commands.arguments import check_flush_mode
from starling.cluster.commands.keys.listing import EVERY_SHARD
from starling.cluster.server.context import Context
from starling.cluster.server.index_definitions import drop_after_flush
from starling.cluster.server.selection import database, database_index, use_other_database
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.spec.shard_limits import SWAPDB
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.resp.types import OK, Reply

FLUSH_TIPS = (EVERY_SHARD, "response_policy:all_succeeded")
FLUSH_HISTORY = (("4.0.0", "Accepts ASYNC."), ("6.2.0", "Accepts SYNC."))


@command(
    "FLUSHDB",
    "async=[ASYNC | SYNC]",
    group="server",
    since="1.0.0",
    flags="WRITE",
    acl="KEYSPACE DANGEROUS",
    tips=FLUSH_TIPS,
    history=FLUSH_HISTORY,
    complexity="O(N) where N is the number of keys in the database.",
)
def flushdb(ctx: Context, *args: bytes) -> Reply:
    """Removes all keys of the database."""
    _flush(ctx, [ctx.db], args)
    _flushed(ctx)
    return OK


@command(
    "FLUSHALL",
    "async=[ASYNC | SYNC]",
    group="server",
    since="1.0.0",
    flags="WRITE",
    acl="KEYSPACE DANGEROUS",
    tips=FLUSH_TIPS,
    history=FLUSH_HISTORY,
    complexity="O(N) where N is the number of keys in all databases.",
)
def flushall(ctx: Context, *args: bytes) -> Reply:
    """Removes all keys of all databases."""
    _flush(ctx, ctx.server.databases, args)
    ctx.server.host.all_flushed(from_stream=ctx.session.kind is Kind.PRIMARY)
    _flushed(ctx)
    return OK


def _flush(ctx: Context, databases: Sequence[Keyspace], args: tuple[bytes, ...]) -> None:
    check_flush_mode(args, SYNTAX)
    mode = args[0].upper() if args else b""
    for each in databases:
        count = each.stored_count()
        if each.may_have_keys():  # Most nodes never use 15 of their 16 databases.
            old = each.detach_all()
            if mode == b"ASYNC" or (not mode and ctx.server.options.lazyfree_lazy_user_flush):
                ctx.server.lazy_free.add_databases([old])
        if each.index == 0:
            drop_after_flush(ctx.server)
        ctx.flushed(each, count)


def _flushed(ctx: Context) -> None:
    if ctx.session.kind is not Kind.PRIMARY:
        ctx.server.statistics.flushes += 1
    ctx.server.tracking.flushed()
    if not ctx.server.lazy_free:
        # Recount now, or new keys would be evicted because of memory that is already free.
        ctx.server.memory.recount()
    ctx.propagate_instead([ctx.argv])  # even if the database was empty, which counts as no change


@command(
    "SWAPDB",
    "index1:integer index2:integer",
    group="server",
    since="4.0.0",
    flags="WRITE FAST",
    acl="KEYSPACE DANGEROUS",
    complexity="O(N) where N is the number of clients watching or blocked on keys in either database.",
)
def swapdb(ctx: Context, index1: bytes, index2: bytes) -> Reply:
    """Exchanges the keys of two databases."""
    # The shards could not swap at the same moment. A stream or file may be from before the cluster grew.
    may_refuse = ctx.session.kind is not Kind.PRIMARY
    if may_refuse and not ctx.server.spread.has_whole:
        raise CommandError("ERR SWAPDB is not allowed in cluster mode")
    use_other_database(ctx, "SWAPDB")
    first = database_index(index1, "ERR invalid first DB index")
    second = database_index(index2, "ERR invalid second DB index")
    one, other = database(ctx, first), database(ctx, second)
    if may_refuse and (ctx.server.is_spread(first) or ctx.server.is_spread(second)):
        raise CommandError("ERR SWAPDB is not allowed for a database that is spread over the shards")
    ctx.server.shard_log.add(SWAPDB, "swapdb", ctx.client, [], b"%d %d" % (first, second))
    one.swap(other)
    for each in (one, other):
        ctx.database_replaced(each)
    if one is not other:
        ctx.server.tracking.flushed()  # Redis leaves the clients' caches stale.
    ctx.server.dirty += 1
    return OK
