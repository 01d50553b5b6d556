"""Annotations that record in the AOF which replication position it has reached.

A restarted primary compares that position with its replicas' positions before it serves. Each annotation
follows the writes that it covers, so a truncated file never claims more than it holds.
"""

from __future__ import annotations

from starling.cluster.server.server import Server
from starling.protocol.aof import position_line
from starling.protocol.position import Position


class PositionAnnotations:
    """Appends annotations to the AOF buffer, on cluster nodes that replicate or have replicas."""

    def __init__(self, server: Server) -> None:
        self._aof_buffer = server.aof_buffer
        self._replication = server.replication
        self._is_clustered = server.core is not None
        self._data_generation = 0
        self._last = Position()

    def files_match_memory(self) -> None:
        """Notes that a new base file is about to be written, so the AOF again describes the data in
        memory.
        """
        self._data_generation = self._replication.data_generation

    def file_begins(self) -> None:
        """Makes the next annotation include the replication id, because a rewrite deletes the earlier
        files.
        """
        self._last = Position()

    def append(self) -> None:
        """Appends an annotation with the current replication id and offset, unless they are unchanged."""
        replication = self._replication
        # During and after a full sync, the position describes different data than the old files hold.
        is_ours = self._data_generation == replication.data_generation
        if not (self._is_clustered and is_ours) or replication.backlog is None:
            return
        position, last = replication.position(), self._last
        if position.id != last.id:
            self._aof_buffer.pending += position_line(position.encode())
        elif position.offset != last.offset:
            self._aof_buffer.pending += position_line(b"%d" % position.offset)
        self._last = position

    def append_if_id_changed(self) -> None:
        """Records a changed replication id in the AOF even if no command is written. An offset that only
        PINGs have advanced is not recorded, so an idle node does not touch the disk.
        """
        if self._replication.position().id != self._last.id:
            self.append()
