"""The target's side of a migration: it applies the source's commands to hidden slots, and passes them on to
its replicas and its AOF.
"""

from __future__ import annotations

from collections import deque
from itertools import product
from typing import NamedTuple

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_commands import ImportComplete, StartImport
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.migration.atomic import handshake
from starling.cluster.node.migration.atomic.admission import check_cgroup, check_memory_for, evict_some
from starling.cluster.node.migration.atomic.exporting import UNREPLICATED_BYTES_MAX
from starling.cluster.node.migration.atomic.job import (
    CLOSE_WAIT_MS,
    KEEPALIVE_MS,
    Job,
    JobContext,
)
from starling.cluster.node.migration.atomic.records import MigrationRecords
from starling.cluster.node.migration.atomic.trimming import delete_keys
from starling.cluster.node.migration.atomic.writer import ImportWriter
from starling.cluster.node.migration.saving import ImportSaver
from starling.cluster.node.os.cgroup import cgroup_memory
from starling.cluster.node.persistence.aof.writer import AofWriter
from starling.cluster.server.migration.slot_keys import trimmed_databases
from starling.cluster.server.migration.tasks import MigrationTask, TaskState
from starling.protocol.gossip import slotset
from starling.protocol.migration_frames import Frame, FrameKind, FrameReader

SLICE_NS = 2_000_000
"""How long frames are applied before clients are served again."""
UNREPLICATED_NS_MAX = 500_000_000
"""The import pauses while the replicas lag by this much of its work. A limit in bytes is not enough, because
indexed documents can take seconds per megabyte, and clients' writes wait behind them for their acks.
"""
CGROUP_CHECK_BYTES = 256 << 10
"""The cgroup's memory is read again after this much data. Small keys need ten times their size in memory."""


class Checkpoint(NamedTuple):
    """A point in the import that the replicas and the disk have been asked to reach."""

    applied_bytes: int
    applied_ns: int
    offset: int
    aof_bytes: int


class ImportJob(Job):
    """Receives slots from another primary."""

    def __init__(
        self,
        context: JobContext,
        task: MigrationTask,
        aof: AofWriter,
        records: MigrationRecords,
        saver: ImportSaver,
        *,
        is_verified: bool,
    ) -> None:
        super().__init__(context, task, is_verified=is_verified)
        self._aof = aof
        self._records = records
        self._saver = saver
        self._save_id = 0
        """The save that the source is waiting for, or 0."""
        self._writer = ImportWriter(self._server, self._engine)
        self._offer: bytes | None = None
        """The token of the source's offer."""
        self._link: handshake.PeerConnection | None = None
        self._is_accepted = False
        self._source_error = ""
        self._reader = FrameReader()
        self._frames: deque[Frame] = deque()
        self._early_writes: list[Frame] = []
        self._replicated_bytes = self._checked_bytes = 0
        self._applied_ns = self._replicated_ns = 0
        """The time spent on all frames so far, and on those that the replicas have too."""
        self._checkpoint: Checkpoint | None = None
        self._acked = (-1, -1, 0)
        self._acked_ms = 0

    def _step(self) -> None:
        if self._link is None:
            self._connect()
        elif self._is_accepted:
            # A manual failover needs a replication offset that stands still.
            if not self._server.paused(writes=True):
                self._import()
            if self.task.state is not TaskState.CONNECTING and not self._is_stopped:
                self._acknowledge()

    def finish(self, error: str) -> None:
        # A ready target learns of a failure from the cluster core, which does not know the source's reason.
        super().finish(error and (self._source_error or error))
        if not error:
            # This saves the last writes, and replaces a file that records the import as unfinished.
            self._server.slot_state.keys_arrived()

    # The handshake

    def _connect(self) -> None:
        task = self.task
        if self._offer is not None:
            has_limit = bool(self._options.maxmemory or cgroup_memory(self._world.files))
            request = [handshake.PULL, task.id.encode(), self._offer, b"%d" % has_limit]
            self._link = self._dial(request, self._pull_answered, self._received, self.abort)
        elif self._call is None:
            request = [task.id.encode(), task.target_id.encode(), handshake.encode_slots(task.slots)]
            self._call = self._dial(
                [handshake.REQUEST, *request, b"%d" % task.max_bandwidth], self._request_answered
            )

    def _request_answered(self, error: str) -> None:
        if self._call is not None:
            self._call.close()
        if error:
            self.abort(error.removeprefix("ERR "))

    @property
    def awaits_offer(self) -> bool:
        return self.is_verified and self._offer is None

    def offered(self, token: bytes, caller: ClientConnection) -> None:
        """Takes the source's offer. `caller` gets its reply once the source has accepted the token."""
        self._offer = token
        self._keep_waiting(caller)
        self.wake()

    def _pull_answered(self, error: str) -> None:
        if error:
            self.abort(error.removeprefix("ERR "))
        else:
            self._is_accepted = self.is_verified = True
            self._heard_ms = self._world.now_ms()
            self.wake()

    def _start(self) -> None:
        task = self.task
        self._execute(StartImport(task.id, task.slots, task.source_id))
        self._enter(TaskState.SNAPSHOT)
        self._server.primary_side.migration_buffers.add(self._buffered_bytes)
        self._listener.job_started(self)
        self._hooks.after_requests()  # This hides the slots here and, through the stream, on the replicas.
        for database, slot in product(trimmed_databases(self._server), slotset.to_slots(task.slots)):
            while database.slot_count(slot) and not self._is_stopped:
                delete_keys(self._server, database, slot)
        self._answer_caller("")

    # The data

    def _received(self, data: bytes) -> None:
        self._heard_ms = self._world.now_ms()
        try:
            frames = self._reader.feed(data)
        except ValueError:
            self.abort("The source sent an invalid frame")
            return
        for frame in frames:
            if frame.kind is FrameKind.FAILED:
                self._source_error = handshake.parse_reason(frame.payload) or "The source gave up"
                self.abort(self._source_error)
                if self._link is not None:
                    self._link.close()
            elif frame.kind is not FrameKind.PING and not self._is_stopped:
                (self._early_writes if frame.kind is FrameKind.EARLY_WRITES else self._frames).append(frame)
                self.task.queued_bytes += frame.size_bytes
        self.task.queued_peak_bytes = max(self.task.queued_peak_bytes, self.task.queued_bytes)
        self.wake()

    def _buffered_bytes(self) -> int:
        return self.task.queued_bytes

    def _import(self) -> None:
        task = self.task
        if task.state is TaskState.CONNECTING:
            self._start()
        end_ns = self._world.stopwatch_ns() + SLICE_NS
        while self._frames and task.state in (TaskState.SNAPSHOT, TaskState.STREAMING):
            if (began_ns := self._world.stopwatch_ns()) > end_ns:
                self.wake()
                return
            if self._applied_ns - self._replicated_ns > UNREPLICATED_NS_MAX:
                return
            if (
                task.state is TaskState.STREAMING
                and task.sent_bytes - self._replicated_bytes > 2 * UNREPLICATED_BYTES_MAX
            ):
                return  # The source has not paced the buffered writes, which must not overrun the replicas.
            if self._frames[0].kind is FrameKind.COMMANDS and evict_some(self._server):
                continue
            frame = self._frames.popleft()
            task.queued_bytes -= frame.size_bytes
            task.sent_bytes += frame.size_bytes
            self._apply(frame)
            self._applied_ns += self._world.stopwatch_ns() - began_ns

    def _apply(self, frame: Frame) -> None:
        task = self.task
        match frame.kind:
            case FrameKind.COMMANDS:
                if task.sent_bytes - self._checked_bytes >= CGROUP_CHECK_BYTES:
                    self._checked_bytes = task.sent_bytes
                    check_cgroup(self._server, self._world.files)
                if self._server.limits_memory():
                    self._server.memory.wrote((frame.payload,))
                self._writer.apply(frame.payload)
                task.sent_keys += frame.keys
            case FrameKind.SIZE:
                if not frame.payload.isdigit():
                    raise CommandRefused("The source sent an invalid frame")
                task.total_keys, task.memory_bytes = frame.keys, int(frame.payload)
                check_memory_for(self._server, self._world.files, self._listener.tasks())
            case FrameKind.ALL_LIBRARIES if (
                not self._core.me.owned and len(self._core.slot_map.migrations) == 1
            ):
                # Clients send FUNCTION DELETE only to primaries with slots, so a spare's libraries are stale.
                self._writer.flush_libraries()
            case FrameKind.LIBRARY:
                # Clients update every primary that has slots, and may have reached this one first.
                self._writer.load_library(frame.payload, replaces=not self._core.me.owned)
            case FrameKind.SPREAD:
                self._writer.adopt_spread(frame.payload)
            case FrameKind.INDEXES:
                self._writer.adopt_indexes(frame.payload)
            case FrameKind.SNAPSHOT_END:
                while self._early_writes:
                    self._frames.appendleft(Frame(FrameKind.COMMANDS, self._early_writes.pop().payload))
                self._enter(TaskState.STREAMING)
            case FrameKind.SAVE:
                self._server.slot_state.keys_arrived()
                self._save_id = self._saver.request()
            case FrameKind.STREAM_END:
                self._hooks.before_reply()
                self._execute(ImportComplete(task.id))
                self._enter(TaskState.HANDOFF)

    def replication_advanced(self) -> None:
        if self._checkpoint is not None or self._save_id:
            self.wake()

    def _acknowledge(self) -> None:
        """Reports progress to the source. The hand-over waits for this node's replicas and disk, so the
        source must not start it before they have caught up too.
        """
        server, applied_bytes = self._server, self.task.sent_bytes
        self._pass_checkpoint()
        if (
            self._checkpoint is None
            and self._replicated_bytes < applied_bytes
            and not server.paused(writes=True)
        ):
            self._checkpoint = Checkpoint(
                applied_bytes, self._applied_ns, server.replication.offset, server.aof_buffer.appended_bytes
            )
            self._records.sync()
            self._pass_checkpoint()
        if self._save_id and self._saver.is_saved(self._save_id):
            self._save_id = 0
        progress, now_ms = (applied_bytes, self._replicated_bytes, self._save_id), self._world.now_ms()
        if self._link is not None and (progress != self._acked or now_ms - self._acked_ms >= KEEPALIVE_MS):
            self._acked, self._acked_ms, self.task.acked_ms = progress, now_ms, self._world.unix_ms()
            counts = b"%d" % applied_bytes, b"%d" % self._replicated_bytes
            flags = [handshake.SAVING] if self._save_id else []
            flags += [handshake.BUFFER, b"%d" % server.replica_side.sync_buffer_limit_bytes]
            self._link.send(handshake.ACK, self.task.id.encode(), *counts, *flags)

    def _pass_checkpoint(self) -> None:
        checkpoint, aof = self._checkpoint, self._server.aof_buffer
        if checkpoint is None:
            return
        if aof.is_open and aof.stored_bytes < checkpoint.aof_bytes:
            self._aof.sync_soon()
        elif self._records.replicas.have_imported_keys(checkpoint.offset):
            self._replicated_bytes, self._replicated_ns = checkpoint.applied_bytes, checkpoint.applied_ns
            self._checkpoint = None
            if self._frames:
                self.wake()

    def _release(self, reason: str) -> None:
        self._server.primary_side.migration_buffers.discard(self._buffered_bytes)
        self._frames.clear()
        self._early_writes.clear()
        if self._link is not None and reason and self._is_accepted:
            # The source answers with a FAILED frame, which closes the connection.
            self._link.send(handshake.ABORT, self.task.id.encode(), reason.encode())
            self._world.call_at(self._world.now_ms() + CLOSE_WAIT_MS, self._link.close)
        elif self._link is not None:
            self._link.close()
