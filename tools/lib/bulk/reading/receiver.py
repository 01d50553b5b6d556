"""The thread that receives a replication stream, for an import and for an archive."""

from __future__ import annotations

from threading import Condition, Event, Thread

from starling.tools.lib.bulk.reading.snapshot import Position, SnapshotConnection
from starling.tools.lib.errors import AdminError


class Receiver:
    """`received` is the offset up to which the stream has arrived, and `error` is why the thread has ended.
    The thread notifies `changed` of new bytes and of its end, and holds it while it calls _keep().
    """

    def __init__(self, position: Position, changed: Condition) -> None:
        self.replication_id, self.received = position
        self.error: Exception | None = None
        self.is_streaming = False
        self._changed, self._is_stopped = changed, Event()
        self._thread: Thread | None = None

    def _start(self, connection: SnapshotConnection) -> None:
        self._connection, self.error = connection, None
        self._is_stopped.clear()
        self._thread = Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self._is_stopped.set()
        if self._thread is not None:
            self._thread.join()

    def _run(self) -> None:
        try:
            self._receive()
        except (AdminError, OSError) as error:
            self.error = error
        finally:
            self._connection.close()
            with self._changed:
                self.is_streaming = False
                self._changed.notify_all()

    def _receive(self) -> None:
        """Ends only by an exception."""
        for data in self._connection.stream(self._tick):
            with self._changed:
                self._keep(data)
                self.received += len(data)
                self._changed.notify_all()

    def _tick(self) -> None:
        if self._is_stopped.is_set():
            raise AdminError("the stream was stopped")

    def _keep(self, data: bytes) -> None:
        raise NotImplementedError
