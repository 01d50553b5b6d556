"""Loads the dataset from disk: at startup, after a failed full sync, and for DEBUG RELOAD and LOADAOF."""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import replace
from functools import partial
from typing import Protocol
from zlib import crc32

from starling.cluster.engine.engine import Engine
from starling.cluster.node.persistence.aof import WAITING, AofWriter
from starling.cluster.node.persistence.aof_folder import AofFolder, AofFolderError, kept_name
from starling.cluster.node.persistence.aof_load import AofLoader
from starling.cluster.node.persistence.aof_rewrite import AofRewriter
from starling.cluster.node.persistence.file_choice import DataFiles
from starling.cluster.node.persistence.loading import LoadError, Loading, Work
from starling.cluster.node.persistence.rdb import DISCARDED, PART_BYTES, RdbPersistence
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.replication.replication import Replication
from starling.cluster.server.server import Server
from starling.protocol.aof_manifest import HISTORY
from starling.protocol.aof_trailers import SEED_FIELD, Trailer
from starling.protocol.data_state import DataState
from starling.protocol.history import NO_TOKEN, TOKEN_FIELD, Offer
from starling.protocol.integers import parse_integer
from starling.protocol.position import AUX_FIELD, Position, Relation, parse_position, relation
from starling.protocol.rdb.errors import CorruptFile

ID_CHARACTERS = 40
_RDB_CHECKSUM_BYTES = 8


def _position(aux: dict[bytes, bytes]) -> Position:
    return parse_position(
        aux.get(AUX_FIELD) or aux.get(b"repl-id", b"") + b":" + aux.get(b"repl-offset", b"")
    )


class DataHost(Protocol):
    """The components of the server node (ServerNode) that are needed to load the dataset from disk."""

    world: World
    log: Log
    server: Server
    engine: Engine
    replication: Replication
    rdb: RdbPersistence
    aof: AofWriter
    aof_rewriter: AofRewriter
    loading: Loading


class DataSet:
    """Loads the dataset from the RDB file or the AOF."""

    def __init__(self, host: DataHost, folder: AofFolder) -> None:
        self.is_loaded = False
        """Whether the load at startup has succeeded."""
        self._host = host
        self._folder = folder
        self._aof_loader = AofLoader(host.world, host.log, host.server, host.engine, folder)
        self._aof_end: tuple[Trailer, Trailer] | None = None

    @property
    def is_from_aof(self) -> bool:
        return self._aof_loader.has_loaded

    @property
    def file_state(self) -> DataState:
        """What the loaded files show by themselves. A snapshot may be of any age, unlike an AOF."""
        if self._aof_loader.is_damaged:
            return DataState.DAMAGED
        return DataState.RESTORED if self.is_from_aof else DataState.SUSPECT

    def load(self, done: Callable[[LoadError | None], None]) -> None:
        """Loads the newer file at startup (file_choice.py), and converts it if `appendonly` names the other.
        `done` is called when loading ends, which may be before or after this method returns.
        """
        host = self._host

        def ended(error: LoadError | None) -> None:
            self.is_loaded = error is None
            done(error)

        appendonly = host.server.options.appendonly
        try:
            if appendonly:
                self._folder.read()
            else:
                self._folder.read_manifest()
            files = DataFiles(self._folder, host.server.options)
            loads_aof, has_all = files.choose()
        except (AofFolderError, OSError) as error:
            ended(LoadError(f"Fatal error: can't read the AOF manifest or a data file: {error}"))
            return
        if loads_aof:
            work = self._load_aof(files, has_all=has_all) if appendonly else self._convert_aof(files)
            host.loading.begin(work, self._aof_loader, ended)
            return
        if not has_all:
            self._folder.must_keep = bool(self._folder.manifest.files)
            self._folder.is_outdated = files.record.is_same and files.record.state == b"outdated"
            host.log("warning", "The AOF was not loaded, and may have writes that the RDB file lacks.")
        host.loading.begin(self._convert_rdb(files) if appendonly else self._load_rdb(), host.rdb, ended)

    def _starts_as_replica(self) -> bool:
        server = self._host.server
        if server.core is not None:
            return server.core.me.is_replica
        return server.options.replicaof is not None

    def _load_rdb(self) -> Work:
        host = self._host
        # If the file becomes the base of an AOF, that must record the deletion of its expired keys.
        keeps_expired = self._starts_as_replica() or host.server.options.appendonly
        try:
            yield from host.rdb.load(alive_at_ms=0 if keeps_expired else host.world.unix_ms())
        except LoadError as error:
            raise LoadError(f"Fatal error loading the DB: {error}. Exiting.") from error
        self._folder.delete_history()

    def _convert_rdb(self, files: DataFiles) -> Work:
        """Loads the RDB file, and makes a copy of it the base of a new AOF. Until the manifest lists that
        copy, a restart makes the same choice again.
        """
        host, folder, options = self._host, self._folder, self._host.server.options
        host.log("warning", f"Loading {options.dbfilename}, because the AOF is missing or older.")
        yield from self._load_rdb()
        manifest = folder.next_manifest()
        # The snapshot must not seem to describe the new AOF.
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
                host.log("warning", f"Can't replace the AOF yet: {failure}")
                host.aof.wait_for_base()
                host.aof_rewriter.is_scheduled = True
                return
            folder.write_rewritten(manifest)
            folder.replaced(manifest)
            host.aof.open_last()
            host.aof_rewriter.loaded()
        except OSError as error:
            raise LoadError(
                f"Fatal error: can't create an AOF from {options.dbfilename}: {error_text(error)}"
            ) from error

    def _copy_rdb(self, path: str) -> Generator[bool, None, str]:
        """Copies the loaded RDB data on a thread, without any bytes that follow it, which an AOF would take
        for commands. Returns "" or an error message.
        """
        host, size_bytes = self._host, self._host.rdb.loaded_bytes
        read = partial(host.world.files.read_range, host.server.options.dbfilename)
        seed = parse_integer(host.rdb.aux.get(SEED_FIELD, b""))
        checksum = read(size_bytes - _RDB_CHECKSUM_BYTES, size_bytes)
        host.aof.annotations.crc = (crc32(checksum) if seed is None else seed) & 0xFFFFFFFF
        outcome: list[str] = []

        def copy() -> None:
            self._folder.make()
            parts = (read(at, min(size_bytes, at + PART_BYTES)) for at in range(0, size_bytes, PART_BYTES))
            host.world.files.write_atomically(path, parts)

        def copied(error: Exception | None) -> None:
            outcome.append("" if error is None else error_text(error))
            host.loading.wake()

        host.world.in_background(copy, copied)
        while not outcome:
            yield False
        return outcome[0]

    def _convert_aof(self, files: DataFiles) -> Work:
        """Loads the AOF although it is off. It stays the newer file until a snapshot has been saved."""
        host, options = self._host, self._host.server.options
        host.log("warning", f"Loading the AOF, because {options.dbfilename} is missing or older.")
        try:
            yield from self._aof_loader.load()
            self._aof_end = self._aof_loader.verified_end()
        except (LoadError, OSError) as error:
            raise LoadError(
                f"{error}. To start without the AOF, move {options.appenddirname} away"
            ) from error
        if options.save:
            if files.has_snapshot and not files.snapshot.is_empty:
                self._keep_snapshot()  # The operator may have meant to return to it.
            host.rdb.is_scheduled = True

    def _keep_snapshot(self) -> None:
        files, name = self._host.world.files, self._host.server.options.dbfilename
        outcome = "will be overwritten"
        # A replica would collect a file from each interrupted full sync, until its disk is full.
        if not self._starts_as_replica():
            try:
                files.rename(name, kept := kept_name(files, name))
                outcome = f"is kept as {kept}"
            except OSError as error:
                outcome = f"can't be renamed: {error_text(error)}"
        self._host.log("warning", f"{name} was not loaded, may have other data than the AOF, and {outcome}")

    def _load_aof(self, files: DataFiles, *, has_all: bool) -> Work:
        host = self._host
        try:
            yield from self._aof_loader.load()
            host.aof.annotations.crc, self._aof_end = self._aof_loader.crc, self._aof_loader.verified_end()
            if not self._aof_loader.has_loaded:
                host.aof_rewriter.write_first_base()
            host.aof.open_last()
            if self._aof_end is not None:
                host.aof.backlog.restore(self._aof_end[1])
            host.aof_rewriter.loaded()
        except OSError as error:
            raise LoadError(
                f"Fatal error: can't open the append-only file {error.filename}: {error.strerror}"
            ) from error
        if not has_all and not self._has_reached(_position(files.snapshot.aux)):
            self._keep_snapshot()

    def _has_reached(self, position: Position) -> bool:
        """Without a backlog, writes leave the offset at 0."""
        return position.offset > 0 and relation(self._aof_loader.position, position) is Relation.INCLUDES

    def resume_history(self) -> None:
        """Restores the replication id and offset that the loaded RDB file or AOF recorded."""
        host = self._host
        position = self._aof_loader.position if self._aof_loader.has_loaded else _position(host.rdb.aux)
        self._allow_partial_resync()
        is_resumed = self._aof_end is not None and self._resume_from_aof(*self._aof_end, position.offset)
        host.rdb.expired_keys.clear()
        host.replication.inherit(position, host.world.now_ms())
        if host.server.core is not None and not self._starts_as_replica():
            host.replication.pinned = position
        if is_resumed and host.server.options.appendonly:
            host.aof.annotations.resume()
        else:
            host.aof.backlog.clear()

    def _resume_from_aof(self, last: Trailer, named: Trailer, offset: int) -> bool:
        """`offset` is that of the AOF's position, which on a replica leaves out the PINGs at the end."""
        server, checkpoint = self._host.server, named.checkpoint
        if checkpoint is None or not checkpoint.history.id or not last.data_offset <= offset <= last.offset:
            return False
        if server.replication.unpropagated_changes:  # A command has failed in the replay.
            return False
        history = Position(checkpoint.history.id, offset, checkpoint.history.ancestors)
        server.replication.formats.field_expiry_offset = offset if checkpoint.has_field_expiry else 0
        return self._resume(
            Offer(history, last.data_offset, checkpoint.token, is_from_aof=True), last.database
        )

    def _resume(self, loaded: Offer, database: int) -> bool:
        host = self._host
        # The stream may continue without a SELECT, so its writes would go to another database.
        if database >= len(host.server.databases):
            return False
        host.replication.resume(loaded, database, host.world.now_ms(), as_replica=self._starts_as_replica())
        return True

    def _allow_partial_resync(self) -> None:
        """Restores the replication id and offset from the RDB file. The file matches that offset exactly, so
        this node or its replicas can continue with a partial resync.
        """
        aux = self._host.rdb.aux
        history, offset = aux.get(b"repl-id", b"").decode("latin-1"), aux.get(b"repl-offset", b"")
        database = aux.get(b"repl-stream-db", b"")
        if len(history) != ID_CHARACTERS or not offset.isdigit() or not database.isdigit():
            return
        # Release 1.0 saved its id even without a backlog, when writes do not advance the offset.
        token = aux.get(TOKEN_FIELD, NO_TOKEN)
        if self._resume(Offer(Position(history, int(offset)), int(offset), token), int(database)):
            self._propagate_expired()

    def _propagate_expired(self) -> None:
        for index, key in self._host.rdb.expired_keys:
            self._host.engine.propagate(index, [b"DEL", key])

    def discard(self) -> None:
        """Forgets the replication history and empties the AOF and the RDB file after the dataset has been
        flushed, as by CLUSTER RESET, so that a restart does not bring the keys back.
        """
        self._host.engine.when_idle(self._host.replication.forget_history)
        self._host.engine.when_idle(self._discard_files)

    def _discard_files(self) -> None:
        """Does nothing if the node has keys again by now."""
        host = self._host
        if host.server.loading or any(each.stored_count() for each in host.server.databases):
            return
        host.engine.propagate(0, [b"FLUSHALL"])
        host.aof.flush(force=True)
        if host.rdb.is_needed_when_empty():
            host.rdb.stop()
            host.rdb.write()

    def restore(self) -> str | None:
        """Loads the received snapshot, or else the old AOF, on a replica that is promoted after a failed
        load. Returns an error message if they may have data, which an empty primary would overwrite.
        """
        host, is_corrupt = self._host, False

        def load_snapshot() -> Work:
            nonlocal is_corrupt
            try:
                yield from host.rdb.load(alive_at_ms=0, may_be_missing=False)
            except LoadError as error:
                is_corrupt = isinstance(error.__cause__, CorruptFile)
                raise

        host.log("warning", "Promoted after a failed full sync: loading the data from disk.")
        failure = self._load_blocking(load_snapshot())
        if failure and host.server.options.appendonly:
            host.aof.flush(force=True)
            return self._load_blocking(self._aof_loader.load())
        return None if is_corrupt else failure

    def load_append_only_file(self) -> str | None:
        """Implements DEBUG LOADAOF. Returns an error message on failure."""
        host = self._host
        host.aof.flush(force=True)
        if host.engine.has_queued_writes() or host.server.aof_buffer.pending or host.aof.state == WAITING:
            failure = "Can't load the AOF, because it does not have all writes yet"
            host.log("warning", failure)
            return failure
        host.replication.note_unpropagated_change()  # The files may be outdated or edited.
        return self._load_blocking(self._aof_loader.load())

    def reload(self, *, saves: bool, flushes: bool) -> str | None:
        """Implements DEBUG RELOAD. Returns an error message if the file cannot be saved or loaded."""
        host = self._host
        if saves and host.replication.data.state.is_discarded:
            return DISCARDED
        if saves and (failure := host.rdb.write()):
            return failure
        if saves and host.engine.is_mid_request():
            host.engine.after_request(host.rdb.write)  # This file has only a part of the transaction.
        alive_at_ms = host.world.unix_ms() if host.server.databases[0].deletes_expired else 0
        failure = self._load_blocking(
            host.rdb.load(alive_at_ms=alive_at_ms, may_be_missing=False), flushes=flushes
        )
        if failure or not saves:
            host.replication.note_unpropagated_change()
        if failure is None and flushes:
            self._propagate_expired()
        host.rdb.expired_keys.clear()
        return failure

    def _load_blocking(self, work: Work, *, flushes: bool = True) -> str | None:
        """Loads synchronously, blocking all clients. Returns an error message on failure."""
        server = self._host.server
        if server.core is not None and server.core.slot_map.undecided_slots:
            return "A slot migration is being handed over"
        server.slot_state.on_loaded()  # The load may fail, or have no migration state, after the flush.
        if flushes:
            for database in server.databases:
                database.clear()
        server.loading = True
        try:
            for _ in work:
                pass
        except LoadError as error:
            self._host.log("warning", str(error))
            return str(error)
        finally:
            server.loading = False
        return None
