"""The SCRIPT subcommands, which manage the script cache.

Source: https://redis.io/docs/latest/develop/programmability/eval-intro/
"""

from __future__ import annotations

from starling.cluster.commands.arguments import check_flush_mode
from starling.cluster.commands.helptext import help_of
from starling.cluster.commands.scripting.evaluation import load_script
from starling.cluster.server.context import Context
from starling.cluster.server.scripting import busy_error
from starling.cluster.spec.command import ON_ALL_NODES, command, container
from starling.cluster.spec.errors import ABORTED, CommandError
from starling.protocol.resp.types import OK, Reply

KILLED = ABORTED + b"Script killed by user with SCRIPT KILL..."
ON_ALL_SHARDS = ("request_policy:all_shards", "response_policy:all_succeeded")
ON_ANY_SHARD = ("request_policy:all_shards", "response_policy:one_succeeded")

container("SCRIPT", "Manages Lua scripts", group="scripting", since="2.6.0")


@command("SCRIPT DEBUG", "mode={YES | SYNC | NO}", group="scripting", since="3.2.0", flags="NOSCRIPT")
def script_debug(_ctx: Context, mode: bytes) -> Reply:
    """Sets the script debug mode; only NO is accepted, because there is no Lua debugger."""
    if mode.upper() not in (b"YES", b"SYNC", b"NO"):
        raise CommandError("ERR Use SCRIPT DEBUG YES/SYNC/NO")
    if mode.upper() != b"NO":
        raise CommandError("ERR The Lua debugger is not supported")
    return OK


@command("SCRIPT HELP", group="scripting", since="5.0.0", flags="LOADING STALE")
def script_help(_ctx: Context) -> Reply:
    """Lists the SCRIPT subcommands."""
    return help_of("SCRIPT")


@command("SCRIPT EXISTS", "sha1+", group="scripting", since="2.6.0", flags="NOSCRIPT STALE",
         tips=("request_policy:all_shards", "response_policy:agg_logical_and"),
         complexity="O(N) for N scripts")  # fmt: skip
def script_exists(ctx: Context, *names: bytes) -> Reply:
    """Checks which scripts are in the script cache."""
    return [int(ctx.server.scripting.scripts.find(name) is not None) for name in names]


@command("SCRIPT FLUSH", "[ASYNC | SYNC]", group="scripting", since="2.6.0", flags="NOSCRIPT STALE",
         tips=ON_ALL_NODES, history=(("6.2.0", "Accepts ASYNC and SYNC."),),
         complexity="O(N) for N scripts")  # fmt: skip
def script_flush(ctx: Context, *args: bytes) -> Reply:
    """Empties the script cache."""
    check_flush_mode(args, "ERR SCRIPT FLUSH only support SYNC|ASYNC option")
    ctx.server.scripting.scripts.flush()
    ctx.server.scripting.schedule_gc()
    return OK


@command("SCRIPT KILL", group="scripting", since="2.6.0", flags="NOSCRIPT ALLOW_BUSY", tips=ON_ANY_SHARD)
def script_kill(ctx: Context) -> Reply:
    """Stops the running Lua script unless it has already written data."""
    return kill(ctx, is_function=False)


def kill(ctx: Context, *, is_function: bool) -> Reply:
    """Stops the running script or function. Raises CommandError if there is none or it has already written
    data.
    """
    running = ctx.server.scripting.running
    if running is None or running.killed is not None:
        raise CommandError("NOTBUSY No scripts in execution right now.")
    if running.has_written:
        raise CommandError(
            "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either "
            "wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
        )
    if running.is_function != is_function:
        raise CommandError(busy_error(running))
    running.killed = KILLED
    ctx.server.host.log("warning", "Lua script killed by user with SCRIPT KILL.")
    return OK


@command("SCRIPT LOAD", "script", group="scripting", since="2.6.0", flags="NOSCRIPT STALE", tips=ON_ALL_NODES,
         complexity="O(N) for N bytes")  # fmt: skip
def script_load(ctx: Context, text: bytes) -> Reply:
    """Adds a Lua script to the cache for EVALSHA."""
    return load_script(ctx, text, evictable=False).name


@command("SCRIPT SHOW", "sha1", group="scripting", since="8.0.0", flags="NOSCRIPT STALE")
def script_show(ctx: Context, name: bytes) -> Reply:
    """Returns the source of a cached Lua script."""
    script = ctx.server.scripting.scripts.find(name)
    if script is None:
        raise CommandError("NOSCRIPT No matching script.")
    return script.text
