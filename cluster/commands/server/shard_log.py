"""The SHARDLOG subcommands, which `starling check-sharding` reads."""

from __future__ import annotations

from starling.cluster.commands.helptext import help_of
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import OK, Reply

_FLAGS = "ADMIN NOSCRIPT LOADING STALE"

container("SHARDLOG", "Inspects the requests that shards would refuse", group="server", since="8.0.0")


@command("SHARDLOG HELP", group="server", since="8.0.0", flags="LOADING STALE")
def shardlog_help(_ctx: Context) -> Reply:
    """Lists the SHARDLOG subcommands."""
    return help_of("SHARDLOG")


@command("SHARDLOG GET", group="server", since="8.0.0", flags=_FLAGS, tips=("nondeterministic_output",))
def shardlog_get(ctx: Context) -> Reply:
    """Lists the requests that this node has served and a sharded cluster would refuse."""
    if ctx.server.is_sharded:
        raise CommandError("SHARDED This cluster already has shards")
    log, now_ms = ctx.server.shard_log, ctx.server.clock.monotonic_ms()
    rows: list[Reply] = [
        [
            kind.encode(),
            name.encode(),
            row.count,
            now_ms - row.last_ms,
            row.database,
            [*row.keys],
            *row.client,
        ]
        for kind, by_command in log.rows.items()
        for name, row in by_command.items()
    ]
    return [now_ms - log.since_ms, log.omitted, rows]


@command("SHARDLOG RESET", group="server", since="8.0.0", flags=_FLAGS)
def shardlog_reset(ctx: Context) -> Reply:
    """Clears the list of requests that a sharded cluster would refuse."""
    ctx.server.shard_log.reset()
    return OK
