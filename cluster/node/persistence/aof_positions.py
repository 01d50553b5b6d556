"""Records the node's replication id and offset in the AOF, as annotations (comment lines).

A restarted primary needs that offset: before serving clients, it checks whether a replica has newer data.
Each annotation comes after the writes that it covers. Even in a truncated file, the recorded offset is
therefore never ahead of the data.
"""

from __future__ import annotations

from starling.cluster.server.server import Server
from starling.protocol.aof import position_line
from starling.protocol.position import Position


class PositionAnnotations:
    """Annotates the AOF with the replication id and offset, on cluster nodes that are or have replicas."""

    def __init__(self, server: Server) -> None:
        self._aof_buffer = server.aof_buffer
        self._replication = server.replication
        self._is_clustered = server.core is not None
        self._data_generation = 0
        self.last = Position()

    @property
    def is_same_data(self) -> bool:
        """False during and after a full sync, when the position describes other data than the files hold."""
        return self._data_generation == self._replication.data_generation

    def files_match_memory(self) -> None:
        """Resumes recording replication offsets in the AOF. Called just before a new base file is written.

        Recording stops when a full sync replaces the data in memory, because the AOF still holds the old
        data. The new base file makes the AOF match memory again.
        """
        self._data_generation = self._replication.data_generation

    def file_begins(self) -> None:
        """Called when a new AOF file starts. Makes the file's first annotation (comment line) include the
        replication id, not just the offset. Otherwise the id would be lost when a rewrite deletes the earlier
        files.
        """
        self.last = Position()

    def append(self) -> None:
        """Appends an annotation with the current replication id and offset, unless they are unchanged."""
        replication = self._replication
        if not (self._is_clustered and self.is_same_data) or replication.backlog is None:
            return
        position, last = replication.position(), self.last
        if position.id != last.id:
            self._aof_buffer.pending += position_line(position.encode())
        elif position.offset != last.offset:
            self._aof_buffer.pending += position_line(b"%d" % position.offset)
        self.last = position

    def append_if_id_changed(self) -> None:
        """Records a changed replication id in the AOF even if no command is written. An offset that only
        PINGs have advanced is not recorded, so an idle node does not touch the disk.
        """
        if self._replication.position().id != self.last.id:
            self.append()
