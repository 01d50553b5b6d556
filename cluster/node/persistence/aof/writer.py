"""Appends executed writes to the AOF.

Durability depends on `appendfsync`:

- `always`: a thread writes and fsyncs all that has collected (aof_store.py), and replies wait for that
  (engine/reply_rules.py).
- `everysec`: the file is written before the replies are sent, and fsynced once a second on a thread. While an
  fsync is in progress, the write may be postponed for up to 2 seconds.
- `no`: the file is written, and the operating system decides when to sync it.

After an error, the buffer is kept and retried, and a primary refuses writes. A failed fsync is never just
repeated, because the kernel may have dropped the pages, and would then report success. Its bytes are written
again if the buffer still has them all. Otherwise the AOF is rewritten.

During a rewrite, writes go to both the current incremental file and the next one. The old and the new files
are thus each complete, and no write has to wait while the manifest switches from one set to the other.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from functools import partial
from typing import Final, Protocol

from starling.cluster.node.attachment import Attachment
from starling.cluster.node.persistence.aof.ack_log import AckLog
from starling.cluster.node.persistence.aof.backlog import AofBacklog
from starling.cluster.node.persistence.aof.next_file import NextIncrement
from starling.cluster.node.persistence.aof.positions import PositionAnnotations
from starling.cluster.node.persistence.aof.saved_writes import SavedWrites
from starling.cluster.node.persistence.aof.store import AofStore
from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.persistence.snapshots.child_progress import ChildTracker
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.node.world import AppendFile, World
from starling.cluster.server.server import Server
from starling.protocol.aof_primitives import clear
from starling.protocol.position import Position
from starling.protocol.resp.primitives import new_buffer

OFF: Final = "off"
WAITING: Final = "waiting"
ON: Final = "on"
POSTPONED_MS_MAX: Final = 2000
SYNC_INTERVAL_MS: Final = 1000
RETRY_MS: Final = 1000
ERROR_LOG_INTERVAL_MS: Final = 30_000
UNWRITTEN_BYTES_MAX: Final = 32 << 20
"""How much the buffer may grow after a write has failed. A replica cannot refuse its primary's writes."""
WAITING_BYTES_MAX: Final = 32 << 20
"""With this much in the buffer behind a running fsync, the node takes no further write."""
_BRIEF_WAIT_MS: Final = 500
"""How long a change of settings waits for a running fsync. It may be the remedy for one that hangs."""
_HANGING_MS: Final = 2000
"""It does not wait for an older one. Each node would do so in turn, and a shared change would time out."""
_REUSED_BYTES_MAX = 4096
_LATENCY_NS_MIN = 1_000_000
"""The lowest threshold of the latency monitor."""


class AofHost(Protocol):
    def aof_synced(self) -> None:
        """Called when a background fsync has succeeded."""

    def update_data_proof(self) -> None: ...

    def after_requests(self) -> None: ...


class AofWriter:
    """Writes and fsyncs the current incremental AOF file.

    `state` is OFF, WAITING or ON. WAITING means that the AOF is enabled but its first base file is not
    written yet; appends then go to a temporary file that is not in the manifest.
    """

    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        folder: AofFolder,
        children: ChildTracker,
        host: AofHost,
    ) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._options = server.options
        self._settings = vars(server.options)
        """Each write reads `appendfsync` here, which is cheaper than an attribute, and never outdated."""
        self._loop = server.statistics.loop
        self._faults = None if server.options.enable_debug_command == "no" else server.faults
        self._aof_buffer, self._stored = server.aof_buffer, server.stored
        self.backlog = AofBacklog(world, server, folder)
        self.annotations = PositionAnnotations(server, self.backlog)
        self.store = AofStore(server, self.annotations, self._store_ended)
        self.ack_log = AckLog(world, server.options.cluster_config_file)
        self.has_news = False
        """Whether those who wait for the disk have something to learn. The request hooks pass it on."""
        self.durable_bytes = self.durable_offset = 0
        """How far `always` has got, in the AOF buffer and in the replication stream."""
        self._covers_older = self._is_sync_wanted = self._is_blocking = False
        self._rewound = (-1, 0)
        """The AOF bytes and the replication offset just after the stream was last rewound."""
        self._log_throttled = Throttle(log, world.now_ms, ERROR_LOG_INTERVAL_MS)
        self._file: AppendFile | None = None
        self._next: NextIncrement | None = None
        self._next_error = ""
        self._syncing: list[AppendFile] = []
        """The files whose background fsync has not been reported yet."""
        self._unsynced_bytes = 0
        self._synced_ms = world.now_ms()
        self._postponed_since_ms: int | None = None
        self._written_bytes = self._written_offset = 0
        self._write_error = ""
        self._sync_error = ""
        self._retry_ms = self._failed_bytes = 0
        self.lacks_acknowledged = False
        """Whether the buffer has failed under another policy than `always`, which may have followed since."""
        self.drop_reason = ""
        """The error for which no file has the new writes. It lasts until a rewrite has all the data."""
        self.folder = folder
        self.state = OFF
        self.size_bytes = 0
        self.delayed_syncs = 0
        self._children, self._host = children, host
        self.saved_writes = SavedWrites(world, server.core, server) if server.core else None

    def record_ids(self) -> None:
        if self._file is not None:
            self.annotations.append_if_id_changed()

    def stream_rewound(self) -> None:
        self.annotations.rewound()
        self._stored.forget_offsets()
        self._rewound = (self._aof_buffer.appended_bytes, self._server.replication.offset)

    # Switching files

    def open_last(self) -> None:
        """Opens the last incremental file at startup, or creates the first one. Raises OSError."""
        manifest = self.folder.manifest.copy()
        if manifest.increments:
            name = manifest.increments[-1].name
            file = self._file = self._open(name)
            if self._options.appendfsync == "always":  # A killed process may have left out these fsyncs.
                file.sync()
                self.folder.sync()
            self._log("notice", f"Opening AOF incr file {name} on server start")
        else:
            manifest.increments = [self.folder.unused(partial(manifest.add_increment, self.folder.prefix))]
            name = manifest.increments[0].name
            self._file = self._open(name)
            self.folder.sync()
            self.folder.persist(manifest)
            self._log("notice", f"Creating AOF incr file {name} on server start")
        self._remove_temporary()
        self.annotations.file_begins()
        self.backlog.add_file(self._aof_buffer.appended_bytes - self._file.size_bytes)
        self.state = ON
        self._mark_synced(self._written_bytes, self._written_offset)
        self.recompute_size()

    def begin_increment(self) -> int:
        """Opens a temporary file for the writes that follow the fork of a rewrite, and returns the initial
        value of its checksum. Raises OSError.
        """
        self._world.files.remove(self.folder.path(self.folder.temporary))
        file, self._next_error = self._open(self.folder.temporary), ""
        if self.state == WAITING:
            self.annotations.files_match_memory()
            self._continue_in(file, self._aof_buffer.appended_bytes)
        else:
            self.annotations.rewrite_begins()
            self._next = NextIncrement(file, self._aof_buffer.appended_bytes)
        self._log("notice", f"Creating AOF incr file {self.folder.temporary} on background rewrite")
        seed = self.annotations.crc
        if self._aof_buffer.has_timestamps:
            self.annotations.append()  # In a batch of writes, #BATCH would precede the first timestamp.
        return seed

    def sync_increment(self, done: Callable[[str], None], *, is_final: bool) -> None:
        """Fsyncs the rewrite's incremental file, and calls `done` with "" or an error message. After a final
        fsync, a manifest may list the file.
        """
        if self._next is not None:
            self._next.has_base = True
            if self._next.attachment is not None:
                self._next.after_attachment = partial(self.sync_increment, done, is_final=is_final)
                return
        self.annotations.append_if_id_changed()  # The older files will be deleted with their positions.
        self.flush()
        if self.store.is_busy and self._aof_buffer.pending:
            try:
                self._end_batch(may_attach=False)
            except RESOURCE_ERRORS as error:
                self._next_error = error_text(error)
        if self._next_error:
            done(self._next_error)
            return
        file = self._file
        if self._next is not None:
            file, self._next.may_be_listed = self._next.file, is_final
        assert file is not None
        _sync_soon(file, lambda failure: done(failure or self._next_error))

    def adopt_increment(self) -> None:
        """Continues in the rewrite's incremental file alone, now that the manifest lists it."""
        if self.state != OFF:
            self.annotations.rewrite_installed()
        if self._next is not None:
            adopted, self._next = self._next, None
            if self.folder.retained and self._file is not None and self._unsynced_bytes:
                _sync_soon(self._file, lambda _: None)  # After a power cut, a replica may need its end.
            self._continue_in(adopted.file, adopted.appended_bytes)
            self._retry_ms = 0
            self.flush()
        elif self.state == WAITING:
            self.state, self.drop_reason = ON, ""
            self.publish_error()
            self.annotations.append()  # nodes.conf will record this position, which PINGs may have advanced.
            self._is_sync_wanted = True
            self.tick()
            self._host.update_data_proof()
            self._server.replication.links.acknowledge_stream()

    def drop_increment(self) -> None:
        """Deletes the next incremental file after its rewrite has failed or been cancelled."""
        if self._next is not None:
            self._next.file.close()
            self._next = None
            self._remove_temporary()

    def _remove_temporary(self) -> None:
        with contextlib.suppress(*RESOURCE_ERRORS):
            self._world.files.remove(self.folder.path(self.folder.temporary))

    def _continue_in(self, file: AppendFile, appended_bytes: int) -> None:
        if self._file is not None:
            self._file.close()
        self._unsynced_bytes += self.store.is_busy  # The new file has that batch too.
        self.store.abandon()
        self._file = file
        self._unsynced_bytes += min(file.size_bytes, appended_bytes - self._aof_buffer.submitted_bytes)
        self._discard_buffered(appended_bytes)

    def _discard_buffered(self, appended_bytes: int) -> None:
        """Discards the buffered AOF writes that the new files already contain. `appended_bytes` is the offset
        at which those writes end, counted from the first byte ever buffered.
        """
        aof_buffer = self._aof_buffer
        del aof_buffer.pending[: appended_bytes - aof_buffer.submitted_bytes]
        aof_buffer.submitted_bytes = appended_bytes
        if self.state == WAITING and appended_bytes > self.durable_bytes:
            self.durable_bytes, self.durable_offset, self.has_news = appended_bytes, 0, True
        if self._write_error and not aof_buffer.pending:
            self._clear_write_error()

    def _open(self, name: str) -> AppendFile:
        file = self._world.open_append(self.folder.path(name), durable=False)
        self._aof_buffer.is_open = True
        self._aof_buffer.begin()
        return file

    def _files_to_sync(self) -> list[AppendFile]:
        files = [] if self._file is None else [self._file]
        if self._next is not None and self._next.may_be_listed:
            files.append(self._next.file)
        return files

    def wait_for_base(self) -> None:
        """Marks the AOF as enabled but without a base file yet, as after CONFIG SET appendonly yes."""
        self.state = WAITING
        self._aof_buffer.is_open = True  # WAITAOF and slot imports also wait for a scheduled rewrite.

    def base_failed(self, error: str) -> None:
        """Without a first base file, nothing is stored. So `always` refuses writes until there is one."""
        if self.state == WAITING and self.always_syncs():
            self.drop_reason = error
            self.publish_error()

    @property
    def must_start_over(self) -> bool:
        """Whether the buffer has grown too large, or `always` can no longer rely on the file."""
        growth_bytes = len(self._aof_buffer.pending) - self._failed_bytes
        return (bool(self._write_error) and growth_bytes > UNWRITTEN_BYTES_MAX) or self._is_distrusted()

    def _is_distrusted(self) -> bool:
        return bool(self._sync_error) and self.always_syncs()

    def drop_buffer(self) -> None:
        """Frees the unwritten writes, and waits for a new base file. The present files are closed, so they
        remain a valid copy of older data.
        """
        reason = self._aof_buffer.error
        self._log("warning", f"Dropping the AOF buffer: {reason}. The AOF is outdated until it is rewritten.")
        self._close()
        self.wait_for_base()
        self.drop_reason = reason
        self.publish_error()

    def flush_and_sync(self) -> None:
        """Writes the AOF buffer and waits for an fsync, as at shutdown. A failure is only logged."""
        if self._file is None:
            return
        self.annotations.append()
        self.flush(force=True)
        try:
            for file in self._files_to_sync():
                file.sync()
            self._unsynced_bytes = int(bool(self._sync_error))  # The cron's next fsync clears the error.
        except RESOURCE_ERRORS as error:
            self._aof_buffer.gaps += bool(self._unsynced_bytes or self._syncing or not self.always_syncs())
            self._log("warning", f"Fail to fsync the AOF file: {error_text(error)}")

    def stop(self) -> None:
        """Writes and closes the file, and leaves its last fsync to a thread."""
        if self._file is not None:
            if self._options.appendonly:  # Turning the AOF off must work on a disk that takes no write.
                self.annotations.append()
            self._flush_within(_BRIEF_WAIT_MS)
        self._close()
        if not self._options.appendonly:
            self._stored.advance(self._aof_buffer.appended_bytes, 0)
        self.publish_error()

    def policy_changed(self) -> None:
        """Called for CONFIG SET appendfsync. Replies wait only for writes that have run under `always`."""
        self._flush_within(_BRIEF_WAIT_MS)
        self._stored.advance(self._aof_buffer.appended_bytes, 0)
        self.publish_error()

    def _close(self) -> None:
        def synced(failure: str) -> None:
            if failure:
                self._log("warning", f"Fail to fsync the AOF file: {failure}")

        for file in self._files_to_sync():
            if self._unsynced_bytes and not self.store.is_busy:
                _sync_soon(file, synced)
            file.close()
        self._file = self._next = None
        self.store.abandon()
        self.annotations.stop()
        self.backlog.close()
        self._syncing = []
        if self.state == WAITING:
            self.durable_bytes = 0  # Without a base file, no restart loads those writes.
        self.state = OFF
        self._aof_buffer.is_open = False
        self._aof_buffer.submitted_bytes = (
            self._aof_buffer.appended_bytes
        )  # Replies may wait for these positions.
        self._aof_buffer.pending.clear()
        self._server.replication.synced_offset = -1
        self._server.replication.is_enabling_aof = False
        self._unsynced_bytes = 0
        self._write_error = self._sync_error = self.drop_reason = ""

    # Writing

    def flush(self, force: bool = False) -> None:
        """Passes the AOF buffer to the file. With `force`, it does so even during a background fsync or right
        after an error, and returns only when the file has it.
        """
        if force:
            self._flush_within(None)
        elif not (self.store.is_busy or (self._syncing and self._aof_buffer.pending and self._is_busy())):
            self._write(force=False)

    def _flush_within(self, timeout_ms: int | None) -> None:
        if timeout_ms is not None and self.store.is_busy and self.sync_pending_ms > _HANGING_MS:
            return
        was_blocking, self._is_blocking = self._is_blocking, True
        try:
            self.store.wait(timeout_ms)
            if not self.store.is_busy:
                self._write(force=True)
            self.store.wait(timeout_ms)
        finally:
            self._is_blocking = was_blocking

    def _write(self, force: bool) -> None:
        file, aof_buffer = self._file, self._aof_buffer
        if file is None:
            if self.state == WAITING:
                self._discard_buffered(aof_buffer.appended_bytes)
            return
        syncs = self.always_syncs() and not self._skips_fsync()
        if not aof_buffer.pending and not (syncs and self._unsynced_bytes and not aof_buffer.error):
            return
        self._postponed_since_ms = None
        if self._faults is not None and self._faults.aof_flush_delay_us:
            self._world.stall(self._faults.aof_flush_delay_us)
        began_ns = self._server.clock.stopwatch_ns()
        try:
            attachments = self._end_batch(may_attach=syncs and not aof_buffer.error)
            if aof_buffer.error and not self._may_retry(force=force):
                return
            if not syncs:
                file.write(aof_buffer.pending)
        except RESOURCE_ERRORS as error:
            self._write_failed(error)
            return
        finally:
            spent_ns = self._server.clock.stopwatch_ns() - began_ns
            self._loop.aof_ns += spent_ns
            if spent_ns >= _LATENCY_NS_MIN:
                self._record_slow_write(spent_ns)
        if syncs:
            other = self._next.file if self._next is not None and self._next.may_be_listed else None
            self._covers_older = self._unsynced_bytes != 0 or bool(self._syncing) or other is not None
            if self.state == ON:
                self.ack_log.attach(
                    attachments, self.annotations.position_id, self.annotations.position_offset
                )
            self.store.take(file, other, attachments)
        else:
            self._written_unsynced()

    def _end_batch(self, may_attach: bool) -> list[Attachment]:
        """Annotates the buffer, and copies it to the file of a running rewrite, or returns that write for the
        thread. Raises OSError.
        """
        aof_buffer = self._aof_buffer
        if aof_buffer.pending:
            self.annotations.end_batch()
        increment = self._next  # In compiled code, only this reference outlasts drop_increment().
        if increment is not None and increment.appended_bytes < aof_buffer.appended_bytes:
            if may_attach and not increment.has_base:
                return [increment.attach(aof_buffer)]
            self._write_next(increment)
        return []

    def _written_unsynced(self) -> None:
        aof_buffer = self._aof_buffer
        size = len(aof_buffer.pending)
        if size <= _REUSED_BYTES_MAX:
            clear(aof_buffer.pending)
        else:  # A cleared buffer would keep a mapping of its own, and fault in new pages for each batch.
            aof_buffer.pending = new_buffer(0)
        aof_buffer.submitted_bytes += size
        self._unsynced_bytes += size
        self._written(aof_buffer.submitted_bytes, self._server.replication.applied_offset(), size)
        if self.always_syncs():
            self._server.replication.synced_offset = -1

    def _written(self, end_bytes: int, offset: int, size_bytes: int) -> None:
        self._written_bytes, self._written_offset = end_bytes, offset
        self.size_bytes += size_bytes
        if self.always_syncs():
            self.durable_bytes, self.durable_offset, self.has_news = end_bytes, offset, True
        if self._write_error:
            self._clear_write_error()
        if self.saved_writes is not None:
            self.saved_writes.written()

    def _store_ended(self, error: Exception | None, is_written: bool) -> None:
        self.has_news = True
        increment = self._next
        if increment is not None:
            self._collect_next(increment, is_stored=error is None)
        if error is None:
            self._batch_stored()
        elif is_written and self._covers_older:
            self._next_error = error_text(error)
            self._note_gap(error_text(error))
        else:
            self._write_failed(error)
        if increment is not None and (waiting := increment.after_attachment) is not None:
            increment.after_attachment = None
            waiting()
        if not self._is_blocking:
            self._host.after_requests()

    def _batch_stored(self) -> None:
        done, clock = self.store.done, self._server.clock
        spent_ns = clock.stopwatch_ns() - self.store.began_ns
        if spent_ns >= _LATENCY_NS_MIN:
            self._server.record_latency("aof-fsync-always", spent_ns)
        self._unsynced_bytes, self._synced_ms = int(bool(self._sync_error)), clock.monotonic_ms()
        self._written(done.end_bytes, done.offset, done.size_bytes)
        self._mark_synced(done.end_bytes, done.offset)
        if self._is_sync_wanted and not self._is_blocking:
            self._is_sync_wanted = False
            self._server.replication.links.acknowledge_stream()
            self._host.aof_synced()

    def take_news(self) -> bool:
        has_news, self.has_news = self.has_news, False
        return has_news

    def is_full(self) -> bool:
        """Whether too many writes wait behind a running fsync."""
        return self.store.is_busy and len(self._aof_buffer.pending) > WAITING_BYTES_MAX

    def _may_retry(self, *, force: bool) -> bool:
        """Each attempt may write most of a large buffer before it fails, so not every batch makes one."""
        is_due = force or not self._write_error or self._world.now_ms() >= self._retry_ms
        return is_due and not self._is_distrusted()

    def _write_next(self, increment: NextIncrement) -> None:
        """Raises OSError."""
        try:
            increment.write(self._aof_buffer)
        except RESOURCE_ERRORS as error:
            if increment.may_be_listed:
                raise
            self._next_failed(error)

    def _collect_next(self, increment: NextIncrement, *, is_stored: bool) -> None:
        try:
            increment.store_ended(is_stored=is_stored)
        except OSError as error:
            self._next_failed(error)

    def _next_failed(self, error: Exception) -> None:
        self._next_error = error_text(error)  # Only the rewrite fails.
        self.drop_increment()

    def always_syncs(self) -> bool:
        policy: str = self._settings["appendfsync"]
        return policy[0] == "a"  # Compiled code compares a character without a call.

    def _record_slow_write(self, spent_ns: int) -> None:
        """Reports a write to the latency monitor, also under its likely cause."""
        cause = "pending-fsync" if self._syncing else "active-child" if self._children.is_running else "alone"
        self._server.record_latency(f"aof-write-{cause}", spent_ns)
        self._server.record_latency("aof-write", spent_ns)

    def _clear_write_error(self) -> None:
        """Clears the write error once the whole buffer has been written."""
        self._log("warning", "AOF write error looks solved, Redis can write again.")
        self._write_error = ""
        self.publish_error()

    def _is_busy(self) -> bool:
        """Whether to postpone writing the AOF buffer because an `everysec` fsync is still running. The write
        would block behind it and stall all clients. It is postponed for at most 2 seconds.
        """
        if self._options.appendfsync != "everysec":
            self._postponed_since_ms = None
            return False
        now_ms = self._world.now_ms()
        if self._postponed_since_ms is None:
            self._postponed_since_ms = now_ms
        if now_ms - self._postponed_since_ms < POSTPONED_MS_MAX:
            return True
        self._postponed_since_ms = None
        self.delayed_syncs += 1
        self._log(
            "notice",
            "Asynchronous AOF fsync is taking too long (disk is busy?). Writing the AOF buffer without "
            "waiting for fsync to complete, this may slow down Redis.",
        )
        return False

    @property
    def holds_up_acks(self) -> bool:
        """Whether cluster-write-acks lets this node acknowledge only the writes that it has fsynced."""
        options = self._options
        return options.cluster_enabled and options.cluster_write_acks != 0 and options.appendfsync == "always"

    @property
    def syncs_every_write(self) -> bool:
        options = self._options
        return options.appendfsync == "always" and (
            self.holds_up_acks or not options.no_appendfsync_on_rewrite
        )

    @property
    def matches_memory(self) -> bool:
        """Whether new writes go to files that a restart would load."""
        return self.state == ON and self.annotations.is_same_data

    def synced_position(self) -> Position:
        """Returns the last fsynced position in the current file, or an empty one if a later write may have
        been answered.
        """
        offset = self.synced_position_offset()
        return Position() if offset < 0 else self.annotations.last.at(offset)

    def synced_position_offset(self) -> int:
        """Returns the offset of synced_position(), or -1 for an empty one."""
        done = self.store.done
        if self._unsynced_bytes or self._syncing:
            return -1
        if not (self._aof_buffer.pending or self.store.is_busy):
            return self.annotations.position_offset
        is_current = (
            done.end_bytes >= self._stored.end_bytes and done.position_ids == self.annotations.id_changes
        )
        return (
            done.position_offset if is_current and self.always_syncs() and not self._aof_buffer.error else -1
        )

    def _skips_fsync(self) -> bool:
        return (
            self._settings["no_appendfsync_on_rewrite"]
            and self._children.is_running
            and not self.holds_up_acks
        )

    def _write_failed(self, error: Exception) -> None:
        if self.backlog.free_disk():
            self._retry_ms = 0
            self.flush()
            return
        reason = error_text(error)
        self._log_throttled("warning", f"Error writing to the AOF file: {reason}")
        if not self._write_error:
            self._failed_bytes = len(self._aof_buffer.pending)
        self._write_error = reason
        self.lacks_acknowledged |= not self.always_syncs()
        self._retry_ms = self._world.now_ms() + RETRY_MS
        self.base_failed(reason)
        self.publish_error()

    def _note_gap(self, failure: str) -> None:
        """Records a failed fsync of bytes that have left the buffer."""
        self._log_throttled("warning", f"Fail to fsync the AOF file: {failure}")
        self._aof_buffer.gaps += 1
        self._unsynced_bytes += 1
        self._retry_ms, self._sync_error = self._world.now_ms() + RETRY_MS, failure
        self.publish_error()

    def _mark_synced(self, size_bytes: int, offset: int) -> None:
        """Records an fsync up to these AOF bytes and this replication offset, and wakes WAITAOF clients."""
        if self.state == ON:
            if size_bytes <= self._rewound[0]:  # Later offsets now belong to other commands.
                offset = min(offset, self._rewound[1])
            self._aof_buffer.stored_bytes, self._server.replication.synced_offset = size_bytes, offset
            self._server.replication.is_enabling_aof = False
            self._server.primary_side.wake_waiters()

    def publish_error(self) -> None:
        """Makes the server reject writes for as long as there is an AOF write or fsync error."""
        error = self._aof_buffer.error = self._write_error or self._sync_error or self.drop_reason
        self.lacks_acknowledged &= bool(error)
        self.has_news = True
        if self._server.replication.aof_failed != (bool(error) and self.always_syncs()):
            self._server.replication.aof_failed ^= True
            self._server.refresh()

    # Cron

    def tick(self) -> None:
        """Retries failed or postponed writes, and starts the `everysec` fsync. Called ten times a second."""
        now_ms = self._world.now_ms()
        if self._file is not None:
            self.record_ids()
            self.backlog.trim()
        if not self._write_error or now_ms >= self._retry_ms:
            self.flush()  # `always` also fsyncs what was written while a child ran, or under another policy.
        if self.store.is_busy:
            return
        if (
            self._file is not None
            and self._unsynced_bytes
            and self._options.appendfsync == "everysec"
            and not self._syncing
            and not self._skips_fsync()
            and now_ms - self._synced_ms >= SYNC_INTERVAL_MS
        ):
            self._start_sync()
        elif self._file is not None and not self._unsynced_bytes and not self._syncing and self.is_healthy:
            # The replication offset can advance without any write, through PINGs. That part counts as
            # fsynced.
            self._written_bytes = self._aof_buffer.appended_bytes
            self._written_offset = self._server.replication.offset
            if not self._aof_buffer.pending:
                self._rewound = (-1, 0)
                self._mark_synced(self._written_bytes, self._written_offset)

    def sync_soon(self) -> None:
        """Writes the AOF buffer and starts a background fsync, whatever `appendfsync` says. Does nothing
        while an fsync is running, or for a second after an error.
        """
        self._is_sync_wanted = True
        if self._syncing or (not self.is_healthy and self._world.now_ms() < self._retry_ms):
            return
        self.flush()
        if self._file is not None and self._unsynced_bytes and not self.store.is_busy:
            self._start_sync()

    def _start_sync(self) -> None:
        files = self._syncing = self._files_to_sync()
        self._unsynced_bytes = 0
        self._synced_ms = self._world.now_ms()
        written, failures = (self._written_bytes, self._written_offset), []

        def ended(file: AppendFile, failure: str) -> None:
            files.remove(file)
            failures.append(failure)
            if not files and files is self._syncing:  # After stop(), the result is about other data.
                self._synced(max(failures), written)

        for file in tuple(files):
            _sync_soon(file, partial(ended, file))

    def _synced(self, failure: str, written: tuple[int, int]) -> None:
        if failure:
            self._note_gap(failure)
        elif not self._is_distrusted():
            if written[0] >= self._aof_buffer.stored_bytes:  # An `always` fsync may have overtaken this one.
                self._mark_synced(written[0], written[1])
            self._server.replication.links.acknowledge_stream()
            self._host.aof_synced()
            if self._sync_error:
                self._sync_error = ""
                self.publish_error()
        if self._postponed_since_ms is not None:
            self.flush()

    def recompute_size(self) -> None:
        """Recomputes the total size of the AOF files. Raises OSError."""
        began_ns = self._server.clock.stopwatch_ns()
        self.size_bytes = sum(self.folder.size_bytes(each) for each in self.folder.manifest.files)
        self._server.record_latency("aof-fstat", self._server.clock.stopwatch_ns() - began_ns)

    # INFO

    @property
    def is_healthy(self) -> bool:
        """Whether the last write and the last fsync succeeded, and no dropped write is still unsaved."""
        return not self._aof_buffer.error

    @property
    def sync_pending_ms(self) -> int:
        """How long the disk has been working on the background fsync, or 0. A busy event loop may learn of
        its end much later.
        """
        if self.store.is_running():
            return (self._server.clock.stopwatch_ns() - self.store.began_ns) // 1_000_000
        is_running = any(file.is_syncing for file in self._syncing)
        return self._world.now_ms() - self._synced_ms if is_running else 0

    @property
    def syncs_pending(self) -> int:
        """The number of background fsyncs in progress."""
        return len(self._syncing) + self.store.is_busy


def _sync_soon(file: AppendFile, done: Callable[[str], None]) -> None:
    try:
        file.sync_soon(done)
    except RESOURCE_ERRORS as error:
        done(error_text(error))
