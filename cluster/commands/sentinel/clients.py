"""The admin commands of sentinel-port that concern its clients. They never affect those of other ports."""

from __future__ import annotations

from starling.cluster.commands.clients import management
from starling.cluster.commands.sentinel.table import sentinel_command
from starling.cluster.server.acl_errors import denied
from starling.cluster.server.context import Context
from starling.cluster.spec.command import COMMANDS
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import Reply


def require_permission(ctx: Context, name: bytes, subcommand: bytes) -> None:
    """Raises CommandError unless the client could run this subcommand on the node's main port."""
    if not ctx.session.authenticated:
        raise CommandError("NOAUTH Authentication required.")
    if error := denied(ctx.server, ctx.session, COMMANDS[name].subcommands[subcommand], [name, subcommand]):
        raise CommandError(bytes(error))


@sentinel_command("CLIENT LIST", "[filter+]", flags="ADMIN")
def client_list(ctx: Context, *args: bytes) -> Reply:
    """Lists the clients of the Sentinel port."""
    require_permission(ctx, b"client", b"list")
    return management.client_list(ctx, *args)


@sentinel_command("CLIENT KILL", "filter+", flags="ADMIN")
def client_kill(ctx: Context, *args: bytes) -> Reply:
    """Closes connections to the Sentinel port."""
    require_permission(ctx, b"client", b"kill")
    return management.client_kill(ctx, *args)


@sentinel_command("CLIENT NO-EVICT", "enabled={ON | OFF}", flags="ADMIN")
def client_no_evict(ctx: Context, mode: bytes) -> Reply:
    """Exempts this connection from client eviction, if its user has that permission."""
    reply = management.client_no_evict(ctx, mode)
    # An error would keep libraries from connecting, and an exemption for anyone would evict others instead.
    session, spec = ctx.session, COMMANDS[b"client"].subcommands[b"no-evict"]
    user = session.restricted_user
    if not session.authenticated or (user is not None and not user.allows(spec, ctx.argv)):
        session.no_evict = False
    return reply
