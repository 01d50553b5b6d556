"""How far the executed writes are on disk, for all that waits for them under `appendfsync always`."""

from __future__ import annotations

from starling.cluster.replication.replication import Replication
from starling.cluster.server.aof_buffer import AofBuffer
from starling.cluster.spec.options import ServerOptions


class StoredWrites:
    """`end_bytes` is the position in the AOF buffer up to which a restart would load the writes. While
    `is_full`, so much waits for the disk that the node takes no further write.
    """

    def __init__(self, options: ServerOptions, aof_buffer: AofBuffer, replication: Replication) -> None:
        self._aof_buffer, self._replication = aof_buffer, replication
        self.end_bytes = 0
        self.is_full = False
        self._offset = self._data_generation = 0
        self._renumbered_bytes = -1
        """The offsets of the writes up to this position are those of an earlier stream."""
        self.configure(options)

    def configure(self, options: ServerOptions) -> None:
        """Called once a change of the directives is final. One that is undone must release no reply."""
        self._is_always = options.appendfsync == "always"

    def is_awaited(self) -> bool:
        return self._is_always and self._aof_buffer.is_open

    def awaited_bytes(self) -> int:
        """Returns the AOF position that a write of this moment waits for, or 0."""
        appended = self._aof_buffer.submitted_bytes + len(self._aof_buffer.pending)
        return appended if appended > self.end_bytes and self.is_awaited() else 0

    def is_behind(self) -> bool:
        """Returns whether some write has yet to be stored, and replies wait for that."""
        return self.awaited_bytes() != 0

    def offset(self) -> int:
        """Returns the replication offset up to which nothing waits for the disk."""
        if not self.is_awaited():
            return self._replication.offset
        self._follow_data()
        if not self.is_behind():
            self._offset = self._replication.applied_offset()
        elif self._aof_buffer.data_end_bytes <= self.end_bytes and self._replication.primary is None:
            # The loaded data stays readable after a restart on a disk that takes no annotation.
            self._offset = max(self._offset, self._replication.data_offset)
        return self._offset

    def advance(self, end_bytes: int, offset: int) -> None:
        self._follow_data()
        self.end_bytes = max(self.end_bytes, end_bytes)
        if end_bytes > self._renumbered_bytes:
            self._offset = max(self._offset, offset)

    def forget_offsets(self) -> None:
        """Called when the stream's offsets come to stand for other commands."""
        self._offset, self._renumbered_bytes = 0, self._aof_buffer.appended_bytes

    def _follow_data(self) -> None:
        if self._data_generation != self._replication.data_generation:
            self._data_generation = self._replication.data_generation
            self.forget_offsets()
