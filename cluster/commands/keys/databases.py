"""Commands on a whole database: KEYS, SCAN, RANDOMKEY, DBSIZE, FLUSHDB, FLUSHALL and SWAPDB."""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.commands.arguments import ScanOptions, check_flush_mode, scan_cursor, scan_options
from starling.cluster.commands.keys.generic import database, database_index, lookup_no_touch
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.keyspace import Keyspace, type_name
from starling.protocol.glob import matcher
from starling.protocol.resp.types import OK, Reply

EVERY_SHARD = "request_policy:all_shards"


@command(
    "KEYS",
    "pattern:pattern",
    group="generic",
    since="1.0.0",
    flags="READONLY",
    acl="DANGEROUS",
    tips=(EVERY_SHARD, "nondeterministic_output_order"),
    complexity="O(N) where N is the number of keys in the database.",
)
def keys(ctx: Context, pattern: bytes) -> Reply:
    """Lists the keys whose names match a pattern."""
    live = ctx.db.keys()
    if pattern == b"*":
        return list(live)
    matches = matcher(pattern)
    return [key for key in live if matches(key)]


@command(
    "SCAN",
    "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [TYPE type]",
    group="generic",
    since="2.8.0",
    flags="READONLY",
    tips=("nondeterministic_output", "request_policy:special"),
    complexity="O(1) for each call, O(N) for all keys.",
    history=(("6.0.0", "Accepts TYPE."),),
)
def scan(ctx: Context, cursor_text: bytes, *args: bytes) -> Reply:
    """Iterates over the keys of the database with a cursor."""
    cursor = scan_cursor(cursor_text)
    options = scan_options(args, takes_type=True)
    next_cursor, found = ctx.db.scan(cursor, options.count)
    return [b"%d" % next_cursor, filter_scanned(ctx, found, options)]


def filter_scanned(ctx: Context, found: list[bytes], options: ScanOptions) -> list[Reply]:
    """Returns the scanned keys that have not expired and that pass the MATCH and TYPE filters."""
    if options.pattern is not None:
        found = list(filter(matcher(options.pattern), found))
    kind = options.kind
    if kind is None:
        alive = [(key, ctx.db.peek(key)) for key in found]
    else:
        alive = [(key, lookup_no_touch(ctx, key)) for key in found]  # TYPE counts as a keyspace hit or miss
    return [key for key, entry in alive if entry and (kind is None or type_name(entry.value) == kind)]


@command(
    "RANDOMKEY",
    group="generic",
    since="1.0.0",
    flags="READONLY",
    tips=(EVERY_SHARD, "nondeterministic_output"),
)
def randomkey(ctx: Context) -> Reply:
    """Returns a random key."""
    return ctx.db.random_key(ctx.server.random)


@command(
    "DBSIZE",
    group="server",
    since="1.0.0",
    flags="READONLY FAST",
    acl="KEYSPACE",
    tips=(EVERY_SHARD, "response_policy:agg_sum"),
)
def dbsize(ctx: Context) -> Reply:
    """Counts the keys of the database."""
    return len(ctx.db)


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
        count = len(each)
        old = each.detach_all()
        if mode == b"ASYNC" or (not mode and ctx.server.options.lazyfree_lazy_user_flush):
            ctx.server.lazy_free.add_databases([old])
        ctx.flushed(each, count)


def _flushed(ctx: Context) -> None:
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
    if ctx.server.core is not None:
        raise CommandError("ERR SWAPDB is not allowed in cluster mode")
    first = database_index(index1, "ERR invalid first DB index")
    second = database_index(index2, "ERR invalid second DB index")
    one, other = database(ctx, first), database(ctx, second)
    one.swap(other)
    for each in (one, other):
        ctx.database_replaced(each)
    ctx.server.dirty += 1
    return OK
