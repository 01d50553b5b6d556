"""Sends requests that were encoded beforehand, so that generating load costs less than serving it."""

from __future__ import annotations

import socket
import ssl
import struct
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

import hiredis

from starling.tools.bench.workloads.datasets import Request
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST

TIMEOUT_S = 300
_CHUNK_BYTES = 1 << 15
"""Untimed pipelines stay about this small, so that client buffers do not distort memory figures."""


class RejectedError(AdminError):
    """A server replied with an error, usually because it lacks the command or an option."""


class Chunk(NamedTuple):
    """One pipeline of encoded requests."""

    data: bytes
    requests: int


def pipelines(groups: Iterable[Sequence[Request]], depth: int = 0) -> Iterator[Chunk]:
    """Encodes requests as pipelines of `depth` requests, or without a depth, of a moderate size in bytes.

    A group, such as a transaction, is never split, so its pipeline may be a little deeper.
    """
    parts: list[bytes] = []
    size = 0
    for group in groups:
        for request in group:
            parts.append(hiredis.pack_command(request))  # type: ignore[arg-type]  # wrong in the stub
            size += len(parts[-1])
        if len(parts) >= depth if depth else size >= _CHUNK_BYTES:
            yield Chunk(b"".join(parts), len(parts))
            parts, size = [], 0
    if parts:
        yield Chunk(b"".join(parts), len(parts))


class Connection:
    """A blocking connection on which sending and receiving are separate steps.

    It begins with the `greeting` requests, such as AUTH. With a `lifetime`, it reconnects after that many
    pipelines, of which `age` count as sent already.
    """

    def __init__(
        self,
        port: int,
        tls: ssl.SSLContext | None = None,
        greeting: Sequence[Request] = (),
        lifetime: int = 0,
        age: int = 0,
    ) -> None:
        self._port, self._tls, self._lifetime, self._age = port, tls, lifetime, age
        self._greeting = list(pipelines([greeting]))
        self._connect()

    def _connect(self) -> None:
        self._socket = socket.create_connection((HOST, self._port), TIMEOUT_S)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls is not None:
            self._socket = self._tls.wrap_socket(self._socket, server_hostname=HOST)
        self._reader = hiredis.Reader()
        for chunk in self._greeting:
            self._socket.sendall(chunk.data)
            if error := first_error(self.receive(chunk.requests)):
                self.close()
                raise RejectedError(error)

    def send(self, chunk: Chunk) -> None:
        if self._lifetime and self._age and not self._age % self._lifetime:
            self.close()
            self._connect()
        self._age += 1
        self._socket.sendall(chunk.data)

    def receive(self, count: int) -> list[Any]:
        """Returns the next replies, including errors. Raises OSError if the server is gone or hangs."""
        replies: list[Any] = []
        while len(replies) < count:
            if (reply := self._reader.gets()) is not False:
                replies.append(reply)
            elif data := self._socket.recv(1 << 16):
                self._reader.feed(data)
            else:
                raise ConnectionResetError("the server closed the connection")
        return replies

    def close(self) -> None:
        # The server sees an ordinary close. The reset after it avoids TIME_WAIT, which uses up ports.
        with suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self._socket.shutdown(socket.SHUT_WR)
        self._socket.close()


def exchange(connections: Sequence[Connection], chunks: Sequence[Chunk]) -> Iterator[list[Any]]:
    """Sends one pipeline on each connection, waits for all replies, and repeats. Yields each pipeline's
    replies. Raises RejectedError for an error reply, once no reply is outstanding.
    """
    for start in range(0, len(chunks), len(connections)):
        wave = list(zip(connections, chunks[start : start + len(connections)], strict=False))
        for connection, chunk in wave:
            connection.send(chunk)
        for replies in [connection.receive(chunk.requests) for connection, chunk in wave]:
            if error := first_error(replies):
                raise RejectedError(error)
            yield replies


def first_error(replies: list[Any]) -> str:
    """Returns the text of the first error reply, or "" if there is none."""
    if hiredis.ReplyError not in map(type, replies):  # This avoids a Python loop in the usual case.
        return ""
    return next(str(each) for each in replies if type(each) is hiredis.ReplyError)
