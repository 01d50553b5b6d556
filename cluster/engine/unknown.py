"""Builds the error replies for unknown commands and subcommands."""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, c_string
from starling.protocol.resp.types import ErrorReply

HTTP_COMMANDS = frozenset((b"post", b"host:"))
"""These command names indicate an HTTP request, as in a cross-protocol scripting attack from a web page."""


def unknown_command(server: Server, session: Session, argv: Sequence[bytes]) -> ErrorReply:
    """Returns the "unknown command" error. Also closes the connection if the request looks like HTTP."""
    if argv[0].lower() in HTTP_COMMANDS:
        _warn_of_http(server, session)
        session.close_after_reply = True
    shown = b""
    for arg in argv[1:]:
        if len(shown) >= QUOTED_BYTES_MAX:
            break
        shown += b"'%b' " % c_string(arg, QUOTED_BYTES_MAX - len(shown))
    name = c_string(argv[0], QUOTED_BYTES_MAX)
    return ErrorReply(b"ERR unknown command '%b', with args beginning with: %b" % (name, shown))


def _warn_of_http(server: Server, session: Session) -> None:
    """Logs at most once a minute, because the request needs no password."""
    minute = server.clock.monotonic_ms() // 60_000
    if minute != server.statistics.http_warning_minute:
        server.statistics.http_warning_minute = minute
        server.host.log(
            "warning",
            f"Possible SECURITY ATTACK detected: {session.address} is sending HTTP, which suggests a "
            "cross-protocol scripting attack from a web page. Connection aborted.",
        )


def unknown_subcommand(argv: Sequence[bytes]) -> ErrorReply:
    """Returns the error for a known command with an unknown subcommand."""
    return ErrorReply(
        b"ERR unknown subcommand '%b'. Try %b HELP." % (c_string(argv[1], QUOTED_BYTES_MAX), argv[0].upper())
    )
