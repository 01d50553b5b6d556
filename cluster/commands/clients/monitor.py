"""The MONITOR command."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import NO_REPLY, OK, Reply


@command("MONITOR", group="server", since="1.0.0", flags="ADMIN NOSCRIPT LOADING STALE", complexity="")
def monitor(ctx: Context) -> Reply:
    """Streams every command that the server executes to this connection."""
    if ctx.server.runner.is_nested():
        raise CommandError("ERR MONITOR isn't allowed for DENY BLOCKING client")
    if ctx.session.monitors:
        return NO_REPLY
    ctx.server.monitors.add(ctx.session)
    return OK
