"""Ends each batch of writes in the AOF with a checksum, and with its position on a node that replicates.

`#REPL:` gives a position that the data has at least reached, by which a restarted primary finds out whether a
replica has newer data. It comes after the writes that it covers, so it holds even in a truncated file.

The trailer (protocol/aof_trailers.py) says more: the files up to here are exactly the data at that offset.
Whenever that may not be true, a plain checksum replaces it. Usually, a short trailer stands for both
annotations.
"""

from __future__ import annotations

from starling.cluster.node.persistence.aof.backlog import AofBacklog
from starling.cluster.server.server import Server
from starling.protocol.aof import position_line
from starling.protocol.aof_delta import DeltaEncoder
from starling.protocol.aof_primitives import (
    add_instruction,
    add_number,
    add_short_trailer,
    add_trailer,
    clear,
    crc_from,
    has_at,
)
from starling.protocol.aof_trailers import BATCH, UNTRACKED, Checkpoint, FileLink, delta_lines, run_header
from starling.protocol.position import Ancestors, Position
from starling.protocol.reused_lists import drop_all

_SELECT = b"*2\r\n$6\r\nSELECT"
_CHECKPOINT_BYTES = 256 << 10
_DELTA_BYTES_MAX = 32 << 10
_INLINE_DELTA_BYTES_MAX = 200


class PositionAnnotations:
    """Appends the annotations to the AOF buffer. Names that end in `_at` count like its `appended_bytes`."""

    def __init__(self, server: Server, backlog: AofBacklog) -> None:
        self._aof_buffer = server.aof_buffer
        self._replication = server.replication
        self._backlog = backlog
        self._divergence, self._formats = server.replication.divergence, server.replication.formats
        self._delta, self._fields = DeltaEncoder(), bytearray()
        self.crc = 0
        """The checksum of the files and the buffer, up to `_summed_at`."""
        self._summed_at = self._batch_at = self._checkpoint_at = self._file_at = 0
        self._checked_at = 0
        """The end of the last checksum of any kind, or -1 if one is due without a write."""
        self.is_frozen = False
        """Set while the files are damaged, because a matching checksum would hide that from a restart."""
        self._stored_count = server.stored_count
        self._data_generation = self._repaired_flaws = self._flaws_at_fork = 0
        self.position_id = ""
        self._ancestors: Ancestors = ()
        self.position_offset = self._stream_offset = 0
        self.id_changes = 0
        """Grows whenever the ids of `last` may have changed."""
        self._checkpoint_id = ""
        self._had_field_expiry = False
        self._link = FileLink()
        self._is_in_run = False
        self._database, self._is_primary = 0, False
        """As of the last full trailer. A run depends on both."""

    @property
    def last(self) -> Position:
        return Position(self.position_id, self.position_offset, self._ancestors)

    @property
    def is_same_data(self) -> bool:
        """False during and after a full sync, when the position describes other data than the files hold."""
        return self._data_generation == self._replication.data_generation

    def _flaws(self) -> int:
        return self._aof_buffer.gaps + self._replication.unpropagated_changes

    # Changes of files

    def file_begins(self) -> None:
        """Makes the next annotations name the ids, because a rewrite deletes the earlier files."""
        self.position_id = self._checkpoint_id = ""
        self.id_changes += 1
        self._summed_at = self._checked_at = self._file_at = self._aof_buffer.appended_bytes

    def resume(self) -> None:
        """Continues the stream that the loaded files hold."""
        self._replication.unrecorded = []
        self._batch_at, self._checkpoint_at = self._summed_at, self._backlog.end_at
        self._stream_offset = self._replication.offset
        self.checkpoint()

    def rewrite_begins(self) -> None:
        """Called at the fork, after which the buffer goes to the new file too."""
        self.checkpoint()
        if self._checkpoint_at != self._aof_buffer.appended_bytes:
            self.stop()
        self._flaws_at_fork, self._link = self._flaws(), self._backlog.link()
        self.file_begins()

    def rewrite_installed(self) -> None:
        self._repaired_flaws = self._flaws_at_fork
        self._backlog.add_file(self._file_at)
        if self._aof_buffer.appended_bytes == self._file_at and self._stored_count():
            self._checked_at = -1  # Even without a write, a checksum must show that the base file is whole.

    def files_match_memory(self) -> None:
        """Called at the fork for a first base file, as after a full sync."""
        self.stop()
        self.file_begins()
        self._data_generation = self._replication.data_generation
        self._repaired_flaws = self._flaws_at_fork = self._flaws()

    def stop(self) -> None:
        self._replication.unrecorded = None
        self._is_in_run = False
        self._backlog.clear()

    # Annotating

    def end_batch(self) -> None:
        """Must be called before the buffer is written."""
        if self._is_in_same_stream() and self._is_usual_batch():
            self._append_short_trailer()
        else:
            self.append()

    def append(self) -> None:
        """Ends the batch and any run with a full trailer or a plain checksum, unless nothing has changed."""
        replication, aof_buffer = self._replication, self._aof_buffer
        if self.is_frozen:
            return
        appended_bytes = aof_buffer.submitted_bytes + len(aof_buffer.pending)
        is_first = aof_buffer.has_timestamps and appended_bytes == self._file_at
        if is_first and (self._has_position() or self._checked_at < 0):
            # redis-check-aof refuses a time before the rewrite only if the file begins with a timestamp.
            aof_buffer.add_timestamp()
            self._sum()  # BATCH is never inserted before summed bytes.
        if self._has_position():
            self._append_position()
        appended_bytes = aof_buffer.submitted_bytes + len(aof_buffer.pending)
        if self._is_exact():
            if self._replication.is_applied() and (
                appended_bytes != self._batch_at or self._checkpoint_id != replication.id
            ):
                self._append_trailer()
        elif replication.unrecorded is not None:
            # During a full sync, the old files remain good for their position.
            if self.is_same_data or appended_bytes != self._batch_at:
                aof_buffer.pending += UNTRACKED
            self.stop()
            self._checkpoint_id = ""
        if self._checked_at != aof_buffer.submitted_bytes + len(aof_buffer.pending):
            self._append_checksum()

    def accept_files(self) -> None:
        """Makes damaged files count as intact from now on."""
        self.is_frozen, self._checked_at = False, -1
        if self._aof_buffer.is_open:
            self.append()

    def append_if_id_changed(self) -> None:
        """Records a changed replication id even if no command is written. An offset that only PINGs have
        advanced is not recorded, so an idle node does not touch the disk.
        """
        replication = self._replication
        checkpoint_id = replication.id if self._is_exact() else ""
        has_changed = replication.position().id != self.position_id or checkpoint_id != self._checkpoint_id
        if has_changed or self._checked_at < 0:
            self.append()

    def checkpoint(self) -> None:
        """Ends the batch with a checkpoint, up to which replicas can be served."""
        self._checkpoint_id = ""
        self.append()

    def rewound(self) -> None:
        """Records that the stream has dropped or skipped some commands, none of them a write."""
        if self._replication.unrecorded is not None:
            self._describe_stream()
            self._stream_offset = min(
                self._stream_offset, self._replication.offset - self._delta.stream_bytes
            )
            self.checkpoint()

    def _has_position(self) -> bool:
        replication = self._replication
        return replication.backlog is not None and self._data_generation == replication.data_generation

    def _is_exact(self) -> bool:
        is_whole = self._has_position() and self._flaws() == self._repaired_flaws
        return is_whole and not self._divergence.error

    def _has_same_ids(self) -> bool:
        replication = self._replication
        is_plain = replication.pinned is None and not self._divergence.error
        return is_plain and replication.id == self.position_id and replication.ancestors is self._ancestors

    def _begins_with(self, prefix: bytes) -> bool:
        return has_at(self._aof_buffer.pending, prefix, self._batch_at - self._aof_buffer.submitted_bytes)

    def _append_position(self) -> None:
        replication = self._replication
        offset = replication.offset if replication.primary is None else replication.written_offset
        if not self._has_same_ids():
            position = replication.position()
            offset = position.offset
            if (position.id, position.ancestors) != (self.position_id, self._ancestors):
                self._aof_buffer.pending += position_line(position.encode())
                self.position_offset = offset
                self.id_changes += 1
            self.position_id, self._ancestors = position.id, position.ancestors
        if offset != self.position_offset:
            add_number(self._aof_buffer.pending, b"#REPL:", offset, b"\r\n")
            self.position_offset = offset

    def take_stream(self) -> None:
        """Keeps Pub/Sub messages and PINGs from piling up while there is no write."""
        if self._replication.is_applied():
            self._describe_stream()
            if len(self._delta.text) > _DELTA_BYTES_MAX:
                self.checkpoint()

    def _describe_stream(self) -> None:
        pieces = self._replication.unrecorded
        if pieces:
            try:
                self._delta.add(pieces, self._aof_buffer.pending, self._aof_buffer.submitted_bytes)
            finally:
                drop_all(pieces)

    def _is_in_same_stream(self) -> bool:
        """Returns whether all that the last full trailer says still holds, except for the offsets."""
        replication = self._replication
        return (
            replication.unrecorded is not None
            and self._is_primary == (replication.primary is None)
            and (self._is_primary or replication.written_offset == replication.data_offset)
            and self._is_exact()
            and self._has_same_ids()
            and self._database == replication.database
            and not self._is_checkpoint_due(self._aof_buffer.submitted_bytes + len(self._aof_buffer.pending))
        )

    def _is_usual_batch(self) -> bool:
        """Returns whether the delta alone gives the size of the batch and the offsets after it."""
        replication, aof_buffer, delta = self._replication, self._aof_buffer, self._delta
        self._describe_stream()
        return (
            0 < delta.copied_bytes == aof_buffer.submitted_bytes + len(aof_buffer.pending) - self._batch_at
            and self._stream_offset + delta.stream_bytes == replication.offset
            and self._stream_offset + delta.data_bytes == replication.data_offset
            and not (delta.has_literal or self._begins_with(_SELECT))
            and len(delta.text) < _INLINE_DELTA_BYTES_MAX
        )

    def _append_checksum(self) -> None:
        aof_buffer = self._aof_buffer
        pending, start = aof_buffer.pending, self._summed_at - aof_buffer.submitted_bytes
        is_stamped = aof_buffer.has_timestamps and self._summed_at != self._file_at
        may_select = has_at(pending, _SELECT, start) or (is_stamped and has_at(pending, b"#TS:", start))
        if may_select and self._replication.unrecorded is None:
            pending[start:start] = BATCH
        clear(self._fields)
        self.crc = add_short_trailer(pending, start, self._fields, self.crc)
        self._summed_at = self._checked_at = aof_buffer.submitted_bytes + len(pending)

    def _append_short_trailer(self) -> None:
        replication, aof_buffer = self._replication, self._aof_buffer
        pending, delta = aof_buffer.pending, self._delta.finish()
        self.position_offset = replication.offset if self._is_primary else replication.data_offset
        if not self._is_in_run:
            self._is_in_run = True
            header = run_header(self._stream_offset, self._database, is_primary=self._is_primary)
            pending += header
            add_instruction(delta, ord("s"), len(header))
        self.crc = add_short_trailer(pending, self._summed_at - aof_buffer.submitted_bytes, delta, self.crc)
        self._begin_batch()

    def _begin_batch(self) -> None:
        self._summed_at = self._batch_at = self._aof_buffer.submitted_bytes + len(self._aof_buffer.pending)
        self._checked_at, self._stream_offset = self._batch_at, self._replication.offset
        self._delta.begin(self._batch_at)

    def _append_trailer(self) -> None:
        replication, aof_buffer = self._replication, self._aof_buffer
        self._describe_stream()
        offset, pending = replication.offset, aof_buffer.pending
        has_gap = replication.unrecorded is None or self._stream_offset + self._delta.stream_bytes != offset
        delta = bytearray() if has_gap else self._delta.finish()
        start = self._batch_at - aof_buffer.submitted_bytes
        may_select = self._begins_with(_SELECT) or self._begins_with(b"#TS:")
        if may_select and not has_gap and self._summed_at == self._batch_at:
            pending[start:start] = BATCH
            delta = bytearray(b"s%d" % len(BATCH)) + delta
        if len(delta) > _INLINE_DELTA_BYTES_MAX:
            lines = delta_lines(delta)
            pending += lines
            delta = bytearray(b"@%d" % len(lines))
        at = aof_buffer.submitted_bytes + len(pending)
        is_checkpoint = has_gap or self._is_checkpoint_due(at)
        if is_checkpoint:
            self._had_field_expiry = self._formats.newer_format_offset > 0
            distance = -1 if has_gap else at - self._checkpoint_at
            checkpoint = Checkpoint(
                distance, self._link, self._had_field_expiry, replication.history(), replication.token
            )
            delta = delta + checkpoint.encode()
        clear(self._fields)
        add_number(self._fields, b"#SUM:", 0 if has_gap else at - self._batch_at, b" ")
        add_number(self._fields, b"", offset, b" ")
        add_number(self._fields, b"", offset - replication.data_offset, b" ")
        add_number(self._fields, b"", replication.database, b" ")
        self._sum()
        self.crc = add_trailer(pending, self._fields, delta, self.crc)
        self._begin_batch()
        self._is_in_run = False
        self._database, self._is_primary = replication.database, replication.primary is None
        if has_gap:
            self._backlog.clear()
            replication.unrecorded = []
        if is_checkpoint:
            self._checkpoint_id, self._checkpoint_at, self._link = replication.id, self._batch_at, FileLink()
            self._backlog.add(offset, replication.data_offset, self._batch_at, self.crc)

    def _is_checkpoint_due(self, at: int) -> bool:
        return (
            at - self._checkpoint_at >= _CHECKPOINT_BYTES
            or self._checkpoint_id != self._replication.id
            or self._had_field_expiry != (self._formats.newer_format_offset > 0)
        )

    def _sum(self) -> None:
        pending = self._aof_buffer.pending
        start = self._summed_at - self._aof_buffer.submitted_bytes
        if start < len(pending):
            self.crc = crc_from(pending, start, self.crc)
            self._summed_at += len(pending) - start
