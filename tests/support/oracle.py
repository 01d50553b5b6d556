"""Runs a real redis-server as the reference that tests compare Starling with."""

from __future__ import annotations

import os
import select
import shlex
import shutil
import socket
from collections.abc import Iterable, Sequence
from pathlib import Path

import pytest

from starling.protocol.resp.primitives import encode_command
from starling.testing import Server
from starling.tools.lib.local.cluster import HOST
from tests.support.frames import Frame, Incomplete, parse_frame, parse_reply

SERVER = shutil.which("redis-server")
REQUIRED = os.environ.get("STARLING_REQUIRE_REDIS") == "1"
NO_SERVER = "no redis-server is installed here"
TIMEOUT_S = 10.0
_END_MARKER = b"that was the last of the replies"


def real_server() -> str:
    """Returns the path of redis-server. If it is missing, skips the test, or fails it when it is required."""
    if SERVER is None:
        if REQUIRED:
            pytest.fail(f"STARLING_REQUIRE_REDIS=1, but {NO_SERVER}")
        pytest.skip(NO_SERVER)
    return SERVER


def to_argv(argv: tuple[bytes | str | int, ...]) -> list[bytes]:
    """Converts a command's arguments to bytes."""
    return [arg if isinstance(arg, bytes) else str(arg).encode() for arg in argv]


class Connection:
    """A client connection that returns each reply as raw bytes."""

    def __init__(self, port: int, protocol: int = 2, timeout_s: float = TIMEOUT_S) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=timeout_s)
        self._received = b""
        if protocol == 3:
            self.raw("HELLO", 3)

    def raw(self, *argv: bytes | str | int) -> bytes:
        """Sends a command and returns the raw bytes of its reply."""
        self.send(*argv)
        return self.next_reply()

    def send(self, *argv: bytes | str | int) -> None:
        """Sends a command without waiting. Read its reply with next_reply()."""
        self._socket.sendall(encode_command(to_argv(argv)))

    def pipeline(self, requests: Iterable[Sequence[bytes]]) -> bytes:
        """Pipelines the requests and returns their replies as one byte string."""
        encoded = b"".join(map(encode_command, requests))
        self._socket.sendall(encoded + encode_command([b"ECHO", _END_MARKER]))
        data, end = bytearray(self._received), b"$%d\r\n%b\r\n" % (len(_END_MARKER), _END_MARKER)
        self._received = b""
        while not data.endswith(end):
            piece = self._socket.recv(1 << 20)
            if not piece:
                raise ConnectionError("the server has closed the connection")
            data += piece
        return bytes(data[: -len(end)])

    def next_reply(self) -> bytes:
        """Returns the raw bytes of the next reply or push message."""
        while True:
            try:
                _, end = parse_frame(self._received)
            except Incomplete:
                self._receive_more()
                continue
            reply, self._received = self._received[:end], self._received[end:]
            return reply

    def _receive_more(self) -> None:
        """Reads all available data, because reparsing a long reply after every chunk would take minutes."""
        before = len(self._received)
        while data := self._socket.recv(1 << 20):
            self._received += data
            if not select.select([self._socket], [], [], 0.001)[0]:
                return
        if len(self._received) == before:
            raise ConnectionError("the server has closed the connection")

    def many(self, requests: bytes, count: int) -> list[bytes]:
        """Sends already encoded requests at once and returns the raw bytes of `count` replies."""
        self._socket.sendall(requests)
        return [self.next_reply() for _ in range(count)]

    def call(self, *argv: bytes | str | int) -> Frame:
        """Sends a command and returns its parsed reply."""
        return parse_reply(self.raw(*argv))

    def close(self) -> None:
        self._socket.close()


class Oracle(Server):
    """A redis-server with its own defaults and no persistence. `program` names another release or Valkey."""

    def __init__(self, folder: Path, program: str = "", **directives: object) -> None:
        super().__init__(folder, server=shlex.quote(program or real_server()), directives=directives)
        self._connections: dict[int, Connection] = {}

    def _directives(self, _address: str, port: int) -> dict[str, str]:
        return {
            "bind": HOST,
            "cluster-enabled": "no",
            "save": "",
            "enable-debug-command": "yes",
        } | self._settings

    def start(self) -> None:
        super().start()
        self._started().admin.close()  # Tests count the clients.
        self._first_config = self._config()
        self.is_redis_7_0 = b"redis_version:7.0." in self.raw("INFO", "server")

    def connection(self, protocol: int = 2) -> Connection:
        """Returns the connection to redis-server for this RESP version (2 or 3), opening it on first use."""
        if protocol not in self._connections:
            self._connections[protocol] = Connection(self.port, protocol)
        return self._connections[protocol]

    def raw(self, *argv: bytes | str | int, protocol: int = 2) -> bytes:
        """Sends a command and returns the raw bytes of its reply."""
        return self.connection(protocol).raw(*argv)

    def call(self, *argv: bytes | str | int, protocol: int = 2) -> Frame:
        """Sends a command and returns its parsed reply."""
        return self.connection(protocol).call(*argv)

    def restore_config(self) -> None:
        """Undoes all CONFIG SETs and clears the latency history, so that one test cannot affect the next."""
        self.raw("LATENCY", "RESET")
        now = self._config()
        for name, value in self._first_config.items():
            if now[name] != value:
                self.raw("CONFIG", "SET", name, value)

    def _config(self) -> dict[bytes, bytes]:
        pairs = [child.text for child in self.call("CONFIG", "GET", "*").children]
        return dict(zip(pairs[::2], pairs[1::2], strict=True))

    def stop(self) -> None:
        while self._connections:
            self._connections.popitem()[1].close()
        if self.is_running:
            self.kill()  # There is nothing to save, and a clean shutdown would wait for replicas.
        super().stop()
