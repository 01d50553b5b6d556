"""Connects end-to-end tests to their nodes over plain TCP, or over TLS if STARLING_E2E_TLS=1."""

from __future__ import annotations

import atexit
import os
import shutil
import socket
import ssl
import tempfile
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from starling.tools.lib.client.tls import IsolatedSocket
from starling.tools.lib.local.tls import TlsFiles, tls_files

HOST = "127.0.0.1"
USES_TLS = os.environ.get("STARLING_E2E_TLS") == "1"
_CHUNK = 1 << 16

# Otherwise redis-py's write to a killed node could fail another connection of the same test.
ssl.SSLContext.sslsocket_class = IsolatedSocket


@cache
def certificates() -> TlsFiles | None:
    """Returns the CA, certificate and key files of this test run, or None unless STARLING_E2E_TLS=1."""
    if not USES_TLS:
        return None
    folder = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder)
    return tls_files(folder)


def options(port: int) -> dict[str, str]:
    """Returns the config directives that make a node listen on this port, with TLS if STARLING_E2E_TLS=1."""
    tls = certificates()
    return {"port": str(port)} if tls is None else tls.options(port)


def server_args(port: int) -> list[str]:
    """Returns the server's command-line arguments for listening on this port, with TLS if
    STARLING_E2E_TLS=1.
    """
    return [arg for name, value in options(port).items() for arg in (f"--{name}", value)]


def for_redis_py(tls: TlsFiles | None) -> dict[str, Any]:
    """Returns the TLS keyword arguments for redis-py."""
    if tls is None:
        return {}
    files = {"ssl_ca_certs": tls.ca_file, "ssl_certfile": tls.certificate, "ssl_keyfile": tls.key}
    return {"ssl": True} | {option: str(path) for option, path in files.items()}


def for_tools() -> list[str]:
    """Returns the TLS command-line arguments for redis-cli and `starling`."""
    tls = certificates()
    return [] if tls is None else tls.cli_args()


def dial(port: int) -> socket.socket:
    """Opens a raw socket to a node, wrapped in TLS if that is enabled."""
    connection = socket.create_connection((HOST, port), timeout=20)
    tls = certificates()
    return connection if tls is None else tls.context().wrap_socket(connection, server_hostname=HOST)


def accepted(connection: socket.socket) -> socket.socket:
    """Wraps a connection accepted from a node in server-side TLS, if that is enabled."""
    tls = certificates()
    if tls is None:
        return connection
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tls.certificate, tls.key)
    return context.wrap_socket(connection, server_side=True)


def exchange(port: int, data: bytes) -> bytes:
    """Sends `data`, closes the write side, and returns everything received until the node disconnects."""
    received = b""
    with socket.create_connection((HOST, port), timeout=20) as connection:
        try:
            stream = (
                PlainStream(connection) if (tls := certificates()) is None else TlsStream(connection, tls)
            )
            stream.send(data, half_close=True)
            while chunk := stream.receive():
                received += chunk
        except TimeoutError:
            raise
        except OSError:
            pass  # The node closed the connection before all data was sent.
    return received


class PlainStream:
    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection

    def send(self, data: bytes, *, half_close: bool = False) -> None:
        self._connection.sendall(data)
        if half_close:
            self._connection.shutdown(socket.SHUT_WR)

    def receive(self) -> bytes:
        return self._connection.recv(_CHUNK)


class TlsStream:
    """A TLS connection over memory BIOs, because SSLSocket cannot half-close and keep reading."""

    def __init__(self, connection: socket.socket, tls: TlsFiles) -> None:
        self._connection = connection
        self._received, self._to_send = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = tls.context().wrap_bio(self._received, self._to_send, server_hostname=HOST)
        while True:
            try:
                self._tls.do_handshake()
            except ssl.SSLWantReadError:
                self._flush()
                self._received.write(self._connection.recv(_CHUNK))
            else:
                return

    def _flush(self) -> None:
        self._connection.sendall(self._to_send.read())

    def send(self, data: bytes, *, half_close: bool = False) -> None:
        self._tls.write(data)
        if half_close:
            unread = self._received.read()  # unwrap() fails if it finds data instead of a close_notify.
            with suppress(ssl.SSLWantReadError):
                self._tls.unwrap()
            self._received.write(unread)
        self._flush()

    def receive(self) -> bytes:
        while True:
            try:
                return self._tls.read(_CHUNK)
            except ssl.SSLWantReadError:
                chunk = self._connection.recv(_CHUNK)
                if not chunk:
                    return b""
                self._received.write(chunk)
