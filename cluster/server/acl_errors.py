"""Checks requests against the client's ACL user, builds the error replies and records denials in ACL LOG.

The error text differs for top-level commands, EXEC and scripts, as in Redis 7.2 and later.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.server.client_info import describe
from starling.cluster.server.context import Context
from starling.cluster.server.server import Server
from starling.cluster.session.acl.denials import AclLogEntry
from starling.cluster.session.acl.selector import Denial, Reason
from starling.cluster.session.session import Session
from starling.cluster.spec.command import CommandSpec
from starling.protocol.resp.types import ErrorReply

_IN_EXEC: Final = {
    Reason.COMMAND: b"no permission to execute the command or subcommand",
    Reason.KEY: b"no permission to touch the specified keys",
    Reason.CHANNEL: b"no permission to access one of the channels used as arguments",
}


def denial_text(denial: Denial, username: bytes, spec: CommandSpec, argv: list[bytes] | None = None) -> bytes:
    """Describes a denial. It names the key or channel only if given `argv`, as ACL DRYRUN does."""
    if denial.reason is Reason.COMMAND:
        return b"User %b has no permissions to run the '%b' command" % (username, spec.name.encode())
    kind = b"key" if denial.reason is Reason.KEY else b"channel"
    if argv is None:
        return b"No permissions to access a " + kind
    return b"User %b has no permissions to access the '%b' %b" % (username, argv[denial.position], kind)


def denied(server: Server, session: Session, spec: CommandSpec, argv: list[bytes]) -> ErrorReply | None:
    """Returns the NOPERM error if the user may not run or queue this request, and None otherwise."""
    found = _denial(server, session, spec, argv, "toplevel" if session.queue is None else "multi")
    if found is None:
        return None
    return ErrorReply(b"NOPERM " + denial_text(found, session.user.encode(errors="surrogateescape"), spec))


def denied_in_exec(
    server: Server, session: Session, spec: CommandSpec, argv: list[bytes]
) -> ErrorReply | None:
    """Returns any ACL error of a queued command at EXEC, since the rules may have changed."""
    found = _denial(server, session, spec, argv, "multi")
    if found is None:
        return None
    return ErrorReply(
        b"NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. "
        b"This command is no longer allowed for the following reason: " + _IN_EXEC[found.reason]
    )


def denied_in_script(server: Server, client: Session, spec: CommandSpec, argv: list[bytes]) -> bytes | None:
    """Returns an error message if the ACL user of `client` may not run a command that its script calls."""
    found = _denial(server, client, spec, argv, "lua")
    if found is None:
        return None
    username = client.user.encode(errors="surrogateescape")
    return b"ERR ACL failure in script: " + denial_text(found, username, spec)


def _denial(
    server: Server, session: Session, spec: CommandSpec, argv: list[bytes], context: str
) -> Denial | None:
    found = session.restricted_user.denial(spec, argv) if session.restricted_user is not None else None
    if found is not None:
        name = spec.name.encode() if found.reason is Reason.COMMAND else argv[found.position]
        log_denial(server, session, found.reason.name.lower(), context, name, session.user)
    return found


def log_key_denial(ctx: Context, name: bytes) -> None:
    """For a handler that finds out by itself which keys it would read."""
    server, client = ctx.server, ctx.client
    where = "lua" if client is not ctx.session else "multi" if server.runner.is_nested() else "toplevel"
    log_denial(server, client, "key", where, name, client.user)


def log_denial(
    server: Server, session: Session, reason: str, context: str, name: bytes, username: str
) -> None:
    """Adds a denied command or failed authentication to ACL LOG."""
    server.statistics.acl_denials[reason] += 1
    entry = AclLogEntry(
        reason,
        context,
        name,
        username.encode(errors="surrogateescape"),
        describe(session.context, session).rstrip(b"\n"),
        server.clock.monotonic_ms(),
        server.clock.now_ms,
    )
    server.acl_log.add(entry, server.options.acllog_max_len)
