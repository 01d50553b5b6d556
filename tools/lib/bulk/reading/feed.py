"""Receives the snapshot and replication stream of one source shard, as a replica does.

It leaves all decisions about the commands to its caller.
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from threading import Condition, Event

from starling.protocol.psync import CommandStream, PsyncError
from starling.tools.lib.bulk.reading.receiver import Receiver
from starling.tools.lib.bulk.reading.snapshot import Position, SnapshotConnection
from starling.tools.lib.client.connection import Access, Address, UnreachableError, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.spool import Spool
from starling.tools.lib.files.temporary import TemporarySpaceError, discard, temporary_space
from starling.tools.lib.nodes.retry import is_unavailable

_READ_BYTES = 128 << 10
_WAIT_S = 0.05


class Feed(Receiver):
    """One full sync and the stream after it. `offset` is the replication offset of the commands taken so far.

    Both wait in anonymous temporary files. A thread receives the stream all the time, so that the source does
    not drop the connection for exceeding its output buffer limit while the snapshot is being written.

    That thread resumes a broken stream by PSYNC, from the primary that `locate` returns.
    """

    def __init__(self, locate: Callable[[], Address], access: Access) -> None:
        super().__init__(Position("", 0), Condition())
        self.offset = self.snapshot_bytes = self._database = self._read_offset = 0
        self.access, self._locate = access, locate
        with temporary_space("the source's snapshot"):
            self._snapshot, self._spool = tempfile.TemporaryFile(), Spool()  # noqa: SIM115
        self._parser, self._has_snapshot = CommandStream(), Event()
        self._start(SnapshotConnection(locate(), access))

    def close(self) -> None:
        self.stop()
        discard(self._snapshot)
        self._spool.close()

    @property
    def address(self) -> Address:
        return self._connection.address

    @property
    def lag_bytes(self) -> int:
        return max(0, self.received - self.offset)

    def await_snapshot(self) -> Path:
        """Returns the path of the RDB file."""
        while not self._has_snapshot.wait(_WAIT_S):
            if self.error is not None:
                raise self.error
        return Path(f"/dev/fd/{self._snapshot.fileno()}")

    @property
    def is_snapshot_released(self) -> bool:
        return self._snapshot.closed

    def release_snapshot(self) -> None:
        self._snapshot.close()

    def _tick(self) -> None:
        super()._tick()
        if self._locate() != self.address:
            raise UnreachableError(f"{show(self.address)} is no longer a primary")

    def _receive(self) -> None:
        self._connection.prepare(diskless=True, with_stream=True)
        self.replication_id, self.offset = self._connection.start(self._tick)
        self._read_offset = self.received = self.offset
        with temporary_space("the source's snapshot"):
            for chunk in self._connection.chunks(self._tick):
                self.snapshot_bytes += self._snapshot.write(chunk)
            self._snapshot.flush()
        self.is_streaming = True
        self._has_snapshot.set()
        while True:
            with suppress(UnreachableError):
                super()._receive()
            self._resume()

    def _keep(self, data: bytes) -> None:
        with temporary_space("the source's new writes"):
            self._spool.append(data)

    def _resume(self) -> None:
        """A primary continues the stream only if its own history includes all that we have received."""
        self.is_streaming = False
        while not self._is_stopped.wait(_WAIT_S):
            self._connection.close()
            self._connection = SnapshotConnection(self._locate(), self.access)
            try:
                position = self._connection.resume(Position(self.replication_id, self.received), self._tick)
            except AdminError as error:
                if not is_unavailable(error):
                    raise
                continue
            if position is None:
                raise UnreachableError(f"{show(self.address)} cannot continue the replication stream")
            self.replication_id, self.is_streaming = position.id, True
            return
        raise AdminError("the stream was stopped")

    def take(self, end: Position) -> Iterator[tuple[int, list[bytes]]]:
        """Yields the next commands before `end`, each with its database, if any arrive soon."""
        self._parser.feed(self._next_bytes(end))
        try:
            while (found := self._parser.next()) is not None:
                argv, raw = found
                self.offset += len(raw)
                if argv and argv[0].lower() == b"select":
                    self._database = int(argv[1])
                elif argv:
                    yield self._database, argv
        except PsyncError as error:
            raise AdminError(f"the source's replication stream is invalid: {error}") from error

    def _next_bytes(self, end: Position) -> bytes:
        with self._changed:
            has_data = self._changed.wait_for(lambda: self._spool.size, _WAIT_S)
            if isinstance(self.error, TemporarySpaceError):
                raise self.error
            if self.replication_id != end.id or not (has_data or self.is_streaming):
                raise UnreachableError(str(self.error or f"the link to {show(self.address)} broke"))
            data = self._spool.take(min(_READ_BYTES, end.offset - self._read_offset))
            self._read_offset += len(data)
            return data
