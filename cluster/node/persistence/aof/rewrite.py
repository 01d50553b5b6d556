"""AOF rewriting: a forked child writes a new base file, which makes the older files obsolete.

The writes after the fork are then copied to a new incremental file, and a cut (cut.py) lists the two in a new
manifest. Until then the old files have every write, so a failed rewrite changes nothing.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from functools import partial
from itertools import chain
from zlib import crc32

from starling.cluster.durability.aof_queue import IDLE
from starling.cluster.durability.aof_states import DROPPED, OFF
from starling.cluster.node.persistence.aof.cut import NextFile, start_work
from starling.cluster.node.persistence.aof.writer import AofWriter
from starling.cluster.node.persistence.directory.file_choice import describe_aof
from starling.cluster.node.persistence.snapshots.child_progress import AOF
from starling.cluster.node.persistence.snapshots.rdb import RdbPersistence
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import BY_SIGNAL, STOPPED, Child, World
from starling.cluster.server.server import Server
from starling.cluster.store.rewrite import rewrite
from starling.protocol.aof import timestamp_line
from starling.protocol.aof_manifest import Manifest
from starling.protocol.aof_trailers import with_seed
from starling.protocol.values import mutable

FAILURES_BEFORE_LIMIT = 3
LIMIT_MS_MAX = 60 * 60_000
MINUTE_MS = 60_000
URGENT_RETRY_MS = 5000
"""The longest wait for the next attempt at a base file without which the node is sick."""
CUT_BYTES_MAX = 1 << 20
"""How much is left to copy for the cut, which replies may wait for."""


@mutable
class _Rewrite:
    manifest: Manifest
    """The manifest to install."""
    dir: str
    gaps_at_fork: int
    memory_bytes: int
    child: Child | None = None
    has_base: bool = False


class AofRewriter:
    """Starts AOF rewrites, on request or when the AOF has grown, and installs their results."""

    def __init__(self, world: World, log: Log, server: Server, aof: AofWriter, rdb: RdbPersistence) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._options = server.options
        self._aof = aof
        self._folder = aof.folder
        self._rdb = rdb
        self._dir = self._options.dir
        self._queue, self._installer = aof.queue, aof.installer
        self._rewrite: _Rewrite | None = None
        self._began_ms = self._child_ended_ms = 0
        self._repaired_gaps = self._base_memory_bytes = 0
        self._failed_ms = 0
        self.is_scheduled = False
        self.base_bytes = 0
        self.last_ok = True
        self.last_duration_s = -1
        self.count = 0
        self.failures = 0
        """The number of consecutive rewrites that failed after their child was forked."""
        self._failed_attempts = 0
        self._last_error = ""

    @property
    def first_base_error(self) -> str:
        """Why the AOF has no base file, without which it saves nothing, or ""."""
        return self._last_error if self._queue.lacks_base and not self.last_ok else ""

    @property
    def is_running(self) -> bool:
        """Whether a child is writing a base file, or its result is being installed."""
        return self._rewrite is not None or self.is_installing

    @property
    def is_installing(self) -> bool:
        """Whether a thread is changing the AOF directory, which not even switch_off() stops."""
        return self._installer.is_busy

    @property
    def installing_ms(self) -> int:
        """How long the rewrite has waited for the disk since its child ended, or 0."""
        has_child = self._rewrite is not None and self._rewrite.child is not None
        return self._world.now_ms() - self._child_ended_ms if self.is_running and not has_child else 0

    @property
    def has_gaps(self) -> bool:
        """Whether the AOF may lack writes until it is rewritten."""
        return self._queue.has_base and self._server.aof_buffer.gaps != self._repaired_gaps

    @property
    def has_acknowledged_writes(self) -> bool:
        """Whether every write that this node has acknowledged is in the AOF, however the disk has failed."""
        aof, replication = self._aof, self._server.replication
        if replication.primary is not None and replication.aof_failed:
            return True  # It has acknowledged nothing since, even if it has dropped its buffer.
        return (
            aof.matches_memory
            and aof.syncs_every_write
            and not (self.has_gaps or self._queue.lacks_acknowledged)
        )

    def next_base_bytes(self) -> int:
        """Estimates the size of a new base file. New keys seldom take more space there than in memory."""
        return self.base_bytes + max(0, self._server.memory.used_bytes() - self._base_memory_bytes)

    # Startup

    def write_first_base(self) -> None:
        """Writes the first base file synchronously, when the node starts without an AOF. Raises OSError."""
        self._folder.make()
        manifest = self._folder.manifest.copy()
        is_rdb = self._options.aof_use_rdb_preamble
        base = self._folder.unused(partial(manifest.set_base, self._folder.prefix, is_rdb=is_rdb))
        manifest.history = self._folder.manifest.history
        self._log("notice", f"Creating AOF base file {base.name} on server start")
        self._world.files.write_atomically(
            self._folder.path(base.name), self._base(self._aof.annotations.crc)
        )
        self._folder.persist(manifest)

    def loaded(self) -> None:
        """Records the size of the AOF base file, against which auto-aof-rewrite-percentage measures growth,
        and deletes obsolete files. Called once the AOF is loaded or created. Raises OSError.
        """
        self._folder.delete_history()
        base = self._folder.manifest.base
        self.base_bytes = self._folder.size_bytes(base) if base is not None else 0
        # The later files can have added no more than their own size to the base file's data.
        later_bytes = self._folder.total_bytes() - self.base_bytes
        self._base_memory_bytes = max(self.base_bytes, self._server.memory.used_bytes() - later_bytes)

    def _begin_increment(self, rewrite: _Rewrite) -> int:
        """Starts the rewrite's incremental file, and returns the initial value of its checksum. A new AOF
        gets a new value, so that its checksums do not match with any other base file.
        """
        aof = self._aof
        if not self._queue.has_base:
            aof.annotations.crc = crc32(self._server.replication.history().encode(), aof.annotations.crc)
        if self._queue.state is OFF:
            return aof.annotations.crc
        return aof.begin_increment(rewrite.manifest, partial(self._ended, rewrite))

    def _base(self, seed: int, count: Callable[[int], None] = lambda _: None) -> Iterable[bytes]:
        if self._options.aof_use_rdb_preamble:
            return self._rdb.snapshot(aof_seed=seed, count=count)
        stamp = timestamp_line(self._world.unix_ms() // 1000) if self._options.aof_timestamp_enabled else b""
        libraries = self._server.scripting.libraries.codes()
        commands = chain(
            [stamp, self._server.slot_state.aof_command()],
            [self._server.search.definitions().aof_commands()],  # Database 0 is still selected.
            rewrite(self._server.databases, libraries, count, self._rdb.file_version()),
        )
        return with_seed(commands, seed)

    # CONFIG SET appendonly

    def switch_on(self) -> None:
        """Enables the AOF and starts or schedules the rewrite that creates its base file. Raises OSError."""
        if self._rewrite is not None:
            self._log(
                "warning",
                "AOF was enabled but there is already an AOF rewriting in background. Stopping background "
                "AOF and starting a rewrite now.",
            )
            self._cancel()
        self._aof.wait_for_base()
        if self._must_wait():
            self.is_scheduled = True
            self._log(
                "warning",
                "AOF was enabled but there is already another background operation. An AOF background was "
                "scheduled to start when possible.",
            )
        elif self._server.runner.is_mid_request():
            self.is_scheduled = True
            self._log(
                "warning",
                "AOF was enabled during a transaction. An AOF background was scheduled to start when "
                "possible.",
            )
        elif self.start() is not None:
            self.is_scheduled = False
            self._aof.stop()
            raise OSError("Unable to turn on AOF. Check server logs.")

    def switch_off(self) -> None:
        """Disables the AOF after flushing its buffer."""
        self._cancel()
        self.is_scheduled = False
        self._aof.stop()

    def restart_after_sync(self) -> None:
        """Restarts the AOF from a new base file, after a full sync has replaced the dataset."""
        if self._queue.state is not OFF:
            self.switch_off()
            try:
                self.switch_on()
            except OSError:
                self._aof.wait_for_base()
                self.is_scheduled = True

    def replace_lost_files(self, reason: str) -> None:
        self._cancel()
        self._folder.is_lost = self.is_scheduled = True
        self._aof.give_up(reason)

    def dir_changed(self) -> None:
        """Starts a running rewrite again, because its base file would stay in the old directory."""
        before, self._dir = self._dir, self._options.dir
        if before == self._dir:
            return
        self.is_scheduled |= self.is_running
        self._forget_old_files()
        if not self.is_installing:
            self._cancel()

    def _forget_old_files(self) -> None:
        """Leaves the files of another directory alone, because their names may mean other files here."""
        self._aof.backlog.clear()
        self._folder.has_released_files = False
        self._folder.manifest.history = []

    def _cancel(self) -> None:
        """Cancels the rewrite. An installation that has begun cannot be stopped and replaces the files, so
        the caller must not keep the AOF open.
        """
        rewrite, self._rewrite = self._rewrite, None
        if rewrite is not None and rewrite.child is not None:
            self._log("notice", f"Killing AOF child: {rewrite.child.pid}")
            rewrite.child.kill()
        self._aof.drop_increment()

    def _must_wait(self) -> bool:
        # After the data in memory was discarded, the files are this node's only copy until a full sync ends.
        is_discarded = self._server.replication.data.state.is_discarded
        return self._rdb.is_busy or is_discarded or self._aof.annotations.is_frozen

    # BGREWRITEAOF

    def schedule(self) -> None:
        self.is_scheduled = True

    def request_rewrite(self, *, is_nested: bool = False) -> str:
        """Implements BGREWRITEAOF and returns the reply text; an error starts with "ERR". Inside a
        transaction (`is_nested`), the rewrite is only scheduled, so that it cannot capture a partial result.
        """
        if self._rewrite is not None:
            return "ERR Background append only file rewriting already in progress"
        if self._must_wait() or is_nested:
            self.is_scheduled = True
            self.failures = self._failed_attempts = 0
            return "Background append only file rewriting scheduled"
        if self.start() is None:
            return "Background append only file rewriting started"
        return (
            "ERR Can't execute an AOF background rewriting. Please check the server logs for more "
            "information."
        )

    def start(self) -> str | None:
        """Forks the rewrite child. Returns an error message on failure."""
        self.is_scheduled = False
        try:
            self._folder.take_over()
        except RESOURCE_ERRORS as error:
            return self._not_started(error)
        manifest = self._folder.next_manifest()
        base = manifest.set_base(self._folder.prefix, is_rdb=self._options.aof_use_rdb_preamble)
        if self._queue.state is not OFF:
            manifest.add_increment(self._folder.prefix)
        manifest.retire_increments(keep_last=self._queue.state is not OFF)
        server = self._server
        rewrite = _Rewrite(manifest, self._options.dir, server.aof_buffer.gaps, server.memory.used_bytes())
        progress = self._rdb.track_child()

        def ended(failure: str) -> None:
            self._rdb.children.close(progress, AOF)
            self._child_ended(rewrite, failure)

        try:
            self._rdb.claims.update(needs_aof=True)
            self._folder.make()
            seed = self._begin_increment(rewrite)
            self.count += 1
            child = self._world.fork_save(
                self._folder.path(base.name), lambda: self._base(seed, progress.count), ended, progress
            )
        except RESOURCE_ERRORS as error:
            self._rdb.children.close(progress, AOF)
            self._aof.drop_increment()
            return self._not_started(error)
        self._rewrite, rewrite.child = rewrite, child
        self._began_ms = self._world.now_ms()
        self._log("notice", f"Background append only file rewriting started by pid {child.pid}")
        return None

    def _not_started(self, error: Exception) -> str:
        self._log("warning", f"Can't rewrite append only file in background: {error_text(error)}")
        self._failed(error_text(error))
        # Without its first base the AOF holds nothing, so that rewrite has to be retried.
        self.is_scheduled = self._queue.lacks_base
        return error_text(error)

    def _child_ended(self, rewrite: _Rewrite, failure: str) -> None:
        if rewrite is not self._rewrite:
            return
        rewrite.child, self._child_ended_ms = None, self._world.now_ms()
        if failure:
            self._ended(rewrite, failure)
            return
        rewrite.has_base = True
        self._log("notice", "Background AOF rewrite terminated with success")
        if (next_file := self._aof.next_file) is not None:
            self._catch_up(rewrite, next_file, None, "")
        else:
            done = partial(self._ended, rewrite)
            self._installer.install(rewrite.manifest, lambda: None, done, lambda _: None)

    def _catch_up(self, rewrite: _Rewrite, next_file: NextFile, last_lag: int | None, failure: str) -> None:
        """Copies the writes since the fork in rounds, beside the queue. The first round also fsyncs them."""
        end_bytes = self._queue.written.end_bytes
        lag = end_bytes - next_file.end

        def copy() -> None:
            next_file.extend(end_bytes)
            if last_lag is None:
                next_file.file.sync()

        if failure or rewrite is not self._rewrite:
            self._ended(rewrite, failure)
        elif lag > CUT_BYTES_MAX and (last_lag is None or lag < last_lag):
            done = partial(self._catch_up, rewrite, next_file, lag)
            start_work(self._world, copy, done, next_file.file, next_file.source)
        else:
            self._queue.is_cut_wanted = True
            self._aof.flush()

    def _ended(self, rewrite: _Rewrite, failure: str) -> None:
        if rewrite is not self._rewrite:
            return
        self._cancel()
        if failure and rewrite.has_base and not self.is_installing and rewrite.dir == self._options.dir:
            with contextlib.suppress(*RESOURCE_ERRORS):  # It may be what has filled the disk.
                self._world.files.remove(self._folder.path(rewrite.manifest.files[0].name))
        self.last_duration_s = (self._world.now_ms() - self._began_ms) // 1000
        if not failure:
            self._installed(rewrite)
            return
        outcome = failure if failure.startswith(BY_SIGNAL) else f"terminated with error: {failure}"
        self._log("warning", f"Background AOF rewrite {outcome}")
        if failure != STOPPED:
            self.failures += 1
            self._failed(failure)
        self.is_scheduled |= self._queue.lacks_base

    def _installed(self, rewrite: _Rewrite) -> None:
        """Deletes the files that the new manifest has replaced."""
        self._repaired_gaps, self._base_memory_bytes = rewrite.gaps_at_fork, rewrite.memory_bytes
        self.last_ok = True
        self.failures = self._failed_attempts = 0
        for each in rewrite.manifest.increments:
            renamed = f"the temporary AOF incr file {self._folder.temporary} into {each.name}"
            self._log("notice", f"Successfully renamed {renamed}")
        self._rdb.claims.aof_rewritten(rewrite.dir)
        if rewrite.dir != self._options.dir:
            self._forget_old_files()
            return
        # If this fails, the outdated sizes only make the next automatic rewrite start earlier.
        with contextlib.suppress(*RESOURCE_ERRORS):
            self.base_bytes = self._folder.size_bytes(rewrite.manifest.files[0])
            self._aof.recompute_size()
        finished = partial(self._log, "notice", "Background AOF rewrite finished successfully")
        self._installer.delete_history(finished)

    def _failed(self, error: str) -> None:
        """Records a failed rewrite. From the third failure on, retries back off exponentially."""
        self.last_ok, self._last_error, self._failed_ms = False, error, self._world.now_ms()
        self._failed_attempts += 1
        self._aof.backlog.free_disk()
        if self._queue.lacks_base:
            self._aof.give_up(error)
        if self._failed_attempts >= FAILURES_BEFORE_LIMIT and not self._is_urgent():
            self._log(
                "warning",
                "Background AOF rewrite has repeatedly failed and triggered the limit, will retry in "
                f"{self._retry_ms() // MINUTE_MS} minutes",
            )

    def _is_urgent(self) -> bool:
        is_awaited = self._options.cluster_enabled or self._queue.state is DROPPED or self._folder.is_lost
        return self._queue.lacks_base and is_awaited

    def _retry_ms(self) -> int:
        """Returns how long after the last failure the next attempt may start."""
        if self._failed_attempts < FAILURES_BEFORE_LIMIT:
            return 0
        wait_ms = min(LIMIT_MS_MAX, MINUTE_MS << (self._failed_attempts - FAILURES_BEFORE_LIMIT))
        return URGENT_RETRY_MS if self._is_urgent() else wait_ms

    # Cron

    def _note_changes(self) -> None:
        server, aof = self._server, self._aof
        aof.folder.is_outdated |= bool(
            server.dirty or server.replication.data_generation or self._queue.state is not OFF
        )

    def describe(self) -> dict[bytes, bytes]:
        """Returns the auxiliary fields by which a restart compares an RDB file with the AOF, if any."""
        self._note_changes()
        size_bytes = self._aof.size_bytes + len(self._server.aof_buffer.pending)
        return describe_aof(self._folder, size_bytes if self._queue.has_base else None)

    def tick(self) -> None:
        """Starts a scheduled or automatic rewrite when it is due. Called ten times a second."""
        # This must run in the parent, because what a saving child notes is lost when it exits.
        self._note_changes()
        self.is_scheduled |= self._queue.lacks_base and self._rewrite is None
        if not self._queue.has_base and not (self.is_scheduled or self._folder.has_released_files):
            return
        if self._must_wait() or self._world.now_ms() < self._failed_ms + self._retry_ms():
            return
        if self.is_scheduled:
            self.start()
            return
        if self.has_gaps and not self._server.aof_buffer.error:
            self._log("notice", "Starting automatic rewriting of AOF, which may lack writes")
            self.start()
            return
        if self._folder.has_released_files:
            self._child_ended_ms = self._began_ms = self._world.now_ms()
            self._installer.delete_history(lambda: None)
            return
        percentage = self._options.auto_aof_rewrite_percentage
        size = self._aof.size_bytes
        if not self._queue.has_base or not percentage or size <= self._options.auto_aof_rewrite_min_size:
            return
        growth = size * 100 // max(1, self.base_bytes) - 100
        if growth >= percentage and self._rdb.has_memory_for_child():
            self._log("notice", f"Starting automatic rewriting of AOF on {growth}% growth")
            self.start()

    @property
    def blocks_shutdown(self) -> bool:
        """Whether the first base file is being written, or is about to be, or must save a primary's data."""
        if self._queue.state is DROPPED:
            return self._server.replication.primary is None
        is_due = self.is_scheduled and self.last_ok and not self._server.replication.data.state.is_discarded
        return self._queue.lacks_base and (self._rewrite is not None or is_due)

    def stop(self, *, force: bool) -> str | None:
        """Kills any rewrite and fsyncs the AOF before shutdown. The file stays open, because the shutdown may
        still fail.

        Returns an error message if the first base file is not written yet, unless `force` is set.
        """
        if self.blocks_shutdown:
            if not force:
                self._log("warning", "Writing initial AOF, can't exit.")
                return "Writing initial AOF, can't exit."
            self._log("warning", "Writing initial AOF. Exit anyway.")
        if self._rewrite is not None and not self.is_installing:
            self._log("warning", "There is a child rewriting the AOF. Killing it!")
            self._cancel()
        if self._queue.state is not OFF:
            self._log("notice", "Calling fsync() on the AOF file.")
            self._aof.flush_and_sync()
        return None

    # INFO

    def info_fields(self) -> dict[str, str | int]:
        """Returns the AOF fields of INFO persistence."""
        aof = self._aof
        current_s = (self._world.now_ms() - self._began_ms) // 1000 if self.is_running else -1
        fields: dict[str, str | int] = {
            "aof_enabled": int(self._queue.state is not OFF),
            "aof_rewrite_in_progress": int(self.is_running),
            "aof_rewrite_scheduled": int(self.is_scheduled),
            "aof_last_rewrite_time_sec": self.last_duration_s,
            "aof_current_rewrite_time_sec": current_s,
            "aof_last_bgrewrite_status": "ok" if self.last_ok else "err",
            "aof_rewrites": self.count,
            "aof_rewrites_consecutive_failures": self.failures,
            "aof_last_write_status": "err" if self._server.aof_buffer.error else "ok",
        }
        if self._queue.state is not OFF:
            fields |= {
                "aof_current_size": aof.size_bytes,
                "aof_base_size": self.base_bytes,
                "aof_pending_rewrite": int(self.is_scheduled),
                "aof_buffer_length": len(self._server.aof_buffer.pending),
                "aof_pending_bio_fsync": int(self._queue.job is not IDLE),
                "aof_delayed_fsync": aof.delayed_syncs,
            }
        return fields
