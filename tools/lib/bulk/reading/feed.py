"""Receives the snapshot and replication stream of one source shard, as a replica does.

It leaves all decisions about the commands to its caller.
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from threading import Condition, Event, Thread

from starling.protocol.psync import CommandStream, PsyncError
from starling.tools.lib.bulk.reading.snapshot import Position, SnapshotConnection
from starling.tools.lib.client.connection import Access, Address, UnreachableError, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.spool import Spool
from starling.tools.lib.files.temporary import TemporarySpaceError, discard, temporary_space
from starling.tools.lib.nodes.retry import is_unavailable

_READ_BYTES = 128 << 10
_WAIT_S = 0.05


class Feed:
    """One full sync and the stream after it. `offset` is the replication offset of the commands taken so far.

    Both wait in anonymous temporary files. A thread receives the stream all the time, so that the source does
    not drop the connection for exceeding its output buffer limit while the snapshot is being written.

    With `locate`, which returns the shard's current primary, that thread resumes a broken stream by PSYNC.
    `error` is set when the feed has ended for good.
    """

    def __init__(self, address: Address, access: Access, locate: Callable[[], Address] | None = None) -> None:
        self.id, self.offset, self.snapshot_bytes = "", 0, 0
        self.error: Exception | None = None
        self.is_streaming = False
        self.access, self._locate = access, locate
        self._connection = SnapshotConnection(address, access)
        with temporary_space("the source's snapshot"):
            self._snapshot, self._spool = tempfile.TemporaryFile(), Spool()  # noqa: SIM115
        self._database = self._read_offset = self._received_offset = 0
        self._parser = CommandStream()
        self._changed, self._is_closed, self._has_snapshot = Condition(), Event(), Event()
        self._thread = Thread(target=self._receive, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._is_closed.set()
        self._thread.join()
        discard(self._snapshot)
        self._spool.close()

    @property
    def address(self) -> Address:
        return self._connection.address

    @property
    def lag_bytes(self) -> int:
        return max(0, self._received_offset - self.offset)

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
        if self._is_closed.is_set():
            raise AdminError("the feed was closed")
        if self._locate is not None and self._locate() != self.address:
            raise UnreachableError(f"{show(self.address)} is no longer a primary")

    def _receive(self) -> None:
        try:
            self._receive_snapshot()
            while True:
                try:
                    self._receive_stream()
                except UnreachableError:
                    if self._locate is None:
                        raise
                    self.is_streaming = False
                    self._resume(self._locate)
        except (AdminError, OSError) as error:
            self.error, self.is_streaming = error, False
        finally:
            self._connection.close()

    def _receive_snapshot(self) -> None:
        self._connection.prepare(diskless=True, with_stream=True)
        self.id, self.offset = self._connection.start(self._tick)
        self._read_offset = self._received_offset = self.offset
        with temporary_space("the source's snapshot"):
            for chunk in self._connection.chunks(self._tick):
                self.snapshot_bytes += self._snapshot.write(chunk)
            self._snapshot.flush()
        self.is_streaming = True
        self._has_snapshot.set()

    def _receive_stream(self) -> None:
        for data in self._connection.stream(self._tick):
            with self._changed, temporary_space("the source's new writes"):
                self._spool.append(data)
                self._received_offset += len(data)
                self._changed.notify()

    def _resume(self, locate: Callable[[], Address]) -> None:
        """A primary continues the stream only if its own history includes all that we have received."""
        while not self._is_closed.wait(_WAIT_S):
            self._connection.close()
            self._connection = SnapshotConnection(locate(), self.access)
            try:
                self._connection.prepare(diskless=True, with_stream=True)
                new_id = self._connection.resume(Position(self.id, self._received_offset), self._tick)
            except AdminError as error:
                if not is_unavailable(error):
                    raise
                continue
            if new_id is None:
                raise UnreachableError(f"{show(self.address)} cannot continue the replication stream")
            self.id, self.is_streaming = new_id, True
            return
        raise AdminError("the feed was closed")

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
            if self.id != end.id or not (has_data or self.is_streaming):
                raise UnreachableError(str(self.error or f"the link to {show(self.address)} broke"))
            data = self._spool.take(min(_READ_BYTES, end.offset - self._read_offset))
            self._read_offset += len(data)
            return data
