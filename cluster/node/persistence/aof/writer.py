"""Carries out the jobs and effects of the AOF's queue (durability/aof_queue.py) on its files.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, Protocol

from starling.cluster.durability.aof_queue import (
    ABANDON,
    CLOSE_FILES,
    CONFIRM,
    CUT,
    IDLE,
    NO_MARK,
    PUBLISH_ERROR,
    RECORD,
    SYNC,
    WRITE,
    AofQueue,
    Effect,
    Job,
    Mark,
)
from starling.cluster.durability.aof_states import (
    ALWAYS,
    PAUSED,
    Event,
    Policy,
    delays_replies,
    policy_of,
)
from starling.cluster.durability.group_commit import GroupCommit
from starling.cluster.node.attachment import Attachment
from starling.cluster.node.persistence.aof.ack_log import AckLog
from starling.cluster.node.persistence.aof.backlog import AofBacklog
from starling.cluster.node.persistence.aof.cut import AofInstaller, Done, NextFile
from starling.cluster.node.persistence.aof.positions import PositionAnnotations
from starling.cluster.node.persistence.aof.saved_writes import SavedWrites
from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.persistence.snapshots.child_progress import ChildTracker
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.node.world import AppendFile, World
from starling.cluster.server.server import Server
from starling.protocol.aof_manifest import Manifest
from starling.protocol.position import Position

ERROR_LOG_INTERVAL_MS: Final = 30_000
_BRIEF_WAIT_MS: Final = 500
"""How long a change of settings waits for a running fsync. It may be the remedy for one that hangs."""
_HANGING_MS: Final = 2000
"""It does not wait for an older one. Each node would do so in turn, and a shared change would time out."""
_LATENCY_NS_MIN = 1_000_000
"""The lowest threshold of the latency monitor."""


class AofHost(Protocol):
    is_layout_saved: Callable[[], bool]
    """Whether a restart would know whose data the next writes are. No batch starts before that."""
    disk_advanced: Callable[[int, int], None]
    """Ends the waits for the writes up to a position in the AOF buffer and a replication offset."""

    def when_config_saved(self, action: Callable[[], None]) -> None: ...

    def aof_synced(self) -> None: ...

    def update_data_proof(self) -> None: ...


class AofWriter:
    """Writes and fsyncs the current incremental AOF file."""

    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        folder: AofFolder,
        children: ChildTracker,
        host: AofHost,
    ) -> None:
        self._world, self._log, self._server, self._children, self._host = world, log, server, children, host
        self._settings, self._loop = vars(server.options), server.statistics.loop
        self._faults = None if server.options.enable_debug_command == "no" else server.faults
        self._aof_buffer, self._replication = server.aof_buffer, server.replication
        self._log_throttled = Throttle(log, world.now_ms, ERROR_LOG_INTERVAL_MS)
        self.folder, self.installer = folder, AofInstaller(world, folder)
        self.queue = AofQueue(server.aof_buffer, world.now_ms())
        self.group_commit = GroupCommit()
        self.backlog = AofBacklog(world, server, folder)
        self.annotations = PositionAnnotations(server, self.backlog)
        self.ack_log = AckLog(world, server.options.cluster_config_file)
        self.saved_writes = SavedWrites(world, server.core, server) if server.core else None
        self.file: AppendFile | None = None
        self.next_file: NextFile | None = None
        self.file_start = self._began_ns = self.size_bytes = self.delayed_syncs = 0
        self._unstarted: Mark | None = None
        """The target of a job that has taken its batch, and waits for `is_layout_saved`."""
        self._is_blocking, self._has_error, self._bound_job_ended = False, False, self._job_ended
        self._reports: list[Callable[[], None]] = []

    def policy(self) -> Policy:
        return policy_of(
            self._settings, self._settings["no_appendfsync_on_rewrite"] and self._children.is_running
        )

    def record_ids(self) -> None:
        if self.file is not None:
            self.annotations.append_if_id_changed()

    def stream_rewound(self) -> None:
        self.annotations.rewound()
        self._server.stored.forget_offsets()
        self.queue.rewind(self._replication.offset)

    # Opening and closing

    def open_last(self) -> None:
        """Opens the last incremental file at startup, or creates the first one. Raises OSError."""
        folder, manifest = self.folder, self.folder.manifest.copy()
        if is_new := not manifest.increments:
            manifest.increments = [folder.unused(partial(manifest.add_increment, folder.prefix))]
        name = manifest.increments[-1].name
        file = self._open(name)
        if is_new:
            folder.sync()
            folder.persist(manifest)
        elif delays_replies(self.policy()):  # A killed process may have left out these fsyncs.
            file.sync()
            folder.sync()
        self._log("notice", f"{'Creating' if is_new else 'Opening'} AOF incr file {name} on server start")
        self.installer.remove_temporary()
        self.annotations.file_begins()
        self.file, self.file_start = file, self._aof_buffer.appended_bytes - file.size_bytes
        self.backlog.add_file(self.file_start)
        self._carry_out(self.queue.synced(Event.OPEN, Mark(self._aof_buffer.appended_bytes, 0, -1, 0)))
        self.recompute_size()

    def _open(self, name: str) -> AppendFile:
        file = self._world.open_append(self.folder.path(name), durable=False)
        self._aof_buffer.begin()
        return file

    def wait_for_base(self) -> None:
        """Enables the AOF without a base file, as after CONFIG SET appendonly yes."""
        self._carry_out(self.queue.restart(Event.ENABLE), Mark(self._aof_buffer.appended_bytes, 0, -1, 0))

    def give_up(self, reason: str) -> None:
        """Without a base file, nothing is stored. So `always` refuses writes until there is one."""
        if delays_replies(self.policy()):
            self._carry_out(self.queue.restart(Event.GIVE_UP, reason))
        else:
            self.wait_for_base()

    def flush_and_sync(self) -> None:
        """Writes the AOF buffer and waits for an fsync, as at shutdown. A failure is only logged."""
        if self.file is None:
            return
        self.annotations.append()
        self.flush(force=True)
        queue = self.queue
        if not queue.has_base or queue.batch is not None:
            return
        try:
            for file in self._files():
                file.sync()
        except RESOURCE_ERRORS as error:
            if self._aof_buffer.stored_bytes < self._aof_buffer.submitted_bytes:
                self._failed(error_text(error), in_fsync=True)
        else:
            self._carry_out(queue.synced(Event.SYNC, queue.written), queue.written)

    def stop(self) -> None:
        """Writes and closes the file, and leaves its last fsync to a thread."""
        is_enabled = self._server.options.appendonly
        if self.file is not None:
            if is_enabled:  # Turning the AOF off must work on a disk that takes no write.
                self.annotations.append()
            self._flush_within(_BRIEF_WAIT_MS)
        self._replication.is_enabling_aof = False
        self._carry_out(self.queue.restart(Event.CLOSE))
        if not is_enabled:
            self._server.stored.advance(self._aof_buffer.appended_bytes, 0)

    def policy_changed(self) -> None:
        """Called for CONFIG SET appendfsync. Replies wait only for writes that have run under `always`."""
        self._flush_within(_BRIEF_WAIT_MS)
        self._server.stored.advance(self._aof_buffer.appended_bytes, 0)
        self._carry_out(self.queue.policy_changed())

    def _files(self) -> list[AppendFile]:
        """Returns the files that a restart may load."""
        next_file = self.next_file.file if self.next_file is not None and self.installer.is_busy else None
        return [each for each in dict.fromkeys((self.file, next_file)) if each is not None]

    def _close(self, file: AppendFile, *, syncs: bool) -> None:
        if syncs and self.queue.stored.end_bytes < self.queue.written.end_bytes:
            _sync_soon(file, self._log_sync_failure)
        file.close()

    def _log_sync_failure(self, failure: str) -> None:
        if failure:
            self._log_throttled("warning", f"Fail to fsync the AOF file: {failure}")

    def _close_files(self) -> None:
        for file in self._files():
            self._close(file, syncs=True)
        self.file = self._unstarted = None
        self.annotations.stop()
        self.backlog.close()
        self._replication.synced_offset = -1
        self._end_rewrite(self.queue.last_failure or "the AOF was closed")

    # Rewrites

    def begin_increment(self, manifest: Manifest, done: Done) -> int:
        """Opens a temporary file for the writes that follow the fork of a rewrite, and returns the initial
        value of its checksum. `done` is called when that file is in use, or given up. Raises OSError.
        """
        self._world.files.remove(self.folder.path(self.folder.temporary))
        file = self._open(self.folder.temporary)
        if self.file is None:
            self.flush()  # The base file will have the writes so far.
            self.annotations.files_match_memory()
            self.file, self.file_start = file, self._aof_buffer.appended_bytes
        else:
            self.annotations.rewrite_begins()
        start = self._aof_buffer.appended_bytes
        self.next_file = NextFile(file, self.file, self.file_start, start, start, manifest, done)
        self._log("notice", f"Creating AOF incr file {self.folder.temporary} on background rewrite")
        seed = self.annotations.crc
        if self._aof_buffer.has_timestamps:
            self.annotations.append()  # In a batch of writes, #BATCH would precede the first timestamp.
        return seed

    def drop_increment(self) -> None:
        """Deletes the next file after its rewrite has failed or been cancelled, unless its cut has begun."""
        if self.next_file is not None and self.queue.job is not CUT:
            self._end_rewrite("cancelled")

    def _end_rewrite(self, failure: str) -> None:
        next_file, self.next_file, self.queue.is_cut_wanted = self.next_file, None, False
        if next_file is None:
            return
        if failure:
            if next_file.file is self.file:
                self.wait_for_base()
            next_file.file.close()
            self.installer.remove_temporary()
        next_file.done(failure)

    def _start_cut(self, target: Mark) -> None:
        """Under `always`, the cut stores one batch, and later ones wait for it. Other policies have sent the
        replies already, so their writes go to both files until it is certain which one a restart loads.
        """
        next_file, batch = self.next_file, self.queue.batch
        assert next_file is not None

        def prepare() -> None:
            if batch is not None:
                next_file.extend(target.end_bytes - len(batch), batch)
            next_file.file.sync()

        def ended(failure: str) -> None:
            if self.queue.target is target:
                self._cut_ended(next_file, failure)

        def in_doubt(failure: str) -> None:
            self._log_throttled("warning", f"Can't fsync the AOF manifest: {failure}")
            if self.queue.target is target and batch is not None:
                self._carry_out(self.queue.failed(failure, ALWAYS, self._world.now_ms(), in_fsync=False))

        try:
            if batch is None:
                next_file.extend(self._aof_buffer.submitted_bytes, self._aof_buffer.pending)
        except RESOURCE_ERRORS as error:
            ended(error_text(error))
        else:
            if next_file.file is self.file and batch is None:
                self.queue.skip_to(next_file.end)
            self.installer.install(
                next_file.manifest, prepare, ended, in_doubt, next_file.file, next_file.source
            )

    def _cut_ended(self, next_file: NextFile, failure: str) -> None:
        queue, had_base = self.queue, self.queue.has_base
        if failure:
            queue.interrupted()
            self._end_rewrite(failure)
        else:
            self.annotations.rewrite_installed()
            if had_base:  # After a power cut, a replica may need the end of a retained file.
                self._close(next_file.source, syncs=bool(self.folder.retained))
            self.file, self.file_start, target = next_file.file, next_file.start, queue.target
            queue.skip_to(next_file.end)
            queue.is_sync_wanted = True
            self._server.record_latency("aof-rename", self._server.clock.stopwatch_ns() - self._began_ns)
            self._carry_out(queue.succeeded(), target)
            self._end_rewrite("")
            if not had_base:
                self.annotations.append()  # nodes.conf will record this position, which PINGs may advance.
                self._host.update_data_proof()
        self._report_soon(self.flush)

    # Jobs

    def flush(self, force: bool = False) -> None:
        """Starts what is due. With `force`, it passes the AOF buffer to the file even during a background
        fsync or right after an error, and returns only when the file has it.
        """
        if force:
            self._flush_within(None)
        else:
            self._run_jobs(force=False)

    def _flush_within(self, timeout_ms: int | None) -> None:
        if timeout_ms is not None and self.queue.batch is not None and self.sync_pending_ms > _HANGING_MS:
            return
        was_blocking, self._is_blocking = self._is_blocking, True
        try:
            self._await_batch(timeout_ms)
            self._run_jobs(force=True)
            self._await_batch(timeout_ms)
        finally:
            self._is_blocking = was_blocking

    def _await_batch(self, timeout_ms: int | None) -> None:
        self._start_if_current(self.queue.target)
        if self.queue.batch is not None and self.file is not None:
            (self.installer.wait if self.queue.job is CUT else self.file.await_store)(timeout_ms)

    def _run_jobs(self, force: bool) -> None:
        queue, policy = self.queue, self.policy()
        while (job := queue.next_job(policy, self.file is not None, force)) is not IDLE:
            if job is ABANDON:
                reason = self._aof_buffer.error
                self._log(
                    "warning",
                    f"Dropping the AOF buffer: {reason}. The AOF is outdated until it is rewritten.",
                )
                self._carry_out(queue.restart(Event.GIVE_UP, reason))
            elif job is SYNC:
                self._start_sync()
            else:
                self._submit(job, policy)
                force = force and job is CUT

    def _submit(self, job: Job, policy: Policy) -> None:
        aof_buffer, queue, annotations = self._aof_buffer, self.queue, self.annotations
        if self._faults is not None and self._faults.aof_flush_delay_us:
            self._world.stall(self._faults.aof_flush_delay_us)
        began_ns = self._server.clock.stopwatch_ns()
        try:
            if job is CUT:
                annotations.append_if_id_changed()  # The older files will be deleted with their positions.
            if aof_buffer.pending and self.file is not None:
                annotations.end_batch()
            mark = Mark(
                aof_buffer.submitted_bytes + len(aof_buffer.pending),
                self._replication.applied_offset(),
                annotations.position_offset,
                annotations.id_changes,
            )
            if job is WRITE:
                self._write(mark, policy)
                return
        except RESOURCE_ERRORS as error:
            if job is CUT:
                self._end_rewrite(error_text(error))
            self._failed(error_text(error), in_fsync=False)
            return
        finally:
            spent_ns = self._server.clock.stopwatch_ns() - began_ns
            self._loop.aof_ns += spent_ns
            if spent_ns >= _LATENCY_NS_MIN:
                self._record_slow_write(spent_ns)
        queue.begin(job, mark, policy is ALWAYS)
        self._began_ns, self._unstarted = began_ns, mark
        if queue.batch is None or self._host.is_layout_saved():
            self._start_if_current(mark)
        else:
            self._host.when_config_saved(partial(self._start_if_current, mark))

    def _write(self, mark: Mark, policy: Policy) -> None:
        """Raises OSError."""
        aof_buffer, file, next_file = self._aof_buffer, self.file, self.next_file
        if self.queue.job is CUT and next_file is not None:
            next_file.extend(aof_buffer.submitted_bytes, aof_buffer.pending)
            file = None if file is next_file.file else file
        if file is not None:
            file.write(aof_buffer.pending)
        if policy is PAUSED:
            self._replication.synced_offset = -1
        self._written(len(aof_buffer.pending))
        if effects := self.queue.wrote(mark, policy):
            self._carry_out(effects, mark)

    def _written(self, size_bytes: int) -> None:
        if self.file is not None:
            self.size_bytes += size_bytes
            if self.saved_writes is not None:
                self.saved_writes.written()

    def _start_if_current(self, target: Mark) -> None:
        file, batch = self.file, self.queue.batch
        if target is not self._unstarted or file is None:
            return
        self._unstarted = None
        if self.queue.job is CUT or batch is None:
            self._start_cut(target)
            return
        attachments: list[Attachment] = []
        if self.queue.has_base and target.id_changes == self.annotations.id_changes:
            self.ack_log.attach(attachments, self.annotations.position_id, target.position_offset)
        try:
            file.store_soon(batch, attachments, self._bound_job_ended)
        except RESOURCE_ERRORS as error:
            self._job_failed(error_text(error), in_fsync=False)

    def _start_sync(self) -> None:
        assert self.file is not None
        target, self._began_ns = self.queue.written, self._server.clock.stopwatch_ns()
        self.queue.begin(SYNC, target, takes_buffer=False)

        def ended(failure: str) -> None:
            if self.queue.target is target and self.queue.job is SYNC:
                self._job_ended(OSError(failure) if failure else None, is_written=True)

        _sync_soon(self.file, ended)

    def _job_ended(self, error: Exception | None, is_written: bool) -> None:
        """Called by the event loop when a thread has stored a batch, or fsynced the file."""
        queue = self.queue
        target, batch = queue.target, queue.batch
        if error is not None:
            self._job_failed(error_text(error), in_fsync=is_written)
            return
        if batch is not None:
            spent_ns = self._server.clock.stopwatch_ns() - self._began_ns
            if spent_ns >= _LATENCY_NS_MIN:
                self._server.record_latency("aof-fsync-always", spent_ns)
            self._written(len(batch))
        self._carry_out(queue.succeeded(), target, is_at_top=not self._is_blocking)
        if queue.is_cut_wanted and not self._is_blocking:
            self._run_jobs(force=False)

    def _job_failed(self, reason: str, *, in_fsync: bool) -> None:
        self.queue.interrupted()
        self._failed(reason, in_fsync=in_fsync)

    def _failed(self, reason: str, *, in_fsync: bool) -> None:
        is_gap = self.queue.is_gap(in_fsync=in_fsync)
        if not is_gap and self.backlog.free_disk():
            self._report_soon(self.flush)
            return
        what = "Fail to fsync" if is_gap else "Error writing to"
        self._log_throttled("warning", f"{what} the AOF file: {reason}")
        self._carry_out(self.queue.failed(reason, self.policy(), self._world.now_ms(), in_fsync=in_fsync))

    def _record_slow_write(self, spent_ns: int) -> None:
        """Reports a write to the latency monitor, also under its likely cause."""
        cause = "active-child" if self._children.is_running else "alone"
        self._server.record_latency(
            f"aof-write-{'pending-fsync' if self.queue.job is SYNC else cause}", spent_ns
        )
        self._server.record_latency("aof-write", spent_ns)

    # Effects

    def _carry_out(self, effects: tuple[Effect, ...], mark: Mark = NO_MARK, is_at_top: bool = False) -> None:
        """Other parts may run requests when they learn of an event. Unless it comes straight from the event
        loop (`is_at_top`), they therefore learn of it afterwards.
        """
        for effect in effects:
            if effect is RECORD:
                self._replication.synced_offset, self._replication.is_enabling_aof = mark.offset, False
                self._server.primary_side.wake_waiters()
            elif effect is CLOSE_FILES:
                self._close_files()
            elif effect is PUBLISH_ERROR:
                self._publish_error()
            elif effect is CONFIRM:
                self._report_soon(self._confirm)
            elif self._aof_buffer.error or (not self.queue.has_base and self._awaits_base()):
                self._report_soon(partial(self._host.disk_advanced, 0, 0))
            elif is_at_top:
                self._host.disk_advanced(mark.end_bytes, mark.offset)
            else:
                self._report_soon(partial(self._host.disk_advanced, mark.end_bytes, mark.offset))

    def _report_soon(self, report: Callable[[], None]) -> None:
        if not self._reports:
            self._world.call_soon(self.report)
        self._reports.append(report)

    def report(self) -> None:
        """Passes on the events that could not be reported when they happened."""
        while self._reports:
            self._reports.pop(0)()

    def _confirm(self) -> None:
        self._replication.links.acknowledge_stream()
        self._host.aof_synced()

    def _awaits_base(self) -> bool:
        """Whether this standalone primary was promoted so soon after a full sync that a restart would not
        load its new AOF yet. In a cluster, write acks cover that.
        """
        replication = self._replication
        return self._server.core is None and replication.primary is None and not replication.is_enabling_aof

    def _publish_error(self) -> None:
        """Makes the server reject writes for as long as there is an AOF write or fsync error."""
        error = self._aof_buffer.error
        if self._has_error and not error and self.queue.has_base:
            self._log("warning", "AOF write error looks solved, Redis can write again.")
        self._has_error = bool(error)
        if self._replication.aof_failed != (bool(error) and delays_replies(self.policy())):
            self._replication.aof_failed ^= True
            self._server.refresh()

    # Cron

    def tick(self) -> None:
        """Retries failed or postponed writes, and starts the `everysec` fsync. Called ten times a second."""
        queue, aof_buffer = self.queue, self._aof_buffer
        if self.file is None:
            return
        self.record_ids()
        self.backlog.trim()
        if is_overdue := queue.tick(self.policy(), self._world.now_ms()):
            self.delayed_syncs += 1
            self._log(
                "notice",
                "Asynchronous AOF fsync is taking too long (disk is busy?). Writing the AOF buffer without "
                "waiting for fsync to complete, this may slow down Redis.",
            )
        self._run_jobs(force=is_overdue)
        if queue.has_base and not aof_buffer.error and aof_buffer.stored_bytes == aof_buffer.appended_bytes:
            # PINGs advance the replication offset without any write. That part counts as fsynced.
            self._carry_out((RECORD,), Mark(aof_buffer.stored_bytes, self._replication.offset, -1, 0))

    def sync_soon(self) -> None:
        """Asks for a background fsync of all writes so far, whatever `appendfsync` says."""
        if not self._aof_buffer.error and self._aof_buffer.stored_bytes < self._aof_buffer.appended_bytes:
            self.queue.is_sync_wanted = True
            self.flush()

    def limit_writes(self, size_bytes: int | None) -> None:
        """Postpones the writes beyond so many further bytes until the next call."""
        was_at_limit = self.queue.is_at_limit()
        self.queue.limit_bytes = -1 if size_bytes is None else self._aof_buffer.appended_bytes + size_bytes
        if was_at_limit:
            self._report_soon(partial(self._host.disk_advanced, 0, 0))

    def recompute_size(self) -> None:
        """Recomputes the total size of the AOF files. Raises OSError."""
        began_ns = self._server.clock.stopwatch_ns()
        self.size_bytes = sum(self.folder.size_bytes(each) for each in self.folder.manifest.files)
        self._server.record_latency("aof-fstat", self._server.clock.stopwatch_ns() - began_ns)

    # What the files hold

    @property
    def syncs_every_write(self) -> bool:
        return policy_of(self._settings, has_child=True) is ALWAYS

    @property
    def matches_memory(self) -> bool:
        """Whether new writes go to files that a restart would load."""
        return self.queue.has_base and self.annotations.is_same_data

    def synced_position(self) -> Position:
        """Returns the last fsynced position in the current file, or an empty one if a later write may have
        been answered.
        """
        offset = self.synced_position_offset()
        return Position() if offset < 0 else self.annotations.last.at(offset)

    def synced_position_offset(self) -> int:
        """Returns the offset of synced_position(), or -1 for an empty one."""
        aof_buffer, stored = self._aof_buffer, self.queue.stored
        if not self.queue.has_base or aof_buffer.error:
            return -1
        if stored.end_bytes == aof_buffer.submitted_bytes + len(aof_buffer.pending):
            return self.annotations.position_offset
        is_current = stored.end_bytes >= self._server.stored.end_bytes and self.policy() is ALWAYS
        return (
            stored.position_offset if is_current and stored.id_changes == self.annotations.id_changes else -1
        )

    @property
    def sync_pending_ms(self) -> int:
        """How long the disk has been working on the running job, or 0. A busy event loop may learn of its
        end much later.
        """
        if self.file is None or self.queue.job is IDLE or not (self._unstarted or self.file.is_syncing):
            return 0
        return (self._server.clock.stopwatch_ns() - self._began_ns) // 1_000_000


def _sync_soon(file: AppendFile, done: Done) -> None:
    try:
        file.sync_soon(done)
    except RESOURCE_ERRORS as error:
        done(error_text(error))
