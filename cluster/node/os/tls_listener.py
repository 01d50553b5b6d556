"""A listening socket whose connections begin with a TLS handshake.

A handshake costs milliseconds of CPU and tens of kilobytes, and anyone who can reach the port can start one.
Handshakes therefore have a timeout, and their number is limited. At the limit the oldest is aborted. It most
likely belongs to a stalled peer, since a normal handshake takes only a few round trips.
"""

from __future__ import annotations

import socket
import ssl
from collections.abc import Callable

from starling.cluster.node.os.acceptor import Acceptor
from starling.cluster.node.os.poller import Poller
from starling.cluster.node.os.tls_link import TlsLink
from starling.cluster.node.world import Endpoint, PortKind

HANDSHAKE_S = 10.0
HANDSHAKES_MAX = 512


class TlsListener:
    """Accepts TLS connections. Each one uses the certificates that are configured when it is accepted."""

    def __init__(
        self,
        poller: Poller,
        sock: socket.socket,
        accept: Callable[[socket.socket], Endpoint],
        context: Callable[[], ssl.SSLContext],
        kind: PortKind,
        rejected: Callable[[], object],
        reclaim: Callable[[], bool],
    ) -> None:
        self._poller = poller
        self._accept = accept
        self._context = context
        self.handshakes: dict[TlsLink, None] = {}
        """The pending handshakes, oldest first."""
        self._rejected = rejected
        self._acceptor = Acceptor(
            poller.loop, sock, self._accepted, kind=kind, rejected=self._reject, reclaim=reclaim
        )
        self.port = self._acceptor.port

    def close(self) -> None:
        """Stops listening. Established connections stay open."""
        self._acceptor.close()

    def _reject(self) -> bytes:
        """Counts a rejected connection. No error reply can be sent before a TLS handshake."""
        self._rejected()
        return b""

    def _accepted(self, sock: socket.socket, peer_name: object) -> None:
        if len(self.handshakes) >= HANDSHAKES_MAX:
            next(iter(self.handshakes)).abort()
        link = TlsLink(self._poller, sock, peer_name, self._accept(sock), self._context(), HANDSHAKE_S)
        self.handshakes[link] = None
        link.on_settled = self.handshakes.pop
