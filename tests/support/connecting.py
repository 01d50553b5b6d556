"""How end-to-end tests reach their nodes: plainly or, with STARLING_E2E_TLS=1, by nothing but TLS."""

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

from starling.tools.up.tls import TlsFiles, tls_files

HOST = "127.0.0.1"
USES_TLS = os.environ.get("STARLING_E2E_TLS") == "1"
_CHUNK = 1 << 16


@cache
def certificates() -> TlsFiles | None:
    """Those of this run; None without TLS."""
    if not USES_TLS:
        return None
    folder = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder)
    return tls_files(folder)


def options(port: int) -> dict[str, str]:
    """The directives of a node that is to be reached at this port."""
    tls = certificates()
    return {"port": str(port)} if tls is None else tls.options(port)


def server_args(port: int) -> list[str]:
    """The same for its command line."""
    return [word for name, value in options(port).items() for word in (f"--{name}", value)]


def for_redis_py(tls: TlsFiles | None) -> dict[str, Any]:
    """The options by which redis-py connects."""
    if tls is None:
        return {}
    files = {"ssl_ca_certs": tls.authority, "ssl_certfile": tls.certificate, "ssl_keyfile": tls.key}
    return {"ssl": True} | {option: str(path) for option, path in files.items()}


def for_tools() -> list[str]:
    """The options by which redis-cli and `starling` connect."""
    tls = certificates()
    return [] if tls is None else tls.words()


def dial(port: int) -> socket.socket:
    """A connection on which anything can be said."""
    connection = socket.create_connection((HOST, port), timeout=20)
    tls = certificates()
    return connection if tls is None else tls.context().wrap_socket(connection, server_hostname=HOST)


def accepted(connection: socket.socket) -> socket.socket:
    """A connection that a node has opened to us, ready to be spoken on."""
    tls = certificates()
    if tls is None:
        return connection
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tls.certificate, tls.key)
    return context.wrap_socket(connection, server_side=True)


def exchange(port: int, data: bytes) -> bytes:
    """What a node answers until it closes, or until it has read that nothing more comes."""
    answer = b""
    with socket.create_connection((HOST, port), timeout=20) as connection:
        try:
            speaker = _Plain(connection) if (tls := certificates()) is None else _Sealed(connection, tls)
            speaker.say_all(data)
            while got := speaker.hear():
                answer += got
        except TimeoutError:
            raise
        except OSError:
            pass  # it had had enough before we had sent all
    return answer


class _Plain:
    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection

    def say_all(self, data: bytes) -> None:
        self._connection.sendall(data)
        self._connection.shutdown(socket.SHUT_WR)

    def hear(self) -> bytes:
        return self._connection.recv(_CHUNK)


class _Sealed:
    """Python's SSLSocket can't end its own side and still read."""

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

    def say_all(self, data: bytes) -> None:
        self._tls.write(data)
        with suppress(ssl.SSLWantReadError):
            self._tls.unwrap()
        self._flush()

    def hear(self) -> bytes:
        while True:
            try:
                return self._tls.read(_CHUNK)
            except ssl.SSLWantReadError:
                got = self._connection.recv(_CHUNK)
                if not got:
                    return b""
                self._received.write(got)
