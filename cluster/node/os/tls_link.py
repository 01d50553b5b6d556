"""A TLS connection. OpenSSL does no socket I/O itself: it encrypts and decrypts through two memory buffers.

Output is encrypted piece by piece as the peer reads it. Otherwise a 100 MB reply would block all other
clients and be held in memory twice. The two buffers never shrink, so each gets at most one record at a time.
"""

from __future__ import annotations

import contextlib
import socket
import ssl
from collections.abc import Callable
from typing import Any

from starling.cluster.node.os.poller import Poller, SocketLink
from starling.cluster.node.os.readiness import READING, borrowed
from starling.cluster.node.os.tls import reason_of
from starling.cluster.node.os.transmit import send
from starling.cluster.node.world import Endpoint

SHUTDOWN_S = 1.0
"""How long to wait for the peer to close its side after this side has closed."""

_RECORD_BYTES = 1 << 14
_ENCRYPTED_RECORD_BYTES = _RECORD_BYTES + 22
"""A full TLS 1.3 record, with its header, content type and tag."""
_PIECE_BYTES = 1 << 16


class TlsLink(SocketLink):
    """A socket connection that speaks TLS, as server or client depending on the SSL context.

    Its handler (`endpoint`) gets connected() once the handshake succeeds, or closed() with the reason if it
    fails or takes longer than `handshake_s`. The `on_settled` callback is called once in either case.
    """

    def __init__(
        self,
        poller: Poller,
        descriptor: int,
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
        # Every request needs these. SSLObject's own read() and write() only pass the call on, in Python.
        native: Any = getattr(self._tls, "_sslobj", self._tls)
        self._read_plain, self._write_plain = native.read, native.write
        self._write_incoming, self._read_outgoing = self._incoming.write, self._outgoing.read
        self.is_connected = self.has_timed_out = False
        self._failure = ""
        self._encrypted = b""
        self._encrypted_of_bytes = 0
        """How many bytes of queued plaintext were encrypted to produce the ciphertext that is now being
        sent.
        """
        self._timer = poller.loop.call_later(handshake_s, self._time_out, handshake_s)
        try:  # This registers the link with the poller, so it comes after the calls that can fail.
            SocketLink.__init__(self, poller, descriptor, peer_name, endpoint, reads_max)
        except Exception:
            self._timer.cancel()
            raise

    def _time_out(self, handshake_s: float) -> None:
        self.has_timed_out = True
        self._end(f"SSL handshake is taking longer than {handshake_s:.3g} seconds")

    def begin(self) -> None:
        """Starts the handshake of an outgoing connection by sending the ClientHello."""
        try:
            self._decrypt(b"")
        except Exception as error:
            self.fail(error)

    def resume_reading(self) -> None:
        SocketLink.resume_reading(self)
        if self._has_peer_closed:
            self._poller.loop.call_soon(self._close_unless_paused)

    def _received(self, data: bytes) -> None:
        if self._is_ending:
            if not data:
                self._end("")
        elif not data and self.is_connected:
            self._peer_closed()
        elif not data:
            self.close()
        elif not self._has_peer_closed:
            self._decrypt(data)

    def _decrypt(self, data: bytes) -> None:
        """Advances the handshake, then decrypts and delivers all complete records."""
        texts: list[bytes] = []
        try:
            if len(data) <= _ENCRYPTED_RECORD_BYTES:
                self._read_records(data, texts)
            else:
                for start in range(0, len(data), _ENCRYPTED_RECORD_BYTES):
                    self._read_records(memoryview(data)[start : start + _ENCRYPTED_RECORD_BYTES], texts)
        except ssl.SSLError as error:
            self._fail(reason_of(error))
            return
        if self._outgoing.pending:
            self._send_control_records()
        text = b"".join(texts)
        if text:
            SocketLink._received(self, text)
        if self._has_peer_closed:
            self._close_unless_paused()

    def _read_records(self, data: bytes | memoryview, texts: list[bytes]) -> None:
        """Passes input to OpenSSL, and appends the text of each record that it completes. Raises SSLError."""
        self._write_incoming(data)
        try:
            if not self.is_connected:
                self._tls.do_handshake()
                self.is_connected = True
                self._settle()
                SocketLink.begin(self)
            while self._incoming.pending and not (self._has_peer_closed or self._is_ending):
                texts.append(self._read_plain(_RECORD_BYTES))
                self._has_peer_closed = not texts[-1]
        except ssl.SSLWantReadError:
            pass

    def _send_control_records(self) -> None:
        """Schedules sending the TLS control records that OpenSSL has generated, such as handshake messages.
        Closes the connection if too many pile up, because a peer could trigger them endlessly without reading
        them.
        """
        if not self._queue and not self._is_ending:
            self._enqueue(b"", 0)
        elif self._outgoing.pending > _PIECE_BYTES:
            self._end("the peer is not reading TLS control records")

    def _close_unless_paused(self) -> None:
        """Closes the connection after the peer's TLS close_notify. Does nothing while the connection's
        handler has paused reading, because it is then still processing earlier data.
        """
        if self._watched & READING and not self._is_ending:
            self._peer_closed()

    def _fail(self, reason: str) -> None:
        """Closes after a TLS error. It drops queued data, and sends only the alert that gives the reason."""
        self._failure = reason
        self._queue.clear()
        self.close()

    def _send(self, data: bytes | bytearray, start: int) -> int:
        if not self._encrypted:
            at, records = start, []
            while at < len(data) and at - start < _PIECE_BYTES:
                is_whole = not at and len(data) <= _RECORD_BYTES
                at += self._write_plain(data if is_whole else memoryview(data)[at : at + _RECORD_BYTES])
                records.append(self._read_outgoing())
            self._encrypted = b"".join(records) or self._read_outgoing()
            self._encrypted_of_bytes = at - start
        while self._encrypted:
            sent = send(self._descriptor, self._encrypted, 0)
            self._encrypted = self._encrypted[sent:] or self._read_outgoing()
        return self._encrypted_of_bytes

    def _finish(self) -> None:
        """Sends close_notify and waits for the peer to close. Closing while the peer is still sending would
        reset the connection, and the peer could lose our last data.
        """
        if self.is_connected and not self._failure:
            # unwrap() raises because the peer's close_notify has not arrived.
            with contextlib.suppress(ssl.SSLError):
                self._tls.unwrap()
        with contextlib.suppress(OSError):
            self._send(b"", 0)
            with borrowed(self._descriptor) as sock:
                sock.shutdown(socket.SHUT_WR)
        self._watch(READING)
        self._timer.cancel()
        self._timer = self._poller.loop.call_later(SHUTDOWN_S, self.abort)

    def _end(self, reason: str) -> None:
        reason = self._failure or reason
        if not self.is_connected:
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
