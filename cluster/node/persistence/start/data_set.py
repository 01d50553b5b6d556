"""Loads the dataset from disk: at startup, after a failed full sync, and for DEBUG RELOAD and LOADAOF."""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import replace
from functools import partial

from starling.cluster.durability.data_files import DataFiles
from starling.cluster.durability.start_cases import Choice, choose
from starling.cluster.engine.engine import Engine
from starling.cluster.node.persistence.aof.rewrite import AofRewriter
from starling.cluster.node.persistence.aof.writer import AofWriter
from starling.cluster.node.persistence.directory.aof_folder import AofFolderError, kept_name
from starling.cluster.node.persistence.directory.claims import FileClaims
from starling.cluster.node.persistence.directory.file_choice import read_data_files
from starling.cluster.node.persistence.directory.file_question import which_file
from starling.cluster.node.persistence.directory.permissions import make_data_private
from starling.cluster.node.persistence.loading import LoadError, Loading, Work
from starling.cluster.node.persistence.snapshots.rdb import DISCARDED, PART_BYTES, RdbPersistence
from starling.cluster.node.persistence.start.aof_load import AofLoader
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.aof_manifest import HISTORY, CorruptManifest
from starling.protocol.aof_trailers import SEED_FIELD, Trailer, crc_after_rdb
from starling.protocol.data_state import DataState
from starling.protocol.history import NO_TOKEN, TOKEN_FIELD, Offer
from starling.protocol.position import AUX_FIELD, Position, Relation, parse_position, relation
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.value_types import DECLARED, KNOWN
from starling.protocol.values import component

ID_CHARACTERS = 40
_RDB_CHECKSUM_BYTES = 8
_OPT_OUT = (
    ". The node needs a 'dir' that it can write to. To run without an AOF, and lose writes in a crash, set "
    "'appendonly no'. With 'save \"\"' as well, it writes no data files"
)


def _position(aux: dict[bytes, bytes]) -> Position:
    return parse_position(
        aux.get(AUX_FIELD) or aux.get(b"repl-id", b"") + b":" + aux.get(b"repl-offset", b"")
    )


@component
class DataSet:
    """Loads the dataset from the RDB file or the AOF."""

    world: World
    log: Log
    server: Server
    engine: Engine
    rdb: RdbPersistence
    aof: AofWriter
    aof_rewriter: AofRewriter
    loading: Loading
    claims: FileClaims

    def __post_init__(self) -> None:
        self.is_loaded = False
        """Whether the load at startup has succeeded."""
        self._replication, self._folder = self.server.replication, self.aof.folder
        self._aof_loader = AofLoader(self.world, self.log, self.server, self.engine, self._folder)
        self._aof_end: tuple[Trailer, Trailer] | None = None

    @property
    def is_from_aof(self) -> bool:
        return self._aof_loader.has_loaded

    @property
    def file_state(self) -> DataState:
        """What the loaded files show by themselves. A snapshot may be of any age, unlike an AOF."""
        if self._aof_loader.damage:
            return DataState.DAMAGED
        return DataState.RESTORED if self.is_from_aof else DataState.SUSPECT

    @property
    def is_repaired(self) -> bool:
        return self._aof_loader.is_repaired

    def refusal_to_serve(self, *, is_forced: bool) -> str:
        """Called before a primary serves. Returns why it must stop instead, if its data is still that of a
        damaged AOF. If an operator has chosen that data (`is_forced`), the files count as intact from now on.
        """
        if not self.aof.annotations.is_frozen:
            return ""
        if self._aof_loader.is_partial or not is_forced:
            return self._aof_loader.damage
        self.aof.annotations.accept_files()
        return ""

    def load(self, done: Callable[[LoadError | None], None]) -> None:
        """Loads the newer file at startup (start_cases.py), and converts it if `appendonly` names the other.
        `done` is called when loading ends, which may be before or after this method returns.
        """

        def ended(error: LoadError | None) -> None:
            self.is_loaded = error is None
            if error is None:
                make_data_private(self._folder, self.server.options, self.log)
                self.claims.loaded()
            done(error)

        try:
            work, source = self._plan()
        except LoadError as error:
            ended(error)
        else:
            self.loading.begin(work, source, ended)

    def _plan(self) -> tuple[Work, AofLoader | RdbPersistence]:
        """Raises LoadError if the files are unreadable, or the operator must choose."""
        options, folder, claims = self.server.options, self._folder, self.claims
        try:
            folder.read() if options.appendonly else folder.read_manifest()
            files = read_data_files(
                folder, options, claims.seen_snapshot, claims.seen_inode, is_shared=claims.shares_snapshot
            )
            if (choice := choose(files)) is Choice.ASK:
                raise LoadError(which_file(self.world.files, files))
        except (AofFolderError, OSError) as error:
            advice = f". {self._aof_loader.advice()}" if isinstance(error.__cause__, CorruptManifest) else ""
            raise LoadError(
                f"Fatal error: can't read the AOF manifest or a data file: {error}{advice}"
            ) from error
        if choice in (Choice.AOF, Choice.AOF_KEEP):
            has_all = choice is Choice.AOF
            work = self._load_aof(files, has_all=has_all) if options.appendonly else self._convert_aof(files)
            return work, self._aof_loader
        if choice is Choice.RDB_KEEP:
            folder.must_keep, folder.is_outdated = bool(files.aof), files.was(b"outdated")
            self.log("warning", "The AOF was not loaded, and may have writes that the RDB file lacks.")
        return self._convert_rdb(files) if options.appendonly else self._load_rdb(), self.rdb

    def _starts_as_replica(self) -> bool:
        server = self.server
        if server.core is not None:
            return server.core.me.is_replica
        return server.options.replicaof is not None

    def _load_rdb(self) -> Work:
        # If the file becomes the base of an AOF, load its expired keys too, so that the AOF records their
        # deletion.
        keeps_expired = self._starts_as_replica() or self.server.options.appendonly
        try:
            yield from self.rdb.load(alive_at_ms=0 if keeps_expired else self.server.host.unix_us() // 1000)
        except LoadError as error:
            raise LoadError(f"Fatal error loading the DB: {error}. Exiting.") from error
        self._folder.delete_history()

    def _convert_rdb(self, files: DataFiles) -> Work:
        """Loads the RDB file, and makes a copy of it the base of a new AOF. Until the manifest lists that
        copy, a restart makes the same choice again.
        """
        folder, options = self._folder, self.server.options
        self.log("warning", f"Loading {options.dbfilename}, because the AOF is missing or older.")
        yield from self._load_rdb()
        manifest = folder.next_manifest()
        # Skip the sequence number that the snapshot has recorded, or a restart could mistake the new AOF for
        # the one that the snapshot describes.
        manifest.base_sequence = max(manifest.base_sequence, files.record.sequence)
        manifest.retire_increments(keep_last=False)
        history = [*manifest.history, *([replace(manifest.base, kind=HISTORY)] if manifest.base else [])]
        try:
            base = folder.unused(partial(manifest.set_base, folder.prefix, is_rdb=True))
            manifest.history = history
            if failure := (yield from self._copy_rdb(folder.path(base.name))):
                if not folder.manifest.files or options.appendfsync == "always":
                    raise OSError(failure)
                # The AOF may have been turned off because the disk is full, and the node must still start.
                self.log("warning", f"Can't replace the AOF yet: {failure}")
                self.aof.wait_for_base()
                self.aof_rewriter.schedule()
                return
            folder.write_rewritten(manifest)
            folder.replaced(manifest)
            self.aof.open_last()
            self.aof_rewriter.loaded()
        except OSError as error:
            raise LoadError(
                f"Fatal error: can't create an AOF from {options.dbfilename}: {error_text(error)}{_OPT_OUT}"
            ) from error

    def _copy_rdb(self, path: str) -> Generator[bool, None, str]:
        """Copies the loaded RDB data on a thread, without any bytes that follow it, which an AOF would take
        for commands. Returns "" or an error message.
        """
        size_bytes = self.rdb.loaded_bytes
        read = partial(self.world.files.read_range, self.server.options.dbfilename)
        checksum = read(size_bytes - _RDB_CHECKSUM_BYTES, size_bytes)
        self.aof.annotations.crc = crc_after_rdb(self.rdb.aux.get(SEED_FIELD, b""), checksum)
        outcome: list[str] = []

        def copy() -> None:
            self._folder.make()
            parts = (read(at, min(size_bytes, at + PART_BYTES)) for at in range(0, size_bytes, PART_BYTES))
            self.world.files.write_atomically(path, parts)

        def copied(error: Exception | None) -> None:
            outcome.append("" if error is None else error_text(error))
            self.loading.wake()

        self.world.in_background(copy, copied)
        while not outcome:
            yield False
        return outcome[0]

    def _convert_aof(self, files: DataFiles) -> Work:
        """Loads the AOF although it is off. It stays the newer file until a snapshot has been saved."""
        options = self.server.options
        self.log("warning", f"Loading the AOF, because {options.dbfilename} is missing or older.")
        try:
            yield from self._aof_loader.load()
            self._aof_end = self._aof_loader.verified_end()
        except (LoadError, OSError) as error:
            raise LoadError(
                f"{error}. To start without the AOF, move {options.appenddirname} away"
            ) from error
        if options.save:
            if files.snapshot.exists and not files.snapshot.is_empty:
                self._keep_snapshot()  # The operator may have meant to return to it.
            self.rdb.schedule()

    def _keep_snapshot(self) -> None:
        files, name = self.world.files, self.server.options.dbfilename
        outcome = "will be overwritten"
        # A replica would collect a file from each interrupted full sync, until its disk is full.
        if not self._starts_as_replica():
            try:
                files.rename(name, kept := kept_name(files, name))
                outcome = f"is kept as {kept}"
            except OSError as error:
                outcome = f"can't be renamed: {error_text(error)}"
        self.log("warning", f"{name} was not loaded, may have other data than the AOF, and {outcome}")

    def _load_aof(self, files: DataFiles, *, has_all: bool) -> Work:
        try:
            may_get_copy = self.server.core is not None or self._starts_as_replica()
            yield from self._aof_loader.load(tolerates_damage=may_get_copy)
            self.aof.annotations.is_frozen = bool(self._aof_loader.damage)
            self.aof.annotations.crc, self._aof_end = self._aof_loader.crc, self._aof_loader.verified_end()
            if not self._aof_loader.has_loaded:
                self.aof_rewriter.write_first_base()
            self.aof.open_last()
            if self._aof_end is not None:
                self.aof.backlog.restore(self._aof_end[1])
            self.aof_rewriter.loaded()
        except OSError as error:
            name = error.filename or f"in {self.server.options.appenddirname}"
            raise LoadError(
                f"Fatal error: can't open the append-only file {name}: {error.strerror}{_OPT_OUT}"
            ) from error
        if not has_all and not self._has_reached(_position(files.snapshot.aux)):
            self._keep_snapshot()

    def _has_reached(self, position: Position) -> bool:
        """Whether the loaded AOF includes everything up to `position`. An offset of 0 proves nothing, because
        writes do not advance the offset on a node without a backlog.
        """
        return position.offset > 0 and relation(self._aof_loader.position, position) is Relation.INCLUDES

    def resume_history(self) -> None:
        """Restores the replication id and offset that the loaded RDB file or AOF recorded."""
        position = self._aof_loader.position if self._aof_loader.has_loaded else _position(self.rdb.aux)
        self._allow_partial_resync()
        is_resumed = self._aof_end is not None and self._resume_from_aof(*self._aof_end, position.offset)
        self.rdb.expired_keys.clear()
        self._replication.inherit(position)
        if self.server.core is not None and not self._starts_as_replica():
            self._replication.pinned = position
        if is_resumed and self.server.options.appendonly:
            self.aof.annotations.resume()
        else:
            self.aof.backlog.clear()

    def _resume_from_aof(self, last: Trailer, named: Trailer, offset: int) -> bool:
        """Restores the replication state from the AOF's `last` trailer and its last checkpoint, `named`.
        Returns whether a partial resync is possible. `offset` is the loaded position, which on a replica
        leaves out any PINGs at the end.
        """
        server, checkpoint = self.server, named.checkpoint
        if checkpoint is None or not checkpoint.history.id or not last.data_offset <= offset <= last.offset:
            return False
        if server.replication.unpropagated_changes:  # A command has failed in the replay.
            return False
        history = Position(checkpoint.history.id, offset, checkpoint.history.ancestors)
        formats = server.replication.formats
        formats.newer_format_offset = offset if checkpoint.has_field_expiry else 0
        # The checkpoint does not say which format it means, so any type that the replay has loaded counts.
        for name in (each.name for each in DECLARED.values() if each.own_format):
            formats.version_offsets[KNOWN[name].rdb_since] = formats.newer_format_offset
        return self._resume(
            Offer(history, last.data_offset, checkpoint.token, is_from_aof=True), last.database
        )

    def _resume(self, loaded: Offer, database: int) -> bool:
        # This node lacks the selected database. A partial resync repeats no SELECT, so the stream's writes
        # would go to a wrong one.
        if database >= len(self.server.databases):
            return False
        self._replication.resume(loaded, database, as_replica=self._starts_as_replica())
        return True

    def _allow_partial_resync(self) -> None:
        """Restores the replication id and offset from the RDB file. The file matches that offset exactly, so
        this node or its replicas can continue with a partial resync.
        """
        aux = self.rdb.aux
        history, offset = aux.get(b"repl-id", b"").decode("latin-1"), aux.get(b"repl-offset", b"")
        database = aux.get(b"repl-stream-db", b"")
        if len(history) != ID_CHARACTERS or not offset.isdigit() or not database.isdigit():
            return
        # Release 1.0 saved its id even without a backlog, when writes do not advance the offset.
        token = aux.get(TOKEN_FIELD, NO_TOKEN)
        if self._resume(Offer(Position(history, int(offset)), int(offset), token), int(database)):
            self._propagate_expired()

    def _propagate_expired(self) -> None:
        for index, key in self.rdb.expired_keys:
            self.engine.propagate(index, [b"DEL", key])

    def discard(self) -> None:
        """Forgets the replication history and empties the AOF and the RDB file after the dataset has been
        flushed, as by CLUSTER RESET, so that a restart does not bring the keys back.
        """
        self.engine.when_idle(self._replication.forget_history)
        self.engine.when_idle(self._discard_files)

    def _discard_files(self) -> None:
        """Does nothing if the node has keys again by now."""
        if self.server.loading or any(each.stored_count() for each in self.server.databases):
            return
        self.engine.propagate(0, [b"FLUSHALL"])
        self.aof.flush(force=True)
        if self.rdb.is_needed_when_empty():
            self.rdb.stop()
            self.rdb.write()

    def restore(self) -> str | None:
        """Loads the received snapshot, or else the old AOF, on a replica that is promoted after a failed
        load. Returns an error message if they may have data, which an empty primary would overwrite.
        """
        is_corrupt = False

        def load_snapshot() -> Work:
            nonlocal is_corrupt
            try:
                yield from self.rdb.load(alive_at_ms=0, may_be_missing=False)
            except LoadError as error:
                is_corrupt = isinstance(error.__cause__, CorruptFile)
                raise

        self.log("warning", "Promoted after a failed full sync: loading the data from disk.")
        failure = self._load_blocking(load_snapshot())
        if failure and self.server.options.appendonly:
            self.aof.flush(force=True)
            return self._load_blocking(self._aof_loader.load())
        return None if is_corrupt else failure

    def load_append_only_file(self) -> str | None:
        """Implements DEBUG LOADAOF. Returns an error message on failure."""
        self.aof.flush(force=True)
        if self.engine.has_queued_writes() or self.server.aof_buffer.pending or self.aof.queue.lacks_base:
            failure = "Can't load the AOF, because it does not have all writes yet"
            self.log("warning", failure)
            return failure
        self._replication.note_unpropagated_change()  # The files may be outdated or edited.
        return self._load_blocking(self._aof_loader.load())

    def reload(self, *, saves: bool, flushes: bool) -> str | None:
        """Implements DEBUG RELOAD. Returns an error message if the file cannot be saved or loaded."""
        if saves and self._replication.data.state.is_discarded:
            return DISCARDED
        if saves and (failure := self.rdb.write()):
            return failure
        if saves and self.engine.is_mid_request():
            self.engine.after_request(self.rdb.write)  # This file has only a part of the transaction.
        alive_at_ms = self.server.host.unix_us() // 1000 if self.server.databases[0].deletes_expired else 0
        failure = self._load_blocking(
            self.rdb.load(alive_at_ms=alive_at_ms, may_be_missing=False), flushes=flushes
        )
        if failure or not saves:
            self._replication.note_unpropagated_change()
        if failure is None and flushes:
            self._propagate_expired()
        self.rdb.expired_keys.clear()
        return failure

    def _load_blocking(self, work: Work, *, flushes: bool = True) -> str | None:
        """Loads synchronously, blocking all clients. Returns an error message on failure."""
        server = self.server
        if server.core is not None and server.core.slot_map.undecided_slots:
            return "A slot migration is being handed over"
        server.slot_state.on_loaded()  # The load may fail, or have no migration state, after the flush.
        if flushes:
            server.search.clear()
            for database in server.databases:
                database.clear()
        server.loading = True
        try:
            for _ in work:
                pass
        except LoadError as error:
            self.log("warning", str(error))
            return str(error)
        finally:
            server.loading = False
            server.scan_cursors.data_loaded()
        return None
