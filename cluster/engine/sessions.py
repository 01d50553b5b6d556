"""Creates and destroys Session objects, which hold the state of one client each. On a replica, the link to
the primary has one too.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.server.context import Context
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.protocol.resp.types import Reply

UNIQUE_ID_MIN: Final = 1 << 32
_PUBSUB: Final = Kind.PUBSUB


def _first_unique_id(core: Core) -> int:
    """Behind one address, an ID must name one client in the whole cluster, so each process counts from a
    point of its own. IDs stay below 2**53, which JavaScript can hold.
    """
    process = f"{core.me.node_id} {core.me.incarnation}"
    return UNIQUE_ID_MIN + int(hashlib.sha256(process.encode()).hexdigest()[:13], 16)


class Sessions:
    """Assigns client IDs and maintains `server.sessions`, the table of connected clients.

    `primary` is the session that applies the replication stream on a replica. The `on_close` callback is
    called for each client that disconnects, so that its blocked or postponed request can be dropped.
    """

    def __init__(self, server: Server, primary: Session, on_close: Callable[[Session], None]) -> None:
        self._server = server
        self._primary = primary
        self._on_close = on_close
        self._next_id = 1

    def open(
        self, address: str, local_address: str, deliver: Callable[[Reply], None], close: Callable[[], None]
    ) -> Session:
        """Creates and registers the session of a new client."""
        server = self._server
        session = Session(self._new_id(), address, local_address, deliver, close, server.clock.monotonic_ms())
        session.last_interaction_ms = session.created_ms
        session.context = Context(server, session)
        server.authenticate_as_default(session)
        server.sessions[session.id] = session
        server.statistics.connections += 1
        return session

    def close(self, session: Session) -> None:
        """Unregisters a disconnected client and drops its watches, subscriptions and pending request."""
        self._server.sessions.pop(session.id, None)
        self._server.watches.forget(session)
        self._server.pubsub_of(session).forget(session)
        if session.kind is _PUBSUB:  # Having no subscriptions, it is the stream of another node.
            self._server.remote_subscribers.forget(session)
        if self._server.maintenance.subscribers:
            self._server.maintenance.forget(session)
        if session.monitors:
            self._server.monitors.forget(session)
        if session.tracking is not None:
            self._server.tracking.stop(session)
        self._on_close(session)

    def open_primary(self, address: str, local_address: str, close: Callable[[], None]) -> Session:
        """Registers the link to our primary as a client, so that CLIENT LIST and CLIENT KILL see it.

        As in Redis, the client keeps its ID across a partial resync.
        """
        session, now_ms = self._primary, self._server.clock.monotonic_ms()
        session.address, session.local_address, session.close = address, local_address, close
        if not session.id:
            session.id, session.created_ms = self._new_id(), now_ms
        session.last_interaction_ms = now_ms
        self._server.sessions[session.id] = session
        return session

    def close_primary(self) -> None:
        """Removes the client that represents the link to our primary from the client list, if it is
        listed.
        """
        self._server.sessions.pop(self._primary.id, None)

    def _new_id(self) -> int:
        server = self._server
        if (
            server.core is not None
            and server.is_sharded
            and self._next_id < UNIQUE_ID_MIN
            and server.options.has_standalone_port()
        ):
            self._next_id = _first_unique_id(server.core)  # CONFIG SET can open the port at any time.
        self._next_id += 1
        return self._next_id - 1
