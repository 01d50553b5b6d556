"""Process-level commands: TIME, SHUTDOWN, SAVE, BGSAVE, BGREWRITEAOF, LASTSAVE and LOLWUT."""

from __future__ import annotations

from starling.cluster.commands.arguments import integer
from starling.cluster.server.context import Context
from starling.cluster.server.scripting import busy_error
from starling.cluster.session.waiters import Waiter
from starling.cluster.session.waits import WaitReason
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.spec.version import REDIS_VERSIONS
from starling.protocol.resp.types import LATER, NO_REPLY, OK, ErrorReply, Reply, Status, Verbatim

_SHUTDOWN_FAILED = "ERR Errors trying to SHUTDOWN. Check logs."

LOLWUT_ART = r"""
            .   ,
         ,  \\ //   .            ,
      .   \\ \V/  ,//        .   \\  ,
   ,  \\   `-v-' //  ,    ,  \\   `v//
    \\ `v-'  .   v-'//  .  \\ `v-'  '
     `v'   ,  \\  ,  `v'    `v'  ,
         .  \\ `v//  .   ,       \\ ,
       ,  \\ `v-'  // ,  \\  ,    `v'
        \\ `v'  , `v-//   `v//
         `v'     \\  v'    '
                  `v'
"""
FROZEN_TIME_CALLS = 10_000
"""As in Redis, TIME stands still in a script until `busy-reply-threshold`. A script that asks this often is
waiting for it to advance, and need not block the node for that long.
"""


@command("TIME", group="server", since="2.6.0", flags="LOADING STALE FAST", tips=("nondeterministic_output",))
def time(ctx: Context) -> Reply:
    """Returns the server's Unix time as seconds and microseconds."""
    host, script = ctx.server.host, ctx.server.scripting.running
    now_us = host.unix_us()
    if script is not None and not script.is_busy and script.time_calls < FROZEN_TIME_CALLS:
        script.time_calls += 1
        now_us = host.unix_us_at(script.began_ns)
    seconds, micros = divmod(now_us, 1_000_000)
    return [b"%d" % seconds, b"%d" % micros]


@command(
    "SHUTDOWN",
    "nosave_save=[NOSAVE | SAVE] [NOW] [FORCE] [SAFE] [FAILOVER] [ABORT]",
    group="server",
    since="1.0.0",
    flags="ADMIN NOSCRIPT LOADING STALE NO_MULTI ALLOW_BUSY",
    complexity="O(N) where N is the number of keys when it saves, else O(1).",
    history=(("7.0.0", "Accepts NOW, FORCE and ABORT."), ("9.0.0", "Accepts SAFE and FAILOVER.")),
)
def shutdown(ctx: Context, *args: bytes) -> Reply:
    """Saves the data if required and stops the server."""
    options = {arg.upper() for arg in args}
    if (
        not options <= {b"NOSAVE", b"SAVE", b"NOW", b"FORCE", b"SAFE", b"FAILOVER", b"ABORT"}
        or options >= {b"NOSAVE", b"SAVE"}
        or (b"ABORT" in options and len(args) > 1)
    ):
        raise CommandError(SYNTAX)
    host = ctx.server.host
    if b"ABORT" in options:
        if not host.abort_shutdown():
            raise CommandError("ERR No shutdown in progress.")
        return OK
    if b"FAILOVER" in options and ctx.server.core is None:
        raise CommandError("ERR SHUTDOWN FAILOVER is only supported in cluster mode.")
    running = ctx.server.scripting.running
    if running is not None and b"NOSAVE" not in options:
        raise CommandError(busy_error(running))  # saving now would persist half of the script's writes
    save = True if b"SAVE" in options else False if b"NOSAVE" in options else None
    now, force, failover = (arg in options for arg in (b"NOW", b"FORCE", b"FAILOVER"))
    core = ctx.server.core
    if b"SAFE" in options and not force and core is not None and core.me.owned:
        host.log("warning", "Refusing SHUTDOWN SAFE: this node is a primary that owns slots.")
        raise CommandError(_SHUTDOWN_FAILED)
    if host.shutdown(save=save, now=now, force=force, failover=failover):
        raise CommandError(_SHUTDOWN_FAILED)
    if not host.is_shutting_down:
        return NO_REPLY
    waiter = Waiter(ctx.session, ctx.db.index, (), lambda: ErrorReply(_SHUTDOWN_FAILED.encode()))
    waiter.reason = WaitReason.SHUTDOWN
    ctx.server.waiters.add(waiter)
    host.on_shutdown_aborted(lambda: ctx.server.runner.end_wait(waiter))
    return LATER


@command(
    "SAVE",
    group="server",
    since="1.0.0",
    flags="ADMIN NOSCRIPT NO_ASYNC_LOADING NO_MULTI",
    complexity="O(N) where N is the number of keys.",
)
def save(ctx: Context) -> Reply:
    """Writes an RDB snapshot, blocking all clients until it is done."""
    reason = ctx.server.host.save()
    if reason:
        raise CommandError(reason)
    return OK


@command(
    "BGSAVE",
    "operation=[SCHEDULE | CANCEL]",
    group="server",
    since="1.0.0",
    flags="ADMIN NOSCRIPT NO_ASYNC_LOADING",
    history=(("3.2.2", "Accepts SCHEDULE."), ("8.1.0", "Accepts CANCEL.")),
)
def bgsave(ctx: Context, *args: bytes) -> Reply:
    """Writes an RDB snapshot in the background, or cancels that."""
    option = args[0].upper() if args else None
    if len(args) > 1 or option not in (None, b"SCHEDULE", b"CANCEL"):
        raise CommandError(SYNTAX)
    host = ctx.server.host
    result = (
        host.cancel_background_save() if option == b"CANCEL" else host.save_in_background(may_wait=bool(args))
    )
    if result.startswith("ERR"):
        raise CommandError(result)
    return Status(result.encode())


@command(
    "BGREWRITEAOF",
    group="server",
    since="1.0.0",
    flags="ADMIN NOSCRIPT NO_ASYNC_LOADING",
    complexity="O(1)",
)
def bgrewriteaof(ctx: Context) -> Reply:
    """Rewrites the append only file in the background."""
    result = ctx.server.host.rewrite_append_only_file()
    if result.startswith("ERR "):
        raise CommandError(result)
    return Status(result.encode())


@command(
    "LASTSAVE",
    group="server",
    since="1.0.0",
    flags="LOADING STALE FAST",
    acl="ADMIN DANGEROUS",
    tips=("nondeterministic_output",),
)
def lastsave(ctx: Context) -> Reply:
    """Returns the Unix time of the last successful RDB save."""
    return int(ctx.server.host.info_fields("persistence")["rdb_last_save_time"])


@command("LOLWUT", "[VERSION version:integer]", group="server", since="5.0.0", flags="READONLY FAST")
def lolwut(ctx: Context, *args: bytes) -> Reply:
    """Draws a flock of starlings and shows the version."""
    if len(args) > 1 and args[0].upper() == b"VERSION":
        integer(args[1])
    version = REDIS_VERSIONS[ctx.server.options.reported_redis_version]
    return Verbatim(LOLWUT_ART.strip("\n").encode() + f"\n\nRedis ver. {version}\n".encode())
