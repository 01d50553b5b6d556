"""The pre-execution checks on sentinel-port.

Its commands touch no data, so they are answered during pauses, loading and long scripts too. Its clients may
have no password, so the memory that each can hold is limited.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.checks import (
    PASS,
    Check,
    Request,
    check_authenticated,
    check_shared_state,
    check_subscriber_mode,
)
from starling.cluster.server.server import Server
from starling.protocol.resp.types import ErrorReply, Reply

SUBSCRIPTIONS_MAX: Final = 128
CHANNEL_BYTES_MAX: Final = 128


def _check_login(server: Server, request: Request) -> Reply:
    return check_authenticated(server, request) if server.options.sentinel_require_auth else PASS


def _check_subscriptions(_server: Server, request: Request) -> Reply:
    """Limits channels and patterns, and likewise the prefixes of CLIENT TRACKING."""
    session, names = request.session, request.argv[1:]
    if request.entry.name in ("subscribe", "psubscribe"):
        count = len({*session.channels, *session.patterns, *names})
    elif request.entry.name == "client|tracking":
        count = sum(name.upper() == b"PREFIX" for name in names)
        if count and session.tracking is not None:
            count += len(session.tracking.prefixes)
    else:
        return PASS
    if count <= SUBSCRIPTIONS_MAX and max(map(len, names)) <= CHANNEL_BYTES_MAX:
        return PASS
    return ErrorReply(
        b"ERR sentinel-port allows %d subscriptions per client, with names of up to %d bytes"
        % (SUBSCRIPTIONS_MAX, CHANNEL_BYTES_MAX)
    )


SENTINEL_CHECKS: Final[tuple[Check, ...]] = (
    _check_login,
    check_shared_state,
    check_subscriber_mode,
    _check_subscriptions,
)
