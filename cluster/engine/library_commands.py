"""Runs custom commands, which are defined in Python files loaded with `load-library`. Each handler gets a
LibraryContext, which records its writes for replication.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.engine import checks
from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.engine.propagate import ALL, Propagation
from starling.cluster.scripting.python_functions import ReplyTypeError, as_reply, call_custom
from starling.cluster.server.context import Context
from starling.cluster.server.library_context import LibraryContext
from starling.cluster.session.session import Kind
from starling.cluster.session.waiters import Waiter
from starling.cluster.spec.command import Handler
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.uncertain import Uncertain, invites_resend
from starling.protocol.resp.types import LATER, NO_REPLY, ErrorReply, Reply

WRITES_PAUSED = "TRYAGAIN Writes are paused, and this command is not declared with the WRITE flag"
KEY_MIGRATING = "TRYAGAIN The command writes to a key that is being migrated"


def record_effects(propagation: Propagation, entry: CommandEntry) -> None:
    """Wraps the handler of a custom (`load-library`) command, so that the replicas and the AOF receive its
    writes as built-in commands such as SET, and never the custom command itself.
    """
    entry.handler = partial(_call, propagation, entry, entry.handler)
    entry.targets = 0


def _call(
    propagation: Propagation, entry: CommandEntry, handler: Handler, outer: Context, *args: bytes
) -> Reply:
    ctx = LibraryContext(outer, partial(_propagate, propagation, outer), partial(_check_write, entry, outer))
    reply = _run(ctx, handler, ctx, *args)
    waiter = outer.session.waiting
    if reply is LATER and isinstance(waiter, Waiter):
        waiter.attempt = partial(_run, ctx, waiter.attempt)
    return reply


def _reply_of(ctx: LibraryContext, result: object) -> Reply:
    """Converts a handler's result. The encoder would fail halfway through the reply and drop the connection,
    and clients would then send the command again.
    """
    if result is LATER or result is NO_REPLY:
        return result
    try:
        return as_reply(result, keeps_types=True)
    except ReplyTypeError as error:
        name = ctx.argv[0].lower().decode(errors="replace")
        ctx.server.host.log("warning", f"Error in {name}: {error}")
        raise CommandError(f"ERR {error} in command '{name}'") from error


def _run(ctx: LibraryContext, handler: Callable[..., object], *args: object) -> Reply:
    """Calls a custom command's handler, or its next attempt after it has blocked, and returns the reply."""
    dirty = ctx.server.dirty
    try:
        try:
            return _reply_of(ctx, call_custom(handler, *args))
        finally:
            ctx.finish()
    except CommandError as error:
        if ctx.server.dirty != dirty and invites_resend(error.reply):
            raise CommandError(Uncertain.INTERRUPTED.error(error.reply)) from error
        raise


def _propagate(propagation: Propagation, ctx: Context, database: int, argv: list[bytes]) -> None:
    server = ctx.server
    if server.scripting.running is not None:
        server.scripting.running.has_written = True  # SCRIPT KILL must refuse from now on
    if not server.loading:
        propagation.add_call(database, ctx.argv, [argv], ALL)


def _check_write(entry: CommandEntry, ctx: Context, key: bytes) -> CommandError | None:
    """Returns the error that forbids a custom command to write `key` now, or None if the write is allowed.

    Writes are normally checked before a command starts (key being migrated, read-only replica, pause, ...).
    Those checks rely on the command's declared keys and WRITE flag. A custom command can write without
    declaring either, so its writes are checked here as they happen.
    """
    server = ctx.server
    if ctx.session.kind is Kind.PRIMARY:
        return None
    if key in server.in_transfer:
        return CommandError(KEY_MIGRATING)
    running = server.scripting.running
    if entry.writes or (running is not None and running.has_written):  # A script must not stop halfway.
        return None
    if running is not None and running.is_read_only:
        return CommandError("ERR Write commands are not allowed from read-only scripts.")
    request = checks.Request(server, ctx.session, ctx.argv, entry, [])
    request.flags |= {"write"}
    for check in (
        checks.check_disk_errors,
        checks.check_min_replicas,
        checks.check_read_only_replica,
        checks.check_paused,
    ):
        refusal = check(server, request)
        if refusal is not checks.PASS:
            return CommandError(refusal if type(refusal) is ErrorReply else WRITES_PAUSED)
    return None
