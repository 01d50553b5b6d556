"""Appends executed writes to the AOF before their replies are sent.

Durability depends on `appendfsync`:

- `always`: the file is fsynced before the replies are sent, once per batch of requests. If that fails, the
  process exits, because it must not acknowledge a write that is not on disk.
- `everysec`: the file is written before the replies are sent, and fsynced once a second on a thread. While an
  fsync is in progress, the write may be postponed for up to 2 seconds.
- `no`: the file is written, and the operating system decides when to sync it.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.node.persistence.aof_folder import TEMPORARY_INCREMENT, AofFolder
from starling.cluster.node.persistence.aof_positions import PositionAnnotations
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.node.world import AppendFile, World
from starling.cluster.server.server import Server
from starling.protocol.aof_manifest import Manifest
from starling.protocol.position import Position

OFF: Final = "off"
WAITING: Final = "waiting"
ON: Final = "on"
POSTPONED_MS_MAX: Final = 2000
SYNC_INTERVAL_MS: Final = 1000
RETRY_MS: Final = 1000
ERROR_LOG_INTERVAL_MS: Final = 30_000


class AofWriter:
    """Writes and fsyncs the current incremental AOF file.

    `state` is OFF, WAITING or ON. WAITING means that the AOF is enabled but its first base file is not
    written yet; appends then go to a temporary file that is not in the manifest.
    """

    def __init__(self, world: World, log: Log, server: Server, folder: AofFolder) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._options = server.options
        self._aof_buffer = server.aof_buffer
        self._positions = PositionAnnotations(server)
        self._log_throttled = Throttle(log, world.now_ms, ERROR_LOG_INTERVAL_MS)
        self._file: AppendFile | None = None
        self._syncing = False
        self._unsynced_bytes = 0
        self._synced_ms = world.now_ms()
        self._postponed_since_ms: int | None = None
        self._written = (0, 0)
        self._suspended_at_bytes: int | None = None
        self._write_error = ""
        self._sync_error = ""
        self._retry_ms = 0
        self.folder = folder
        self.state = OFF
        self.size_bytes = 0
        self.delayed_syncs = 0
        self.is_rewriting = False
        self.has_child: Callable[[], bool] = lambda: False
        """Returns whether a forked child is writing a snapshot."""
        self.on_synced: Callable[[], None] = lambda: None
        """Called when a background fsync has succeeded."""
        self.on_base_installed: Callable[[], None] = lambda: None

    # Switching files

    def open_last(self) -> None:
        """Opens the last incremental file at startup, or creates the first one. Raises OSError."""
        manifest = self.folder.manifest.copy()
        if manifest.increments:
            name = manifest.increments[-1].name
            self._open(name)
            self._log("notice", f"Opening AOF incr file {name} on server start")
        else:
            name = manifest.add_increment(self.folder.prefix).name
            self._open(name)
            self.folder.persist(manifest)
            self._log("notice", f"Creating AOF incr file {name} on server start")
        self.state = ON
        self._mark_synced(self._written)
        self.recompute_size()

    def begin_increment(self) -> None:
        """Switches to a new incremental file at the start of a rewrite. On OSError the old file stays in use.

        The AOF buffer must first be flushed to the old file. That can fail, for example on a full disk.
        Switching anyway would leave a gap between the two files, and the gap would be permanent if the
        rewrite failed. AOF writing is therefore suspended until the rewrite ends.

        After a successful rewrite, the new base file contains the unflushed writes, and replace_increment()
        resumes writing. After a failed rewrite, resume_old_file() continues the old file.
        """
        if self.state == WAITING:
            old = self._file
            self._world.files.remove(self.folder.path(TEMPORARY_INCREMENT))
            self._open(TEMPORARY_INCREMENT)
            self._positions.files_match_memory()
            if old is not None:
                old.close()
            self._discard_buffered(self._aof_buffer.fed_bytes)
            self._log("notice", f"Creating AOF incr file {TEMPORARY_INCREMENT} on background rewrite")
            return
        self.flush(force=True)
        if self._aof_buffer.pending:
            self._suspended_at_bytes = self._aof_buffer.fed_bytes
            self._server.replication.synced_offset = -1
            self._positions.file_begins()
            self._aof_buffer.begin()
            return
        self._sync_before_switch()
        manifest = self.folder.manifest.copy()
        manifest.add_increment(self.folder.prefix)
        self._switch(manifest)

    @property
    def is_suspended(self) -> bool:
        """Whether AOF writes are kept in memory until the running rewrite ends. That happens if the AOF
        buffer could not be flushed when the rewrite started, for example on a full disk.
        """
        return self._suspended_at_bytes is not None

    def replace_increment(self, manifest: Manifest) -> None:
        """Resumes AOF writing, which a write error had suspended, after a successful rewrite. Saves
        `manifest` and continues in its last incremental file. On OSError nothing changes.
        """
        assert self._suspended_at_bytes is not None
        self._switch(manifest)
        self._discard_buffered(self._suspended_at_bytes)
        self._suspended_at_bytes = None
        self.flush(force=True)

    def resume_old_file(self) -> None:
        """Resumes writing to the old incremental file after a rewrite has failed or been cancelled."""
        self._suspended_at_bytes = None

    def _switch(self, manifest: Manifest) -> None:
        """Saves `manifest` and switches to its last incremental file. On OSError the old one stays."""
        name = manifest.increments[-1].name
        # A file with this name can only be left over from a crash; no manifest ever listed it.
        self._world.files.remove(self.folder.path(name))
        old = self._file
        self._open(name)
        try:
            self.folder.persist(manifest)
        except RESOURCE_ERRORS:
            self._close()
            self._file = old
            raise
        if old is not None:
            old.close()
        self._log("notice", f"Creating AOF incr file {name} on background rewrite")

    def _discard_buffered(self, fed_bytes: int) -> None:
        """Discards the buffered AOF writes that a new base file already contains. `fed_bytes` is the offset
        at which those writes end, counted from the first byte ever buffered.
        """
        aof_buffer = self._aof_buffer
        del aof_buffer.pending[: fed_bytes - aof_buffer.taken_bytes]
        aof_buffer.taken_bytes = fed_bytes
        if not aof_buffer.pending:
            self._clear_write_error()

    def adopt_increment(self, name: str) -> None:
        """Renames the temporary incremental file to `name`, and continues writing to it. Raises OSError.

        A newly enabled AOF appends to that temporary file until its first base file is complete.
        """
        self.flush(force=True)
        self._close()
        path = self.folder.path(name)
        self._world.files.rename(self.folder.path(TEMPORARY_INCREMENT), path)
        self._file = self._world.open_append(path)
        self._log(
            "notice", f"Successfully renamed the temporary AOF incr file {TEMPORARY_INCREMENT} into {name}"
        )

    def _open(self, name: str) -> None:
        self._file = self._world.open_append(self.folder.path(name))
        self._aof_buffer.is_open = True
        self._positions.file_begins()
        self._aof_buffer.begin()

    def _sync_before_switch(self) -> None:
        """Fsyncs the current file before switching to the next one. Raises OSError.

        With any appendfsync policy, a power cut can then truncate only the last incremental file. If an
        earlier file lost its end, the later files could not be replayed.
        """
        if self._file is not None:
            try:
                self._file.sync()
            except RESOURCE_ERRORS:
                self._aof_buffer.gaps += 1
                raise
            self._unsynced_bytes = 0
            self._mark_synced(self._written)

    def _close(self) -> None:
        if self._file is not None:
            self._file.close()
        self._file = None

    def wait_for_base(self) -> None:
        """Marks the AOF as enabled but without a base file yet, as after CONFIG SET appendonly yes."""
        self.state = WAITING
        self._aof_buffer.is_open = True  # WAITAOF and slot imports also wait for a scheduled rewrite.

    def base_installed(self) -> None:
        """Reports to waiting clients and to our primary that the first base file is in the manifest."""
        self.state = ON
        self.tick()
        self.on_base_installed()
        self._server.replication.on_synced()

    def record_position(self) -> None:
        """Makes sure that the current file has a replication position, before the older files are retired."""
        if self._file is not None:
            self._positions.append_if_id_changed()
            self.flush()

    def flush_and_sync(self) -> None:
        """Writes the AOF buffer and fsyncs the file. A failure is only logged."""
        if self._file is None:
            return
        self._positions.append()
        self.flush(force=True)
        try:
            self._file.sync()
        except RESOURCE_ERRORS as error:
            self._aof_buffer.gaps += 1
            self._log("warning", f"Fail to fsync the AOF file: {error_text(error)}")

    def stop(self) -> None:
        """Writes, fsyncs and closes the file, on CONFIG SET appendonly no or at shutdown."""
        self.flush_and_sync()
        self._close()
        self.state = OFF
        self._aof_buffer.is_open = False
        self._aof_buffer.pending.clear()
        self._server.replication.synced_offset = -1
        self._unsynced_bytes = 0
        self._write_error = self._sync_error = ""
        self._publish_error()

    # Writing

    def flush(self, *, force: bool = False) -> None:
        """Writes the AOF buffer to the file, with `force` even during a background fsync."""
        file, aof_buffer = self._file, self._aof_buffer
        if file is None and self.state == WAITING:
            self._discard_buffered(aof_buffer.fed_bytes)
        if file is None or not aof_buffer.pending or self.is_suspended:
            return
        if not force and self._is_busy():
            return
        if self._server.faults.aof_flush_delay_us:
            self._world.stall(self._server.faults.aof_flush_delay_us)
        began_ns = self._server.clock.stopwatch_ns()
        try:
            self._positions.append()
            file.write(aof_buffer.pending)
        except RESOURCE_ERRORS as error:
            self._write_failed(error)
            return
        finally:
            self._record_write(self._server.clock.stopwatch_ns() - began_ns)
        size = len(aof_buffer.pending)
        # A cleared buffer that once had its own mapping would keep it, and fault in new pages for each batch.
        aof_buffer.pending = bytearray()
        aof_buffer.taken_bytes += size
        self._written = (aof_buffer.taken_bytes, self._server.replication.offset)
        self._unsynced_bytes += size
        self.size_bytes += size
        self._clear_write_error()
        self._sync_if_always(file)

    def _sync_if_always(self, file: AppendFile) -> None:
        if self._options.appendfsync != "always":
            return
        if self._skips_fsync():
            self._server.replication.synced_offset = -1
        else:
            self._sync_now(file)

    def _record_write(self, spent_ns: int) -> None:
        """Records the duration of a write, for the latency monitor also under its likely cause."""
        server = self._server
        server.statistics.loop.aof_ns += spent_ns
        if self._options.latency_monitor_threshold:
            cause = "pending-fsync" if self._syncing else "active-child" if self.has_child() else "alone"
            server.record_latency(f"aof-write-{cause}", spent_ns)
            server.record_latency("aof-write", spent_ns)

    def _clear_write_error(self) -> None:
        """Clears the write error once the whole buffer has been written."""
        if self._write_error:
            self._log("warning", "AOF write error looks solved, Redis can write again.")
            self._write_error = ""
            self._publish_error()

    def _is_busy(self) -> bool:
        """Whether to postpone writing the AOF buffer because an `everysec` fsync is still running. The write
        would block behind it and stall all clients. It is postponed for at most 2 seconds.
        """
        if self._options.appendfsync != "everysec" or not self._syncing:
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
        return options.cluster_enabled and options.cluster_write_acks > 0 and options.appendfsync == "always"

    @property
    def syncs_every_write(self) -> bool:
        options = self._options
        return options.appendfsync == "always" and (
            self.holds_up_acks or not options.no_appendfsync_on_rewrite
        )

    @property
    def matches_memory(self) -> bool:
        """Whether new writes go to files that a restart would load."""
        return self.state == ON and not self.is_suspended and self._positions.is_same_data

    def synced_position(self) -> Position:
        """Returns the last position in the current file if all writes are fsynced, or else an empty one."""
        is_behind = self._aof_buffer.pending or self._unsynced_bytes or self._syncing
        return Position() if is_behind else self._positions.last

    def _skips_fsync(self) -> bool:
        return self._options.no_appendfsync_on_rewrite and self.is_rewriting and not self.holds_up_acks

    def _write_failed(self, error: Exception) -> None:
        reason = error_text(error)
        if self._options.appendfsync == "always":
            self._log(
                "warning",
                f"Error writing to the AOF file: {reason}. Can't recover from AOF write error when the AOF "
                "fsync policy is 'always'. Exiting...",
            )
            self._world.abort(1)
        self._log_throttled("warning", f"Error writing to the AOF file: {reason}")
        self._write_error = reason
        self._retry_ms = self._world.now_ms() + RETRY_MS
        self._publish_error()

    def _sync_now(self, file: AppendFile) -> None:
        began_ns = self._server.clock.stopwatch_ns()
        try:
            file.sync()
        except RESOURCE_ERRORS as error:
            self._log(
                "warning",
                "Can't persist AOF for fsync error when the AOF fsync policy is 'always': "
                f"{error_text(error)}. Exiting...",
            )
            self._world.abort(1)
        spent_ns = self._server.clock.stopwatch_ns() - began_ns
        self._server.statistics.loop.aof_ns += spent_ns
        self._server.record_latency("aof-fsync-always", spent_ns)
        self._unsynced_bytes = 0
        self._synced_ms = self._world.now_ms()
        self._mark_synced(self._written)

    def _mark_synced(self, written: tuple[int, int]) -> None:
        """Records an fsync up to `written`, (AOF bytes, replication offset), and wakes WAITAOF clients."""
        if self.state == ON and not self.is_suspended:
            self._aof_buffer.synced_bytes, self._server.replication.synced_offset = written
            self._server.replication.attachments.wake_waiters()

    def _publish_error(self) -> None:
        """Makes the server reject writes for as long as there is an AOF write or fsync error."""
        self._aof_buffer.error = self._write_error or self._sync_error
        self._server.refresh()

    # Cron

    def tick(self) -> None:
        """Retries failed or postponed writes, and starts the `everysec` fsync. Called ten times a second."""
        now_ms = self._world.now_ms()
        if self._file is not None:
            self._positions.append_if_id_changed()
        if self._aof_buffer.pending and (not self._write_error or now_ms >= self._retry_ms):
            self.flush()
        if self._file is not None and self._unsynced_bytes and self.is_healthy:
            self._sync_if_always(self._file)  # They were written during a rewrite, or under another policy.
        if (
            self._file is not None
            and self._unsynced_bytes
            and self._options.appendfsync == "everysec"
            and not self._syncing
            and not self._skips_fsync()
            and now_ms - self._synced_ms >= SYNC_INTERVAL_MS
        ):
            self._start_sync(self._file)
        elif self._file is not None and not self._unsynced_bytes and not self._syncing and self.is_healthy:
            # The replication offset can advance without any write, through PINGs. That part counts as
            # fsynced.
            self._written = (self._aof_buffer.fed_bytes, self._server.replication.offset)
            if not self._aof_buffer.pending:
                self._mark_synced(self._written)

    def sync_soon(self) -> None:
        """Writes the AOF buffer and starts a background fsync, whatever `appendfsync` says. Does nothing
        while an fsync is running, or for a second after an error.
        """
        if self._syncing or (not self.is_healthy and self._world.now_ms() < self._retry_ms):
            return
        self.flush()
        if self._file is not None and self._unsynced_bytes:
            self._start_sync(self._file)

    def _start_sync(self, file: AppendFile) -> None:
        self._syncing = True
        self._unsynced_bytes = 0
        self._synced_ms = self._world.now_ms()
        written = self._written
        try:
            file.sync_soon(lambda failure: self._synced(failure, written))
        except RESOURCE_ERRORS as error:
            self._synced(error_text(error), written)

    def _synced(self, failure: str, written: tuple[int, int]) -> None:
        self._syncing = False
        if not failure:
            self._mark_synced(written)
            self._server.replication.on_synced()
            self.on_synced()
        if failure:
            self._log_throttled("warning", f"Fail to fsync the AOF file: {failure}")
            self._aof_buffer.gaps += 1  # The kernel may drop the pages, and let the next fsync succeed.
            self._unsynced_bytes += 1
            self._retry_ms = self._world.now_ms() + RETRY_MS
        if failure != self._sync_error:
            self._sync_error = failure
            self._publish_error()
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
        """Whether the last write and the last fsync succeeded."""
        return not self._write_error and not self._sync_error

    @property
    def sync_pending_ms(self) -> int:
        """How long the background fsync has been running, or 0."""
        return self._world.now_ms() - self._synced_ms if self._syncing and self.state != OFF else 0

    @property
    def syncs_pending(self) -> int:
        """The number of background fsyncs in progress."""
        return int(self._syncing)
