"""A replica that is nothing but its connection."""

from __future__ import annotations

import socket

from starling.protocol.resp.primitives import encode_command
from tests.support.server_process import SERVER_TIMEOUT_S, ServerProcess


class RawReplica:
    """A replica's connection that takes its copy and then says and reads what the test wants. With `after` it
    goes on behind that place of the primary's stream instead."""

    def __init__(self, primary: ServerProcess, *, parts: str | None = None, after: int | None = None) -> None:
        self._primary = primary
        self.copy = b""
        self._socket = socket.create_connection(("127.0.0.1", primary.port), timeout=SERVER_TIMEOUT_S)
        self._said = b""
        for words in (("REPLCONF", "listening-port", "1"), ("REPLCONF", "capa", "eof", "capa", "psync2")):
            self._say(*words)
        if parts is not None:
            self._say("REPLCONF", "rdb-filter-only", parts)
        if after is None:
            self._socket.sendall(encode_command([b"PSYNC", b"?", b"-1"]))
            assert self._line().startswith(b"+FULLRESYNC")
            self._take_copy()
        else:
            history = primary.info("replication", "master_replid").encode()
            self._socket.sendall(encode_command([b"PSYNC", history, b"%d" % (after + 1)]))
            assert self._line().startswith(b"+CONTINUE")
        self.acknowledge()
        primary.until(
            "the replica to be online", lambda: "state=online" in primary.info("replication", "slave0")
        )

    def _say(self, *words: str) -> None:
        self._socket.sendall(encode_command([word.encode() for word in words]))
        self._line()

    def _received(self) -> bytes:
        data = self._socket.recv(1 << 16)
        if not data:
            raise ConnectionError
        return data

    def _more(self) -> None:
        self._said += self._received()

    def _line(self) -> bytes:
        while True:
            while b"\n" not in self._said:
                self._more()
            line, _, self._said = self._said.partition(b"\n")
            if line.strip():
                return line.strip()

    def _take_copy(self) -> None:
        announced = self._line()
        data, self._said = bytearray(self._said), b""
        if announced.startswith(b"$EOF:"):
            end = announced[5:]
            while (size := data.find(end, max(0, len(data) - (1 << 16) - len(end)))) < 0:
                data += self._received()
            self._said = bytes(data[size + len(end) :])
        else:
            size = int(announced[1:])
            while len(data) < size:
                data += self._received()
            self._said = bytes(data[size:])
        self.copy = bytes(data[:size])

    def wait_for(self, words: bytes) -> None:
        """Reads until the stream has brought this."""
        while words not in self._said:
            self._said = self._said[-len(words) :]
            self._more()

    def acknowledge(self) -> None:
        self._socket.sendall(encode_command([b"REPLCONF", b"ACK", b"0"]))

    def close(self) -> None:
        self._socket.close()
