"""A listening socket whose connections begin with a TLS handshake.

A handshake costs milliseconds of CPU and tens of kilobytes, and whoever can reach the port can ask for one.
So it has to end soon, and only so many are under way: when one more comes, the oldest gives way. That is a
stranger's who stalls, since an honest one takes a few round trips.
"""

from __future__ import annotations

import socket
import ssl
from collections.abc import Callable

from starling.cluster.node.os.acceptor import Acceptor
from starling.cluster.node.os.poller import Turns
from starling.cluster.node.os.tls_link import TlsLink
from starling.cluster.node.world import Endpoint, PortKind

HANDSHAKE_S = 10.0
HANDSHAKES_MAX = 512


class TlsListener:
    """Each connection takes the certificates of its moment."""

    def __init__(
        self,
        turns: Turns,
        sock: socket.socket,
        accept: Callable[[socket.socket], Endpoint],
        context: Callable[[], ssl.SSLContext],
        kind: PortKind,
        rejected: Callable[[], object],
    ) -> None:
        self._turns = turns
        self._accept = accept
        self._context = context
        self.handshakes: dict[TlsLink, None] = {}
        """Those under way, the oldest first."""
        self._rejected = rejected
        self._acceptor = Acceptor(turns.loop, sock, self._accepted, kind=kind, rejected=self._reject)
        self.port = self._acceptor.port

    def close(self) -> None:
        """Connections that stand stay."""
        self._acceptor.close()

    def _reject(self) -> bytes:
        """No reply is possible before a handshake. The oldest one makes room for the peer's next attempt."""
        self._rejected()
        if self.handshakes:
            next(iter(self.handshakes)).abort()
        return b""

    def _accepted(self, sock: socket.socket, peer_name: object) -> None:
        if len(self.handshakes) >= HANDSHAKES_MAX:
            next(iter(self.handshakes)).abort()
        link = TlsLink(self._turns, sock, peer_name, self._accept(sock), self._context(), HANDSHAKE_S)
        self.handshakes[link] = None
        link.on_settled = self.handshakes.pop
