"""The source's side of a migration: it sends a snapshot of the slots, then their writes, and starts the
hand-over once the target has nearly caught up.

The target's acks pace the transfer, which bounds the buffers for data in flight on both nodes. The writes
that arrive during the snapshot are buffered here and, once half of this node's limit is used, on the target.
"""

from __future__ import annotations

import hmac
from collections import deque
from functools import partial

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_commands import HoldSlots, StartExport
from starling.cluster.engine.propagate import Write
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.migration.atomic import handshake
from starling.cluster.node.migration.atomic.admission import index_bytes_per_key
from starling.cluster.node.migration.atomic.bandwidth import Bandwidth
from starling.cluster.node.migration.atomic.job import CLOSE_WAIT_MS, KEEPALIVE_MS, TRANSIENT, Job, JobContext
from starling.cluster.node.migration.atomic.snapshot import snapshot_frames
from starling.cluster.node.persistence.snapshots.child_progress import ChildProgress
from starling.cluster.node.persistence.snapshots.rdb import RdbPersistence
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.world import Child
from starling.cluster.server.index_definitions import follow_spread
from starling.cluster.server.migration.slot_keys import slot_counter, used_databases
from starling.cluster.server.migration.tasks import MigrationTask, TaskState
from starling.cluster.session.session import Kind
from starling.protocol.gossip import slotset
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.keyslot import key_slot
from starling.protocol.migration_frames import Frame, FrameKind, FrameReader, select_command
from starling.protocol.resp.primitives import encode_command

UNAPPLIED_BYTES_MAX = 4 << 20
UNREPLICATED_BYTES_MAX = 16 << 20
"""Sending pauses while the target, or its replicas, lag by this much."""
READ_AHEAD_BYTES = 1 << 20
BUFFER_BYTES_MAX = 1 << 30
"""The limit for buffered writes if `client-output-buffer-limit replica` has no hard limit."""
SMALL_LAG_BYTES = 16 << 10
SMALL_LAG_WAIT_MS = 1000
"""Clients wait while the target applies the remaining lag. A lag that is acceptable but not small therefore
gets this long to shrink before the hand-over starts.
"""
SAVES_MAX = 3
"""How often the target is asked to save. Without a limit, a source that keeps saving would never finish."""
RETRY_MS = 50
RETRIES_MS_MAX = 30_000
TOKEN_BYTES = 20


def _encode(writes: list[Write]) -> bytes:
    """Encodes the writes of one request so that they begin and end in database 0, as a frame must."""
    commands, selected = [], 0
    for database, argv in writes:
        if database != selected:
            commands.append(select_command(selected := database))
        commands.append(argv)
    if len(writes) > 1:
        commands = [[b"MULTI"], *commands, [b"EXEC"]]
    if selected:
        commands.append(select_command(0))
    return b"".join(map(encode_command, commands))


class ExportJob(Job):
    """Sends slots to another primary. `caller` is the connection on which the target has requested that."""

    def __init__(
        self,
        context: JobContext,
        task: MigrationTask,
        rdb: RdbPersistence,
        bandwidth: Bandwidth,
        caller: ClientConnection | None = None,
    ) -> None:
        super().__init__(context, task, is_verified=caller is None)
        self._rdb = rdb
        if caller is not None:
            self._keep_waiting(caller)
        self._bandwidths = bandwidth, Bandwidth(lambda: task.max_bandwidth, self._world.now_ms)
        """The limit that all of this node's exports share, and this one's own."""
        self._frame_bytes = 0
        self._token = self._world.secret(TOKEN_BYTES).hex().encode()
        self._retries_end_ms = self._world.now_ms() + RETRIES_MS_MAX
        self.connection: ClientConnection | None = None
        self._target_has_limit = False
        self._progress: ChildProgress | None = None
        """Set when the snapshot is taken. From then on, writes are buffered."""
        self._child: Child | None = None
        self._child_output = FrameReader()
        self._frames: deque[Frame] = deque()
        """The frames to send before any buffered write."""
        self._frames_bytes = 0
        self._writes: deque[bytearray] = deque()
        self._applied_bytes = self._replicated_bytes = self._snapshot_bytes = 0
        self.target_buffer_bytes = self._early_bytes = 0
        """What the target offers to buffer, and the EARLY_WRITES that `sent_bytes` does not count yet."""
        self._is_target_open = False
        self._sent_ms = self._advanced_ms = self._world.now_ms()
        self._lowest_lag_bytes = 0
        self._lowest_lag_ms = 0
        self._caught_up_ms: int | None = None
        self._saves = self._save_bytes = self._own_snapshot = 0
        """The number of SAVE frames, the bytes up to the last one, and this node's latest save by then."""
        self._is_target_saving = False

    def _step(self) -> None:
        if self.task.state is TaskState.CONNECTING:
            if self._call is None:
                self._offer()
            return
        if self._progress is None and self._is_target_open:
            self._take_snapshot()
        self._send_surplus()
        self._send_queued()
        if self.task.state is TaskState.STREAMING and self._may_hand_over():
            if self._needs_save():
                self._ask_to_save()
            else:
                self._hand_over()
        self._check_progress()

    # The handshake

    def _offer(self) -> None:
        task = self.task
        try:
            self._core.queries.check_migration(task.slots, task.source_id, task.target_id)
        except CommandRefused as refusal:
            self._offer_answered(str(refusal))
            return
        offer = [task.id.encode(), task.source_id.encode(), handshake.encode_slots(task.slots), self._token]
        is_requested = b"%d" % (not self.is_verified)
        self._call = self._dial([handshake.OFFER, *offer, is_requested], self._offer_answered)

    def _offer_answered(self, error: str) -> None:
        if self._call is not None:
            self._call.close()
        if not error or self.task.state is not TaskState.CONNECTING:
            return
        if error.startswith(TRANSIENT) and self._world.now_ms() < self._retries_end_ms:
            self._call = None
            self.wake(RETRY_MS)
        else:
            # The target gives these reasons only for a migration that it has really requested.
            self.is_verified |= error.startswith(("MISCONF ", "NOREPLICAS "))
            self.abort(error.removeprefix("ERR "))

    def accepts(self, token: bytes) -> bool:
        """Returns whether a PULL with this token comes from the target, and is the first."""
        return hmac.compare_digest(token, self._token) and self.task.state is TaskState.CONNECTING

    def pull(self, connection: ClientConnection, *, has_memory_limit: bool) -> None:
        """Makes the target's connection carry the data. Raises CommandRefused."""
        task = self.task
        self._execute(StartExport(task.id, task.slots, task.target_id))
        self.connection, self._target_has_limit = connection, has_memory_limit
        connection.on_closed = partial(self._lost, connection)
        # The acks bound this connection's output, so the limits for clients do not apply.
        connection.pending_stream_bytes = lambda: 0
        connection.session.kind = Kind.MIGRATION
        # The token proves membership, so from here on no change of the ACL users interrupts the move.
        connection.session.restricted_user = self._server.users.member.user
        self._server.primary_side.migration_buffers.add(self._buffered_bytes)
        self._heard_ms = self._sent_ms = self._world.now_ms()
        self._enter(TaskState.SNAPSHOT)
        self._answer_caller("")
        self._listener.job_started(self)

    def _lost(self, connection: ClientConnection) -> None:
        if self.connection is connection:
            self.connection = None
            self.abort("The connection to the target was closed")

    def acked(self, applied_bytes: int, replicated_bytes: int, *, is_saving: bool) -> None:
        """Records the target's progress. Its first ack says that it is ready for the snapshot."""
        self._heard_ms, self.task.acked_ms = self._world.now_ms(), self._world.unix_ms()
        if (applied_bytes, replicated_bytes) != (self._applied_bytes, self._replicated_bytes):
            self._advanced_ms = self._heard_ms
        self._applied_bytes, self._replicated_bytes = applied_bytes, replicated_bytes
        self._is_target_open, self._is_target_saving = True, is_saving
        self.wake()

    # The snapshot

    def _take_snapshot(self) -> None:
        self._queue_spread()
        databases = used_databases(self._server.spread_databases())
        count = slot_counter(databases)
        slots = list(filter(count, slotset.to_slots(self.task.slots)))
        self.task.total_keys = sum(map(count, slots))
        self._progress = ChildProgress(self._world, self.task.total_keys, self._options.rdb_key_save_delay)
        self._frame_bytes = min(each.frame_bytes() for each in self._bandwidths)
        produce = partial(
            snapshot_frames,
            databases,
            slots,
            frame_bytes=self._frame_bytes,
            measures_all=self._target_has_limit,
            count=self._progress.count,
            index_bytes_per_key=index_bytes_per_key(self._server),
        )
        if not slots:
            self._child_wrote(b"".join(produce()))
            return
        assert not self._server.runner.is_mid_request(), "A fork inside a request"
        try:
            self._child = self._world.fork_stream(
                produce, self._child_wrote, self._child_ended, self._progress
            )
        except RESOURCE_ERRORS as error:
            raise CommandRefused(f"Can't fork: {error_text(error)}") from error

    @property
    def is_forked(self) -> bool:
        return self._child is not None

    def _child_wrote(self, data: bytes) -> None:
        if self._is_stopped:
            return
        for frame in self._child_output.feed(data):
            if frame.kind is FrameKind.SIZE:
                self.task.memory_bytes = int(frame.payload)
                self._queue_indexes()
            elif frame.kind is FrameKind.SNAPSHOT_END:
                self._queue_libraries()
            self._queue(frame)
        if self._child is not None and self._frames_bytes > READ_AHEAD_BYTES:
            self._child.pause_reading()
        self.wake()

    def _child_ended(self, failure: str) -> None:
        self._child = None
        if self._progress is not None:
            self.task.cow_bytes = self._progress.cow_peak_bytes
        if failure:
            self.abort(f"The snapshot process failed: {failure}")

    def _queue(self, frame: Frame) -> None:
        self._frames.append(frame)
        self._frames_bytes += frame.size_bytes

    def _queue_libraries(self) -> None:
        if self._core.management.is_managed:
            self._queue(Frame(FrameKind.ALL_LIBRARIES))
        for library in self._server.scripting.libraries.by_name.values():
            if library.functions:
                self._queue(Frame(FrameKind.LIBRARY, library.code))

    def _queue_spread(self) -> None:
        """A target that has missed the coordinator's polls would take the keys for a whole database's."""
        dated, target = self._core.management.dated_spread, self._core.peers.get(self.task.target_id)
        if dated.term and (dated.spread.has_whole or (target is not None and target.supports(GROWTH))):
            self._queue(Frame(FrameKind.SPREAD, str(dated).encode()))

    def _queue_indexes(self) -> None:
        """Sent first, to index keys as they arrive, and last, because no other shard may be left."""
        follow_spread(self._server)
        if self._server.is_spread(0) and (encoded := self._server.search.definitions().encoded):
            self._queue(Frame(FrameKind.INDEXES, encoded))

    def libraries_changed(self) -> None:
        """Sends the function libraries again. The target skips those that it has."""
        if self._progress is not None and self.task.state in (TaskState.SNAPSHOT, TaskState.STREAMING):
            self._queue_libraries()
            self.wake()

    # The stream of writes

    def add_writes(self, writes: list[Write]) -> None:
        """Buffers the commands with which one request has changed the slots."""
        if self._progress is None or self._is_stopped:
            return
        if self.task.state not in (TaskState.SNAPSHOT, TaskState.STREAMING):
            # Expiry goes on during the hand-over, and the target expires the same keys itself. Anything
            # else comes from custom code that writes to keys that it has not declared.
            if any(argv[0] not in (b"DEL", b"UNLINK", b"HDEL") for _, argv in writes):
                self.abort("A command wrote to an undeclared key during the hand-over")
            return
        data = _encode(writes)
        if self._writes and len(self._writes[-1]) < self._frame_bytes:
            self._writes[-1] += data
        else:
            self._writes.append(bytearray(data))
        self.task.queued_bytes += len(data)
        if self.task.queued_bytes > self._limit_bytes():
            self.abort("The buffered writes exceed the client-output-buffer-limit for replicas")
        elif self.task.state is TaskState.STREAMING or self._has_surplus():
            self.wake()

    def _limit_bytes(self) -> int:
        return self._options.client_output_buffer_limit["slave"][0] or BUFFER_BYTES_MAX

    def _has_surplus(self) -> bool:
        return 2 * self.task.queued_bytes > self._limit_bytes()

    def _send_surplus(self) -> None:
        """Moves writes to the target's buffer before they exceed the limit here."""
        task = self.task
        while (
            self._has_surplus()
            and task.sent_bytes + self._early_bytes - self._applied_bytes < self.target_buffer_bytes
            and self.connection is not None
            and self.connection.unsent_bytes() < 2 * UNAPPLIED_BYTES_MAX
            and not any(each.wait_ms() for each in self._bandwidths)
        ):
            if task.state is TaskState.SNAPSHOT:
                frame = self._take_writes(FrameKind.EARLY_WRITES)
                self._early_bytes += frame.size_bytes
                self._write_metered(frame)
            else:
                self._send_next()

    def _take_writes(self, kind: FrameKind) -> Frame:
        frame = Frame(kind, bytes(self._writes.popleft()))
        self.task.queued_bytes -= len(frame.payload)
        return frame

    def _buffered_bytes(self) -> int:
        """Returns the unsent bytes. If they counted toward `maxmemory`, a full node would evict keys."""
        unsent_bytes = self.connection.unsent_bytes() if self.connection is not None else 0
        return self.task.queued_bytes + self._frames_bytes + unsent_bytes

    def _send_queued(self) -> None:
        task = self.task
        while (
            (self._frames or (self._writes and task.state is TaskState.STREAMING))
            and task.sent_bytes - self._applied_bytes < UNAPPLIED_BYTES_MAX
            and task.sent_bytes - self._replicated_bytes < UNREPLICATED_BYTES_MAX
        ):
            if wait_ms := max(each.wait_ms() for each in self._bandwidths):
                self.wake(wait_ms)
                break
            self._send_next()
        if self._child is not None and self._frames_bytes <= READ_AHEAD_BYTES:
            self._child.resume_reading()
        if self._world.now_ms() - self._sent_ms >= KEEPALIVE_MS:
            self._write(Frame(FrameKind.PING))

    def _send_next(self) -> None:
        if self._frames:
            frame = self._frames.popleft()
            self._frames_bytes -= frame.size_bytes
        else:
            frame = self._take_writes(FrameKind.COMMANDS)
        task = self.task
        if task.sent_bytes == self._replicated_bytes:
            self._advanced_ms = self._world.now_ms()
        task.sent_bytes += frame.size_bytes
        if frame.kind is FrameKind.COMMANDS:
            task.sent_keys += frame.keys
        elif frame.kind is FrameKind.SNAPSHOT_END:
            self._snapshot_bytes = task.sent_bytes
            task.sent_bytes += self._early_bytes
            self._early_bytes = 0
            self._lowest_lag_bytes, self._lowest_lag_ms = self._lag_bytes(), self._world.now_ms()
            self._enter(TaskState.STREAMING)
        self._write_metered(frame)

    def _write_metered(self, frame: Frame) -> None:
        for bandwidth in self._bandwidths:
            bandwidth.spend(frame.size_bytes)
        self._write(frame)

    def _write(self, frame: Frame) -> None:
        self._sent_ms = self._world.now_ms()
        if self.connection is not None:
            self.connection.write(frame.encode())

    def _lag_bytes(self) -> int:
        return self.task.queued_bytes + self._frames_bytes + self.task.sent_bytes - self._replicated_bytes

    def _check_progress(self) -> None:
        now_ms, options = self._world.now_ms(), self._options
        is_waiting = self.task.sent_bytes > self._replicated_bytes
        if is_waiting and now_ms - self._advanced_ms > options.repl_timeout * 1000:
            self.abort("Timed out waiting for the target and its replicas to apply the data")
        elif self.task.state is TaskState.STREAMING:
            if self._lag_bytes() < self._lowest_lag_bytes or self._is_target_saving:
                self._lowest_lag_bytes, self._lowest_lag_ms = self._lag_bytes(), now_ms
            elif 0 < options.cluster_slot_migration_sync_buffer_drain_timeout < now_ms - self._lowest_lag_ms:
                self.abort("The target is not catching up with the writes")

    # The hand-over

    def _may_hand_over(self) -> bool:
        options, server, lag_bytes = self._options, self._server, self._lag_bytes()
        if (
            self._replicated_bytes < self._snapshot_bytes
            or self._applied_bytes < self._save_bytes
            or self._is_target_saving
            or lag_bytes > options.cluster_slot_migration_handoff_max_lag_bytes
        ):
            self._caught_up_ms = None
            return False
        if self._caught_up_ms is None:
            self._caught_up_ms = self._world.now_ms()
        return not (
            (lag_bytes > SMALL_LAG_BYTES and self._world.now_ms() - self._caught_up_ms < SMALL_LAG_WAIT_MS)
            or 0 <= options.slot_migration_max_failover_repl_bytes < self.task.queued_bytes
            or server.paused(writes=True)
            # A running MIGRATE has yet to delete its keys.
            or any(slotset.contains(self.task.slots, key_slot(key)) for key in server.in_transfer)
        )

    def _needs_save(self) -> bool:
        """Returns whether this node's disk may have data that the target's lacks. The target saves before the
        hand-over, because clients would otherwise wait for the save.
        """
        task = self.task
        if self._saves == SAVES_MAX:
            return False
        has_written = task.sent_bytes + task.queued_bytes > max(self._save_bytes, self._snapshot_bytes)
        if not self._saves:
            return has_written or task.total_keys > 0
        return has_written and self._rdb.started_snapshots > self._own_snapshot

    def _ask_to_save(self) -> None:
        self._send_all(FrameKind.SAVE)
        self._saves += 1
        self._save_bytes, self._own_snapshot = self.task.sent_bytes, self._rdb.started_snapshots

    def _hand_over(self) -> None:
        self._execute(HoldSlots(self.task.id, self._options.cluster_slot_migration_write_pause_timeout))
        self._enter(TaskState.HANDOFF)
        self._queue_indexes()
        self._send_all(FrameKind.STREAM_END)

    def _send_all(self, last: FrameKind) -> None:
        while self._frames or self._writes:
            self._send_next()
        self._queue(Frame(last))
        self._send_next()

    def _release(self, reason: str) -> None:
        self._server.primary_side.migration_buffers.discard(self._buffered_bytes)
        self._writes.clear()
        self._frames.clear()
        if self._child is not None:
            self._child.kill()
        if reason:
            self._write(Frame(FrameKind.FAILED, reason.encode()))
        connection, self.connection = self.connection, None
        if connection is not None:
            if not reason:
                connection.close()
            self._world.call_at(self._world.now_ms() + CLOSE_WAIT_MS, connection.abort)
