"""Fetches an RDB snapshot from a node with the replication protocol, as `redis-cli --rdb` does.

The connection never acknowledges a write, so it counts for neither WAIT nor cluster-write-acks.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from starling.protocol.archiving import NO_CONTINUE, STREAM_OPTION
from starling.protocol.psync import FIELD_EXPIRY_CAPABILITY
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.client.connection import Client, ServerError, UnreachableError, info, show

EXPORT_ADVICE = "export an RDB file (BGSAVE, or the service's export) and run `starling restore TARGET FILE`"
_POLL_S = 0.02
_FORK_POLL_S = 0.05
_ACK_PERIOD_S = 0.25
_SILENCE_S_MAX = 60.0
"""The default of repl-timeout. A node that is preparing a snapshot sends a newline every second."""
_LINE_BYTES_MAX = 4096
_CHUNK_BYTES = 256 << 10
_CLOSED = (
    "the node closed the connection; see its log, and check its client-output-buffer-limit for replicas, "
    "repl-timeout and repl-diskless-sync"
)


class Position(NamedTuple):
    """A point in a shard's replication stream."""

    id: str
    offset: int


class SnapshotConnection(Client):
    """A connection for one snapshot: call prepare(), start() and chunks() in that order.

    `tick` is called many times per second while the connection waits, and may raise to cancel the transfer.
    """

    _buffer = b""
    server = ""
    """The name and version of the node's software, such as "valkey 9.1.0"."""

    def prepare(self, *, diskless: bool, with_stream: bool = False) -> None:
        """Sends the handshake. Without `diskless`, the node saves its RDB file and sends that."""
        fields = info(self, "server")
        name = next((each for each in ("starling", "valkey") if f"{each}_version" in fields), "redis")
        version = fields.get(f"{name}_version", "")
        self.server = f"{name} {version}"
        options = [("capa", "psync2")] if with_stream else [("rdb-only", "1")]
        if diskless:
            options.append(("capa", "eof"))
        if name == "starling" and with_stream:
            options.append(("capa", FIELD_EXPIRY_CAPABILITY.decode()))
        if name == "valkey":
            # Valkey 9 sends an older RDB format, without field TTLs, to a replica of unknown version.
            options.append(("version", version))
        self.setup = [("REPLCONF", *option) for option in options]
        for reply in self.pipeline(self.setup):
            # A server answers ERR to the options that it lacks, and works without them.
            if isinstance(reply, ServerError) and reply.code != "ERR":
                raise reply

    def has_fork(self) -> bool:
        fields = info(self, "persistence")
        return "1" in (fields.get("rdb_bgsave_in_progress"), fields.get("aof_rewrite_in_progress"))

    def await_fork(self, tick: Callable[[], None]) -> None:
        """Waits for the node's running child process, which would delay our snapshot or be shared with it."""
        while self.has_fork():
            tick()
            time.sleep(_FORK_POLL_S)

    def start(self, tick: Callable[[], None]) -> Position:
        """Requests the snapshot, and returns its position as soon as the node has fixed its content."""
        self._send(b"PSYNC", b"?", b"-1")
        found = self._expect(rb"\+FULLRESYNC (\w+) (\d+).*", tick)
        return Position(found[1].decode(), int(found[2]))

    def resume(self, after: Position | None, tick: Callable[[], None], archive: str = "") -> Position | None:
        """Asks for the stream after a position, instead of prepare(), start() and chunks(). Returns where it
        begins, or None if the node cannot continue there.

        With the name of an `archive`, it asks Starling for an archiver's stream. None means from now on.
        """
        self.prepare(diskless=True, with_stream=True)
        if archive:
            with self.pinned():
                self.call("REPLCONF", STREAM_OPTION, archive)
        position = after or Position("?", -2)
        self._send(b"PSYNC", position.id.encode(), b"%d" % (position.offset + 1))
        try:
            found = self._expect(rb"\+(CONTINUE|FULLRESYNC) ?(\w*) ?(\d*).*", tick)
        except ServerError as error:
            if error.code != NO_CONTINUE:
                raise
            return None
        start = Position(found[2].decode() or position.id, int(found[3] or position.offset))
        return start if found[1] == b"CONTINUE" else None

    def chunks(self, tick: Callable[[], None]) -> Iterator[bytes]:
        """Yields the bytes of the RDB file."""
        found = self._expect(rb"\$(?:EOF:(.{40})|(\d+))", tick)
        data, marker = self._buffer, found[1]
        if marker:
            while (end := data.find(marker)) < 0:
                yield data[: -len(marker)]
                data = data[-len(marker) :] + self._receive(tick)
        else:
            end = int(found[2])
            while len(data) < end:
                yield data
                end -= len(data)
                data = self._receive(tick)
        self._buffer = data[end + len(marker or b"") :]
        yield data[:end]

    def stream(self, tick: Callable[[], None]) -> Iterator[bytes]:
        """Yields the replication stream that follows the RDB file, if prepare() has asked for it."""
        due_s = 0.0

        def keep_alive() -> None:
            nonlocal due_s
            tick()
            if time.monotonic() >= due_s:
                # The node starts the stream after an ack, and drops a replica that sends none.
                self._send(b"REPLCONF", b"ACK", b"0")
                due_s = time.monotonic() + _ACK_PERIOD_S

        yield self._buffer
        while True:
            yield self._receive(keep_alive)

    def _send(self, *argv: bytes) -> None:
        try:
            self._connected().sendall(encode_command(argv))
        except (BrokenPipeError, ConnectionResetError) as error:
            raise self._broken(_CLOSED) from error
        except OSError as error:
            raise self._broken(error.strerror or str(error)) from error

    def _expect(self, pattern: bytes, tick: Callable[[], None]) -> re.Match[bytes]:
        """Reads the next line, skipping keepalive newlines, and matches it against the pattern."""
        while b"\n" not in (data := self._buffer.lstrip(b"\n")) and len(data) < _LINE_BYTES_MAX:
            self._buffer = data + self._receive(tick)
        line, _, self._buffer = data.partition(b"\r\n")
        if line.startswith(b"-"):
            raise ServerError(self.address, line[1:].decode(errors="replace"))
        if not (found := re.fullmatch(pattern, line)):
            raise self._broken(f"unexpected reply {line[:60]!r}")
        return found

    def _receive(self, tick: Callable[[], None]) -> bytes:
        connection = self._connected()
        connection.settimeout(_POLL_S)
        deadline_s = time.monotonic() + _SILENCE_S_MAX
        while time.monotonic() < deadline_s:
            tick()
            try:
                data = connection.recv(_CHUNK_BYTES)
            except TimeoutError:
                continue
            except ConnectionResetError:
                data = b""
            except OSError as error:
                raise self._broken(error.strerror or str(error)) from error
            if not data:
                raise self._broken(_CLOSED)
            return data
        raise self._broken(f"the node sent nothing for {_SILENCE_S_MAX:.0f} s")

    def _broken(self, reason: str) -> UnreachableError:
        return UnreachableError(f"the snapshot from {show(self.address)} failed: {reason}")
