"""What a client is told that names no command."""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, c_string
from starling.protocol.resp.types import ErrorReply

WEB_REQUEST = frozenset((b"post", b"host:"))
"""The words by which a web page's request to our port betrays itself."""


def unknown_command(server: Server, session: Session, argv: Sequence[bytes]) -> ErrorReply:
    """Ends the connection as well where it is a browser's."""
    if argv[0].lower() in WEB_REQUEST:
        server.host.log(
            "warning",
            f"Possible SECURITY ATTACK detected: {session.address} sends HTTP, as a web page does that "
            "was made to talk to this server. Connection aborted.",
        )
        session.close_after_reply = True
    shown = b""
    for word in argv[1:]:
        if len(shown) >= QUOTED_BYTES_MAX:
            break
        shown += b"'%b' " % c_string(word, QUOTED_BYTES_MAX - len(shown))
    name = c_string(argv[0], QUOTED_BYTES_MAX)
    return ErrorReply(b"ERR unknown command '%b', with args beginning with: %b" % (name, shown))


def unknown_subcommand(argv: Sequence[bytes]) -> ErrorReply:
    """The command is known."""
    return ErrorReply(
        b"ERR unknown subcommand '%b'. Try %b HELP." % (c_string(argv[1], QUOTED_BYTES_MAX), argv[0].upper())
    )
