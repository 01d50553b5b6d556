"""The batch of writes that is on its way to the disk under `appendfsync always`."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.node.attachment import Attachment
from starling.cluster.node.persistence.aof.positions import PositionAnnotations
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.world import AppendFile
from starling.cluster.server.server import Server
from starling.protocol.resp.primitives import new_buffer

_NO_DATA = bytearray()


class Extent:
    """How far a batch reaches: in the AOF buffer, in the replication stream, and by its last annotation."""

    def __init__(self) -> None:
        self.size_bytes = self.end_bytes = self.offset = 0
        self.position_offset, self.position_ids = -1, 0


class AofStore:
    """Takes the whole AOF buffer, and has a thread write and fsync it. Later writes collect for the next
    batch, so the event loop never waits for the disk. `ended` gets the error, and whether the write itself
    succeeded.

    `is_allowed` and `when_allowed` delay the start until a restart would know whose data this is.
    `done` describes the last batch that was stored.
    """

    def __init__(
        self,
        server: Server,
        annotations: PositionAnnotations,
        ended: Callable[[Exception | None, bool], None],
    ) -> None:
        self._aof_buffer, self._replication, self._clock = server.aof_buffer, server.replication, server.clock
        self._annotations, self._ended, self._bound_end = annotations, ended, self._end
        self.is_allowed: Callable[[], bool] = lambda: True
        self.when_allowed: Callable[[Callable[[], None]], None] = lambda start: start()
        self.done, self._taken = Extent(), Extent()
        self.is_busy = self._has_started = False
        self.began_ns = 0
        self._data = _NO_DATA
        self._file: AppendFile | None = None
        self._other: AppendFile | None = None
        self._attachments: list[Attachment] | None = None

    def take(self, file: AppendFile, other: AppendFile | None, attachments: list[Attachment]) -> None:
        """`other` has the same writes already, and needs only the fsync."""
        aof_buffer, taken = self._aof_buffer, self._taken
        self._data, aof_buffer.pending = aof_buffer.pending, new_buffer(0)
        aof_buffer.storing_bytes = taken.size_bytes = len(self._data)
        aof_buffer.submitted_bytes += aof_buffer.storing_bytes
        taken.end_bytes, taken.offset = aof_buffer.submitted_bytes, self._replication.applied_offset()
        taken.position_offset = self._annotations.position_offset
        taken.position_ids = self._annotations.id_changes
        self._file, self._other, self.is_busy, self._has_started = file, other, True, False
        self._attachments, self.began_ns = attachments, self._clock.stopwatch_ns()
        if self.is_allowed():
            self._start()
        else:
            self.when_allowed(partial(self._start_if_current, self._data))

    def _start_if_current(self, data: bytearray) -> None:
        if data is self._data and self.is_busy and not self._has_started:
            self._start()

    def _start(self) -> None:
        assert self._file is not None
        assert self._attachments is not None
        self._has_started = True
        try:
            self._file.store_soon(self._data, self._other, self._attachments, self._bound_end)
        except RESOURCE_ERRORS as error:
            self._end(error, False)  # noqa: FBT003 - a callback

    def wait(self, timeout_ms: int | None) -> None:
        """Blocks the event loop until the batch has ended, or for at most this long."""
        if self.is_busy and not self._has_started:
            self._start()
        if self._file is not None:
            self._file.await_store(timeout_ms)

    def is_running(self) -> bool:
        """Whether the batch still waits for the disk. A busy event loop may learn of its end much later."""
        return self._file is not None and (self._file.is_syncing or not self._has_started)

    def _end(self, error: Exception | None, is_written: bool) -> None:
        data, aof_buffer = self._data, self._aof_buffer
        self.abandon()
        if error is None:
            self.done, self._taken = self._taken, self.done
        else:
            aof_buffer.submitted_bytes -= len(data)
            aof_buffer.pending[:0] = data
        self._ended(error, is_written)

    def abandon(self) -> None:
        """Forgets the batch. Closing its file does not stop the thread, but drops the outcome."""
        self._file = self._other = self._attachments = None
        self.is_busy, self._data, self._aof_buffer.storing_bytes = False, _NO_DATA, 0
