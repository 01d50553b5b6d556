"""The SHARDLOG subcommands, which `starling check-sharding` reads."""

from __future__ import annotations

from starling.cluster.commands.helptext import help_of
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.spec.shard_limits import TWO_DATABASES
from starling.protocol.resp.types import OK, Reply

_FLAGS = "ADMIN NOSCRIPT LOADING STALE"

container("SHARDLOG", "Inspects the requests that shards would refuse", group="server", since="8.0.0")


@command("SHARDLOG HELP", group="server", since="8.0.0", flags="LOADING STALE")
def shardlog_help(_ctx: Context) -> Reply:
    """Lists the SHARDLOG subcommands."""
    return help_of("SHARDLOG")


@command(
    "SHARDLOG GET",
    "[DETAILS]",
    group="server",
    since="8.0.0",
    flags=_FLAGS,
    tips=("nondeterministic_output",),
)
def shardlog_get(ctx: Context, option: bytes | None = None) -> Reply:
    """Lists the requests that this node has served and a sharded cluster would refuse."""
    has_details = option is not None
    if option is not None and option.upper() != b"DETAILS":
        raise CommandError(SYNTAX)
    if not ctx.server.spread.has_whole:
        raise CommandError("SHARDED This cluster already has shards")
    log, now_ms = ctx.server.shard_log, ctx.server.clock.monotonic_ms()
    listed: list[Reply] = [
        [
            kind.encode(),
            name.encode(),
            row.count,
            now_ms - row.last_ms,
            row.database,
            [*row.keys],
            *row.client,
            *[row.detail] * has_details,
        ]
        for kind, by_command in log.rows.items()
        if has_details or kind != TWO_DATABASES
        for name, rows in by_command.items()
        for row in rows
    ]
    return [now_ms - log.since_ms, log.omitted, listed]


@command("SHARDLOG RESET", group="server", since="8.0.0", flags=_FLAGS)
def shardlog_reset(ctx: Context) -> Reply:
    """Clears the list of requests that a sharded cluster would refuse."""
    ctx.server.shard_log.reset()
    return OK
