"""A TLS connection: OpenSSL, through two buffers in memory, between a link's socket and its endpoint.

What is sent is encrypted as the peer takes it. Else a reply of 100 MB would hold up all other clients, and be
in memory twice.
"""

from __future__ import annotations

import contextlib
import socket
import ssl
from collections.abc import Callable
from select import EPOLLIN

from starling.cluster.node.os.poller import SocketLink, Turns
from starling.cluster.node.os.tls import reason_of
from starling.cluster.node.os.transmit import send
from starling.cluster.node.world import Endpoint

SHUTDOWN_S = 1.0
"""How long a peer may take to say that it has seen our end of a connection."""

_RECORD_BYTES = 1 << 14
_PIECE_BYTES = 1 << 16


class TlsLink(SocketLink):
    """Its endpoint is connected when the handshake has succeeded, and is told why where it has not, or not
    within `handshake_s`. Whether we are the server follows from the context.

    `on_settled(link)` is called once: when the endpoint is connected, or else when the link has ended.
    """

    def __init__(
        self,
        turns: Turns,
        sock: socket.socket,
        peer_name: object,
        endpoint: Endpoint,
        context: ssl.SSLContext,
        handshake_s: float,
        reads_max: int = 1,
    ) -> None:
        self.on_settled: Callable[[TlsLink], None] | None = None
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(
            self._incoming, self._outgoing, context.protocol == ssl.PROTOCOL_TLS_SERVER
        )
        # After what may fail: from here on the poller knows this link.
        SocketLink.__init__(self, turns, sock, peer_name, endpoint, reads_max)
        self._is_connected = self._has_peer_closed = False
        self._failure = ""
        self._encrypted = b""
        self._encrypted_of_bytes = 0
        """So much of the queue is sent when that is."""
        late = f"SSL handshake is taking longer than {handshake_s:.3g} seconds"
        self._timer = turns.loop.call_later(handshake_s, self._end, late)

    def begin(self) -> None:
        """Begins the handshake: a client speaks first."""
        try:
            self._decrypt()
        except Exception as error:
            self.fail(error)

    def resume_reading(self) -> None:
        SocketLink.resume_reading(self)
        if self._has_peer_closed:
            self._turns.loop.call_soon(self._close_unless_paused)

    def _received(self, data: bytes) -> None:
        if self._is_ending:
            if not data:
                self._end("")
        elif not data and self._is_connected:
            self._peer_closed()
        elif not data:
            self.close()
        elif not self._has_peer_closed:
            self._incoming.write(data)
            self._decrypt()

    def _decrypt(self) -> None:
        """All whole records that have come."""
        texts = []
        try:
            if not self._is_connected:
                self._tls.do_handshake()
                self._is_connected = True
                self._settle()
                SocketLink.begin(self)
            while self._incoming.pending and not (self._has_peer_closed or self._is_ending):
                texts.append(self._tls.read(_RECORD_BYTES))
                self._has_peer_closed = not texts[-1]
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            self._fail(reason_of(error))
            return
        if self._outgoing.pending:
            self._answer_for_openssl()
        text = b"".join(texts)
        if text:
            SocketLink._received(self, text)
        if self._has_peer_closed:
            self._turns.loop.call_soon(self._close_unless_paused)

    def _answer_for_openssl(self) -> None:
        """Its own records leave with whatever is sent next. A peer can ask for them without end."""
        if not self._queue and not self._is_ending:
            self._enqueue(b"")
        elif self._outgoing.pending > _PIECE_BYTES:
            self._end("the peer does not take what it asks for")

    def _close_unless_paused(self) -> None:
        """An endpoint that has paused is still busy with what came before the peer's end."""
        if self._watched & EPOLLIN and not self._is_ending:
            self._peer_closed()

    def _fail(self, reason: str) -> None:
        """Nothing can be sent any more but OpenSSL's alert, which tells the peer why."""
        self._failure = reason
        self._queue.clear()
        self.close()

    def _send(self, data: bytes | bytearray, start: int) -> int:
        if not self._encrypted:
            piece = data[start : start + _PIECE_BYTES] if start or len(data) > _PIECE_BYTES else data
            self._encrypted_of_bytes = 0
            while self._encrypted_of_bytes < len(piece):  # OpenSSL may stop after a record
                done = self._encrypted_of_bytes
                self._encrypted_of_bytes += self._tls.write(memoryview(piece)[done:] if done else piece)
            self._encrypted = self._outgoing.read()
        while self._encrypted:
            sent = send(self._descriptor, self._encrypted, 0)
            self._encrypted = self._encrypted[sent:] or self._outgoing.read()
        return self._encrypted_of_bytes

    def _finish(self) -> None:
        """Says so, and waits for the peer's end: to close while it still sends would reset the connection,
        and it would lose our last words."""
        if self._is_connected and not self._failure:
            with contextlib.suppress(ssl.SSLError):  # it misses the peer's answer
                self._tls.unwrap()
        with contextlib.suppress(OSError):
            self._send(b"", 0)
            self._sock.shutdown(socket.SHUT_WR)
        self._watch(EPOLLIN)
        self._timer.cancel()
        self._timer = self._turns.loop.call_later(SHUTDOWN_S, self.abort)

    def _end(self, reason: str) -> None:
        reason = self._failure or reason
        if not self._is_connected:
            host, port = self.peer_address
            reason = reason or "the connection was closed"
            reason += f" (addr={host}:{port})" if self._tls.server_side else ""
        self._settle()
        SocketLink._end(self, reason)

    def _settle(self) -> None:
        self._timer.cancel()
        on_settled, self.on_settled = self.on_settled, None
        if on_settled is not None:
            on_settled(self)
