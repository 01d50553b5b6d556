"""The RDB file: loading, SAVE, BGSAVE and save points."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Protocol

from starling.cluster.durability.data_files import DEFAULT_NAME, NAME_FIELD
from starling.cluster.node.persistence.delays import slowed
from starling.cluster.node.persistence.loading import LoadError, Work, finish_rdb
from starling.cluster.node.persistence.snapshots.child_progress import RDB, ChildProgress, ChildTracker
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import BY_SIGNAL, STOPPED, Child, World
from starling.cluster.replication.primary import DATA, FUNCTIONS, RDB_PARTS
from starling.cluster.server.server import Server
from starling.cluster.spec.version import RDB_REDIS_VERSION
from starling.cluster.store import dump
from starling.protocol import search_definitions
from starling.protocol.aof_trailers import SEED_FIELD
from starling.protocol.rdb.errors import CorruptFile

DATABASES_FIELD = b"starling-databases"
"""The auxiliary field with the number of databases that the keys of a cluster node need. A replica with
fewer then refuses the full sync before it has dropped its own data.
"""
_IN_PROGRESS = "ERR Background save already in progress"
_FAILED = "ERR"
DISCARDED = "ERR Can't save: this node has no complete dataset until its full sync ends"
_STARTED = "Background saving started"
_SCHEDULED = "Background saving scheduled"
_REWRITING = (
    "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to "
    "schedule a BGSAVE whenever possible."
)
PART_BYTES = 256 * 1024
_RETRY_MS = 5000
"""The delay before a save point retries a failed background save, as in Redis."""
_RETRY_MIN_MS = 500
_RETRY_FACTOR = 20
"""A sick primary retries sooner than _RETRY_MS, but waits at least this many times as long as the failed
attempt took, including its fork.
"""


def _ignore(_failure: str) -> None:
    """The default completion callback of a background save."""


class RdbHost(Protocol):
    def has_free_memory(self, size_bytes: int) -> bool: ...

    def save_failed(self) -> None: ...

    def bgsave_ended(self) -> None: ...


class Rewriter(Protocol):
    """The part of AofRewriter that a save needs. The rewriter depends on RdbPersistence for its snapshots,
    and so is built later.
    """

    @property
    def is_running(self) -> bool: ...

    def describe(self) -> dict[bytes, bytes]: ...


class Claims(Protocol):
    """The part of FileClaims that a save or rewrite needs."""

    def update(self, *, needs_aof: bool = False) -> None: ...

    def check_snapshot(self) -> None: ...

    def note_snapshot(self) -> None: ...

    def aof_rewritten(self, directory: str) -> None: ...


class RdbPersistence:
    """Loads and saves the RDB file. `aux` returns the replication id and offset as auxiliary fields."""

    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        aux: Callable[[], dict[bytes, bytes]],
        children: ChildTracker,
        free_disk: Callable[[], bool],
        rewriter: Callable[[], Rewriter],
        host: RdbHost,
        claims: Claims,
    ) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._options = server.options
        self._own_aux = aux
        self._free_disk, self._rewriter, self._host = free_disk, rewriter, host
        self.children, self.claims = children, claims
        self._child: Child | None = None
        self._child_since_ms = 0
        self._child_dirty = 0
        self.flush_is_due = False
        self._thread_snapshot: int | None = None
        """The number of the snapshot that a thread is writing, or 0 if that has been cancelled."""
        self._attempted_ms = self._failed_ms = 0
        self._saved_ms = world.now_ms()
        self.last_save_ms = world.unix_ms()
        self.last_ok = True
        self.last_error = ""
        self.last_duration_s = -1
        self.saves = 0
        self.started_snapshots = self.saved_snapshot = self.failed_snapshot = 0
        """The numbers of the latest saves that have started, succeeded and failed."""
        self.keys_loaded = self.keys_expired = 0
        self.expired_keys: list[tuple[int, bytes]] = []
        self.aux: dict[bytes, bytes] = {}
        self.is_scheduled = False
        self._idle_calls: list[Callable[[], None]] = []
        self.total_bytes = 0
        self.loaded_bytes = 0

    @property
    def is_saving(self) -> bool:
        """Whether a background save is in progress."""
        return self._child is not None

    @property
    def is_busy(self) -> bool:
        """Whether a background save or an AOF rewrite is running. Only one may run at a time."""
        return self._child is not None or self._rewriter().is_running

    def has_memory_for_child(self) -> bool:
        """False if a child runs, and the cgroup's limit has no room for it and another to copy all data.

        The children of slot migrations and data checks do not count. A bandwidth limit can keep one running
        for hours, and writes may be refused until a replica has synced.
        """
        if not self.children.is_running:
            return True
        return self._host.has_free_memory(2 * self._server.memory.used_bytes())

    def when_idle(self, call: Callable[[], None]) -> None:
        """Calls `call` from the cron once no background save or AOF rewrite is running."""
        self._idle_calls.append(call)

    # Loading

    def load(self, *, alive_at_ms: int, may_be_missing: bool = True, name: str = "") -> Work:
        """Loads the RDB file in steps, if it exists, and stores its auxiliary fields in `aux`.

        Keys that expired before the Unix time `alive_at_ms` are skipped and listed in `expired_keys`, which
        the caller must clear. On LoadError the databases are left empty.
        """
        name = name or self._options.dbfilename
        started_ms = self._world.now_ms()
        self.expired_keys = []
        expired: list[tuple[int, bytes]] = []
        loader = dump.Loader(
            self._server.databases,
            expired,
            limits=self._options,
            alive_at_ms=alive_at_ms,
            checksum=self._server.verifies_checksums,
            relaxed=self._server.accepts_unknown_rdb,
        )
        self.aux = loader.aux
        try:
            self.total_bytes = self._world.files.size_bytes(name) or 0
            for part in self._world.files.read_parts(name, PART_BYTES):
                loader.feed(part)
                yield from self._steps(loader)
                if loader.is_done:  # Ignore any bytes after the end of the RDB data.
                    break
            loader.end()
            yield from self._steps(loader)
        except FileNotFoundError as error:
            if not may_be_missing:
                raise LoadError(f"{name}: {error.strerror}") from error
            return
        except (*RESOURCE_ERRORS, CorruptFile) as error:
            self._server.lazy_free.add_databases([each.detach_all() for each in self._server.databases])
            self.aux = {}
            raise LoadError(f"{name}: {error_text(error)}") from error
        finish_rdb(self._server, self._log, loader)
        self.keys_loaded, self.keys_expired = loader.keys_loaded, len(expired)
        self.expired_keys, self.loaded_bytes = expired, loader.offset
        self._log_loaded(loader, started_ms)

    def _steps(self, loader: dump.Loader) -> Work:
        for _ in slowed(loader, self._world, self._options):
            self.loaded_bytes = loader.offset
            yield True

    def _log_loaded(self, loader: dump.Loader, started_ms: int) -> None:
        aux = loader.aux
        if aux.get(b"ctime", b"").isdigit():
            age_s = max(0, self._world.unix_ms() // 1000 - int(aux[b"ctime"]))
            self._log("notice", f"RDB age {age_s} seconds")
        self._log(
            "notice",
            f"Done loading RDB, keys loaded: {loader.keys_loaded}, keys expired: {self.keys_expired}.",
        )
        seconds = (self._world.now_ms() - started_ms) / 1000
        self._log("notice", f"DB loaded from disk: {seconds:.3f} seconds")

    def full_sync_done(self) -> None:
        """Resets the count of unsaved changes after a replica has loaded a full sync. With rdb-del-sync-files
        and persistence off, it also deletes the received RDB file.
        """
        options = self._options
        if options.rdb_del_sync_files and not options.save and not options.appendonly:
            self._log(
                "notice",
                "Removing the RDB file used to feed replicas in a persistence-less instance",
            )
            try:
                self.claims.check_snapshot()
                self._world.files.remove(options.dbfilename)
            except RESOURCE_ERRORS as error:
                self._log("warning", f"Error removing {options.dbfilename}: {error_text(error)}")
        self._server.dirty = 0

    # Saving

    def track_child(self) -> ChildProgress:
        """Starts progress tracking for a child that will write the whole dataset."""
        assert not self._server.runner.is_mid_request(), "A fork inside a request"
        return self.children.open(sum(map(len, self._server.databases)), self._options.rdb_key_save_delay)

    def file_version(self) -> int:
        """Returns the RDB version in which to save the dataset. This may visit all keys."""
        if newest := dump.newest_value(self._server.databases):
            return newest[0]
        return self._server.replication.formats.for_saving(
            partial(dump.databases_need, self._server.databases)
        )

    def snapshot(
        self,
        *,
        aof_seed: int | None = None,
        count: Callable[[int], None] = lambda _: None,
        parts: frozenset[str] = RDB_PARTS,
        version: int | None = None,
        is_own_file: bool = False,
    ) -> Iterable[bytes]:
        """Serializes the dataset as the byte chunks of an RDB file. `parts` selects whether keys, function
        libraries or both are included. The `count` callback receives the number of keys written since its
        last call. `version` is the RDB version of the reader, if known. The base file of an AOF has
        `aof_seed`, the initial value of the AOF's checksum.
        """
        options, now_ms, unix_s = self._options, self._world.now_ms(), self._world.unix_ms() // 1000
        aux = {b"redis-ver": RDB_REDIS_VERSION.encode(), b"redis-bits": b"64", b"ctime": b"%d" % unix_s}
        aux[b"used-mem"] = b"%d" % self._server.memory.used_bytes()
        needed = max([each.index + 1 for each in self._server.databases if len(each)], default=1)
        if needed > 1 and self._server.core is not None:
            aux[DATABASES_FIELD] = b"%d" % needed
        if aof_seed is not None:
            aux[SEED_FIELD] = b"%d" % aof_seed
        elif parts == RDB_PARTS:  # A filtered snapshot is not the data at any offset.
            aux |= self._own_aux()
        if is_own_file:
            aux |= self._rewriter().describe()
        if self._options.dbfilename != DEFAULT_NAME:
            aux[NAME_FIELD] = self._options.dbfilename.encode(errors="surrogateescape")
        aux[b"aof-base"] = b"0" if aof_seed is None else b"1"
        aux |= self._server.slot_state.rdb_fields()
        version = self.file_version() if version is None else version
        aux |= self._server.replication.formats.aux_fields(version)
        if (definitions := self._server.search.definitions().encoded) and DATA in parts:
            aux[search_definitions.AUX_FIELD] = definitions
        return dump.snapshot(
            self._server.databases if DATA in parts else (),
            aux,
            self._server.scripting.libraries.codes() if FUNCTIONS in parts else (),
            uses=dump.eviction_metadata_getter(options.maxmemory_policy, now_ms, options.lfu_decay_time),
            compress=options.rdbcompression,
            checksum=options.rdbchecksum,
            version=version,
            count=count,
        )

    def save(self) -> str | None:
        """Implements SAVE. Returns an error message if writing fails or a background save is running."""
        if self._child is not None:
            return _IN_PROGRESS
        if self._server.replication.data.state.is_discarded:
            return DISCARDED
        self.saves += 1
        return self.write()

    def write(self) -> str | None:
        """Saves the RDB file synchronously, and returns an error message on failure.

        Unlike a failed background save, a failure here does not make the node reject writes, because the
        caller sees the error.
        """
        self.started_snapshots += 1
        try:
            self.claims.check_snapshot()
            self._world.files.write_atomically(self._options.dbfilename, self.snapshot(is_own_file=True))
        except RESOURCE_ERRORS as error:
            self._log("warning", f"Write error saving DB on disk: {error_text(error)}")
            return self.write() if self._free_disk() else _FAILED
        self._saved(self._server.dirty, self.started_snapshots)
        self._log("notice", "DB saved on disk")
        return None

    def is_needed_when_empty(self) -> bool:
        """Whether an empty dataset must be saved, because a restart would otherwise load the old snapshot, or
        an AOF that is turned off. Even without save points, a replica has an RDB file from its full sync.
        """
        options = self._options
        has_file = self._world.files.size_bytes(options.dbfilename) is not None
        return has_file or bool(options.save and not options.appendonly and self._rewriter().describe())

    def flushed(self, *, saves_now: bool) -> None:
        """Called after FLUSHALL: kills a running background save and, if save points are configured,
        overwrites the RDB file, so that the old data cannot come back.

        With `saves_now`, the file is written when the request ends, so that it matches its replication
        offset. Otherwise the next save_after_flush() writes it. A FLUSHALL replayed from the AOF is ignored.
        """
        if self._server.loading:
            return
        if self._child is not None:
            self._child.kill()
            self._child_dirty = 0
        self.flush_is_due = bool(self._options.save)
        if saves_now:
            self._server.runner.after_request(self.save_after_flush)

    def save_after_flush(self) -> None:
        """Performs any save that FLUSHALL left pending. A replica calls it after each batch of commands."""
        is_due, self.flush_is_due = self.flush_is_due, False
        if not is_due or self._server.replication.data.state.is_discarded:
            return
        if not self._options.appendonly:
            self.write()
        elif self._thread_snapshot is None:
            self._write_in_thread()  # A restart loads the AOF, so nobody has to wait for this file.
        elif self._thread_snapshot != self.started_snapshots:
            self.is_scheduled = True

    def _write_in_thread(self) -> None:
        """Saves a nearly empty dataset. Unlike a child, this does not make the next SAVE or BGSAVE fail."""
        files, name, dirty = self._world.files, self._options.dbfilename, self._server.dirty
        temporary, data = f"temp-flushed-{name}", b"".join(self.snapshot(is_own_file=True))

        def written(error: Exception | None) -> None:
            number, self._thread_snapshot = self._thread_snapshot, None
            try:
                if error is not None:
                    raise error
                if number != self.started_snapshots:
                    files.remove(temporary)
                    return
                self.replace_file(temporary, name)
            except RESOURCE_ERRORS as failure:
                self._log("warning", f"Write error saving DB on disk: {error_text(failure)}")
                return
            self._saved(min(dirty, self._server.dirty), self.started_snapshots)
            self._log("notice", "DB saved on disk")

        self._world.in_background(partial(files.write_atomically, temporary, data), written)
        self._thread_snapshot = self.started_snapshots = self.started_snapshots + 1

    def replace_file(self, temporary: str, name: str) -> None:
        """Makes an fsynced file the RDB file. Until a thread has fsynced the directory, a power cut may
        bring back the previous one. Raises OSError.
        """

        def synced(error: Exception | None) -> None:
            if error is not None:
                self._log("warning", f"Failed to fsync the directory of {name}: {error_text(error)}")

        self._world.files.rename(temporary, name, durable=False)
        self._world.in_background(partial(self._world.files.sync_folder, "."), synced)

    def schedule(self) -> None:
        self.is_scheduled = True

    def cancel_bgsave(self) -> str:
        if self.is_saving:
            self.stop()
            return "Background saving cancelled"
        if self.is_scheduled:
            self.is_scheduled = False
            return "Scheduled background saving cancelled"
        return "ERR Background saving is currently not in progress or scheduled"

    def request_bgsave(self, *, may_wait: bool, is_nested: bool) -> str:
        """Implements BGSAVE and returns the reply text; an error starts with "ERR". `may_wait` is the
        SCHEDULE option. Inside a transaction (`is_nested`), the save is only scheduled, so that it cannot
        capture a partial result.
        """
        if self._child is not None:
            return _IN_PROGRESS
        if self._server.replication.data.state.is_discarded:
            return DISCARDED
        if self._rewriter().is_running or is_nested:
            if not may_wait and not is_nested:
                return _REWRITING
            self.is_scheduled = True
            return _SCHEDULED
        return _FAILED if self.save_in_background() else _STARTED

    def save_in_background(
        self, done: Callable[[str], None] = _ignore, version: int | None = None
    ) -> str | None:
        """Forks a child that saves the RDB file; `is_busy` must be False. Returns an error message if the
        fork fails. Otherwise `done` is called later with "" or an error message. `version` is as for
        snapshot().
        """
        self.is_scheduled, self._attempted_ms = False, self._world.now_ms()
        self.saves += 1
        number = self.started_snapshots = self.started_snapshots + 1
        progress, path = self.track_child(), (self._options.dir, self._options.dbfilename)

        def ended(failure: str) -> None:
            self.children.close(progress, RDB)
            self._ended(failure, number)
            # A full sync would otherwise send whichever older file has the new name.
            has_moved = path != (self._options.dir, self._options.dbfilename)
            done(failure or ("dir or dbfilename has changed" if has_moved else ""))

        try:
            self.claims.check_snapshot()
            child = self._world.fork_save(
                self._options.dbfilename,
                lambda: self.snapshot(count=progress.count, version=version, is_own_file=True),
                ended,
                progress,
            )
        except RESOURCE_ERRORS as error:
            self.children.close(progress, RDB)
            self._failed(number, error_text(error))
            self._log("warning", f"Can't save in background: fork: {error_text(error)}")
            return error_text(error)
        self._child, self._child_since_ms, self._child_dirty = child, self._world.now_ms(), self._server.dirty
        self._log("notice", f"Background saving started by pid {child.pid}")
        return None

    def _ended(self, failure: str, number: int) -> None:
        self._child = None
        self.last_duration_s = (self._world.now_ms() - self._child_since_ms) // 1000
        if failure:
            outcome = failure if failure.startswith(BY_SIGNAL) else f"error: {failure}"
            self._log("warning", f"Background saving {outcome}")
            if failure != STOPPED:
                self._failed(number, failure)
                if self._free_disk():
                    self._failed_ms -= _RETRY_MS  # Writes are refused until the next attempt has succeeded.
                    self.is_scheduled = True
                self._host.save_failed()
        else:
            self._saved(self._child_dirty, number)
            self._log("notice", "Background saving terminated with success")
        self._host.bgsave_ended()

    def _failed(self, number: int, error: str) -> None:
        self.last_error = error
        self.failed_snapshot, self._failed_ms = number, self._world.now_ms()
        self._record_status(ok=False)

    def _record_status(self, *, ok: bool) -> None:
        """Records whether the last save succeeded."""
        self.last_ok = ok
        self.update_write_refusal()

    def update_write_refusal(self) -> None:
        """Updates whether writes are rejected, based on the last save and stop-writes-on-bgsave-error."""
        options = self._options
        self._server.save_failed = (
            not self.last_ok and options.stop_writes_on_bgsave_error and bool(options.save)
        )

    def _saved(self, dirty: int, number: int) -> None:
        self.saved_snapshot = max(self.saved_snapshot, number)
        self._server.dirty -= dirty
        self.last_save_ms, self._saved_ms = self._world.unix_ms(), self._world.now_ms()
        self._record_status(ok=True)
        self.claims.note_snapshot()

    def _may_fork(self) -> bool:
        if self.is_busy or self._server.replication.data.state.is_discarded:
            return False
        return self.last_ok or self._world.now_ms() - self._failed_ms >= self._retry_ms()

    def _retry_ms(self) -> int:
        """Returns the delay before a failed save is retried. A sick primary retries sooner than its replicas,
        because its shard refuses writes until it succeeds or hands over.
        """
        server, options = self._server, self._options
        if not (options.cluster_sick_failover and server.save_failed and server.replication.primary is None):
            return _RETRY_MS
        took_ms = self._failed_ms - self._attempted_ms
        return min(_RETRY_MS, max(_RETRY_MIN_MS, options.cluster_node_timeout // 2, _RETRY_FACTOR * took_ms))

    def save_soon(self) -> None:
        """Starts a background save for imported keys, unless it must wait. The caller then tries again."""
        if self._may_fork() and not self._idle_calls:
            self._log("notice", "Keys have arrived from another shard. Saving...")
            self.save_in_background()

    def tick(self) -> None:
        """Starts a background save if one is scheduled or a save point is reached. Before that, runs the
        callbacks that were waiting for a save or AOF rewrite to end. Called by the cron.
        """
        while self._idle_calls and not self.is_busy:
            self._idle_calls.pop(0)()
        if not (self.is_scheduled or self._server.dirty or self._server.save_failed) or not self._may_fork():
            return
        # Only a save shows that a sick node has recovered, and no save point may ever be reached.
        options = self._options
        recovers = options.cluster_sick_failover or options.fsyncs_always()
        if self.is_scheduled or (self._server.save_failed and recovers):
            self.save_in_background()
            return
        if not self._server.dirty:
            return
        since_ms = self._world.now_ms() - self._saved_ms
        for seconds, changes in self._options.save:
            if self._server.dirty >= changes and since_ms > seconds * 1000 and self.has_memory_for_child():
                self._log("notice", f"{changes} changes in {seconds} seconds. Saving...")
                self.save_in_background()
                return

    def stop(self) -> None:
        """Kills a running background save."""
        if self._thread_snapshot:
            self._thread_snapshot = 0
        if self._child is not None:
            self._log("warning", "There is a child saving an .rdb. Killing it!")
            self._child.kill()

    def info_fields(self) -> dict[str, str | int]:
        """Returns the RDB fields of INFO persistence."""
        current_s = (self._world.now_ms() - self._child_since_ms) // 1000 if self._child else -1
        return {
            "rdb_changes_since_last_save": self._server.dirty,
            "rdb_bgsave_in_progress": int(self.is_saving),
            "rdb_last_save_time": self.last_save_ms // 1000,
            "rdb_last_bgsave_status": "ok" if self.last_ok else "err",
            "rdb_last_bgsave_time_sec": self.last_duration_s,
            "rdb_current_bgsave_time_sec": current_s,
            "rdb_saves": self.saves,
            **self.children.info_fields(),
            "rdb_last_load_keys_expired": self.keys_expired,
            "rdb_last_load_keys_loaded": self.keys_loaded,
        }
