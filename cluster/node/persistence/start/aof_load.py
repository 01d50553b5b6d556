"""Loads the AOF by replaying its base file and incremental files.

A crash can leave a torn tail in the last file (protocol/aof_check.py). That part was never acknowledged as
durable, so it is moved to a file of its own (aof-load-truncated). Damage changes no file. It stops the load,
unless another node may have an intact copy.
"""

from __future__ import annotations

import contextlib
import re
import shlex
from collections.abc import Generator, Iterator

from starling.cluster.engine.engine import Engine
from starling.cluster.node.persistence.aof.segments import last_checkpoint
from starling.cluster.node.persistence.aof.synced_end import SUFFIX, missing_bytes
from starling.cluster.node.persistence.delays import pause, slowed
from starling.cluster.node.persistence.directory.aof_folder import AofFolder, AofFolderError
from starling.cluster.node.persistence.loading import LoadError, Work, finish_rdb
from starling.cluster.node.persistence.start.aof_replay import AofReplay
from starling.cluster.node.persistence.start.aof_tail import bytes_of, cut_tail, examine_file
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.store import dump
from starling.protocol.aof import ANNOTATION_BYTES_MAX, AofReader, CorruptAof
from starling.protocol.aof_check import PART_BYTES, AofBytes, Verdict, continues, examine
from starling.protocol.aof_manifest import AofFile
from starling.protocol.aof_trailers import REPAIRED, SEED_FIELD, Trailer, checksum_line, crc_after_rdb
from starling.protocol.history import up_to
from starling.protocol.position import AUX_FIELD, Position, parse_position
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.versions import MAGICS

_RDB_CHECKSUM_BYTES = 8
_UNLISTED_TRIED = 64


class AofLoader:
    """Loads the AOF by executing the commands of every file that its manifest lists."""

    def __init__(self, world: World, log: Log, server: Server, engine: Engine, folder: AofFolder) -> None:
        self._world = world
        self._files = world.files
        self._log = log
        self._server = server
        self._engine = engine
        self._folder = folder
        self._finished_files_bytes = 0
        self._trailer: Trailer | None = None
        self.has_loaded = self._has_unchecked_rdb = False
        self.position = Position()
        """The last replication id and offset that an annotation in the loaded AOF recorded. The AOF may
        contain later writes as well.
        """
        self.damage = ""
        """What is wrong with the loaded files, and how to repair them."""
        self.is_partial = False
        """Whether damage has ended the load early. Nothing may then be appended to the files."""
        self.is_repaired = False
        """Whether nothing was written since an operator accepted the files with `check-aof --fix`."""
        self._tolerates_damage = False
        self.crc = 0
        """The checksum of the loaded files."""
        self.total_bytes = 0
        self.loaded_bytes = 0
        self.aux: dict[bytes, bytes] = {}

    def load(self, *, tolerates_damage: bool = False) -> Work:
        """A generator that loads all AOF files, yielding often so that clients can be answered in between.
        Afterwards `has_loaded` says whether there were any files. On LoadError the databases are left empty.
        """
        started_ms = self._world.now_ms()
        self.is_partial = self.is_repaired = self.has_loaded = self._has_unchecked_rdb = False
        self.damage, self._tolerates_damage = "", tolerates_damage
        self.position = Position()
        self._finished_files_bytes = self.crc = 0
        try:
            self._folder.read()
            files = self._folder.manifest.files
            self.total_bytes = sum(map(self._folder.size_bytes, files))
            if self._server.core is None and not tolerates_damage and self._folder.manifest.increments:
                self._check_end()
            for file in files:
                if not self.is_partial:
                    yield from self._load(file, is_last=file is files[-1])
            yield from self._check_unlisted()
        except (AofFolderError, LoadError) as error:
            self._clear()
            raise LoadError(str(error)) from error
        except OSError as error:
            self._clear()
            name = error.filename or f"in {self._server.options.appenddirname}"
            raise LoadError(
                f"Fatal error: can't open the append log file {name} for reading: {error.strerror}"
                + (f". {self.advice()}" if isinstance(error, FileNotFoundError) else "")
            ) from error
        if not files:
            return
        # A killed process may have left writes or a manifest unsynced, and from now on they count as durable.
        with contextlib.suppress(OSError):
            self._files.sync(self._folder.path(files[-1].name))
            self._files.sync_folder(".")
        if self.damage:
            self._log("warning", f"{self.damage}. An intact copy on another node makes that unnecessary.")
        self.has_loaded = True
        self._server.dirty = 0
        seconds = (self._world.now_ms() - started_ms) / 1000
        self._log("notice", f"DB loaded from append only file: {seconds:.3f} seconds")

    def verified_end(self) -> tuple[Trailer, Trailer] | None:
        """Returns the last trailer and the last checkpoint, if they describe the loaded data exactly."""
        if self.damage or not (self.position.id and self._folder.manifest.increments):
            return None
        file = self._folder.manifest.increments[-1]
        path, trailer = self._folder.path(file.name), self._trailer
        if self._has_unchecked_rdb:
            self._log("notice", "Without rdbchecksum, the AOF's base file allows no partial resync.")
        elif trailer is None or trailer.end != self._folder.size_bytes(file):
            self._log("notice", "The AOF does not end with a checksum, so it allows no partial resync.")
        elif checkpoint := last_checkpoint(self._files, path, trailer):
            return trailer, checkpoint
        return None

    def _check_end(self) -> None:
        """Raises LoadError if fsynced writes are gone. A crash or power cut cannot cause that."""
        folder = self._folder
        paths = [folder.path(each.name) for each in folder.manifest.files]
        missing = missing_bytes(self._files, folder.path(folder.prefix + SUFFIX), paths)
        if missing and self._is_rolled_back(paths[-1]):
            self._log("warning", f"{paths[-1]} has been rolled back by at least {missing} bytes.")
        elif missing:
            raise LoadError(
                f"{paths[-1]} lacks at least {missing} bytes that were fsynced. Copy the whole file again, "
                "or accept the loss of those writes, which is right for a backup of a running node. "
                + self.advice()
            )

    def _is_rolled_back(self, path: str) -> bool:
        """redis-check-aof cuts a file just before a timestamp, where a bad copy hardly ever ends."""
        size_bytes = self._files.size_bytes(path) or 0
        end = self._files.read_range(path, max(0, size_bytes - ANNOTATION_BYTES_MAX), size_bytes)
        return self._server.options.aof_timestamp_enabled and bool(re.search(rb"(^|\n)#.*\r\n\Z", end))

    def _clear(self) -> None:
        for database in self._server.databases:
            database.clear()

    def advice(self) -> str:
        """Names the repair. Its path is absolute, because the operator's directory is seldom `dir`."""
        path = self._folder.path(f"{self._folder.prefix}.manifest")
        command = f"starling check-aof --fix {shlex.quote(f'{self._server.options.dir}/{path}')}"
        return f"To repair the AOF, or to keep a deliberate edit, run `{command}`. Or restore a backup"

    def _load(self, file: AofFile, *, is_last: bool) -> Work:
        started_ms = self._world.now_ms()
        self._engine.restart_replay()
        path = self._folder.path(file.name)
        data = bytes_of(self._files, path, self._folder.size_bytes(file))
        is_base = file is self._folder.manifest.base
        if is_base and file.name != self._folder.prefix:  # A rewrite fsyncs the whole file.
            data = data._replace(synced_bytes=data.size_bytes)
        start = yield from self._load_rdb(file, self._files.read_parts(path, PART_BYTES))
        always_syncs = self._server.options.appendfsync == "always"
        verdict = yield from examine_file(self._world, path, data, start, self.crc, always_syncs=always_syncs)
        self._judge(file, verdict, is_last=is_last)
        end = yield from self._replay(file, data, start, verdict.good_bytes)
        if end < verdict.good_bytes and not self.is_partial:  # A checksum has followed the torn part.
            verdict = yield from examine(data.prefix(end), start, self.crc)
            verdict.error, verdict.is_torn = CorruptAof(end, "MULTI without EXEC"), True
            self._judge(file, verdict, is_last=is_last)
        if self.damage:
            self._doubt_position(data.size_bytes - end)
        if verdict.is_torn and not self.is_partial:
            if verdict.good_bytes < (data.synced_bytes or 0):  # The next start must not miss that part.
                self._files.remove(self._folder.path(self._folder.prefix + SUFFIX))
                self._folder.sync()
            cut_tail(self._files, self._log, path, data, verdict)
        mark_at = end - len(REPAIRED + checksum_line(0))
        self.crc, self.is_repaired = verdict.crc, data.read(max(0, mark_at), end).startswith(REPAIRED)
        self._finished_files_bytes += data.size_bytes
        if data.size_bytes:
            kind = "base" if is_base else "incr"
            seconds = (self._world.now_ms() - started_ms) / 1000
            self._log("notice", f"DB loaded from {kind} file {file.name}: {seconds:.3f} seconds")

    def _judge(self, file: AofFile, verdict: Verdict, *, is_last: bool) -> None:
        """Raises LoadError unless the good part of the file may be loaded."""
        where = f"{file.name}: {verdict.error}. {self.advice()}"
        if verdict.error and not verdict.is_torn:
            self.damage, self.is_partial = f"Bad file format reading the append only file {where}", True
        elif verdict.changed:
            self.damage = (
                f"Wrong AOF checksum in {file.name} at offset {verdict.changed.end}: the files were edited "
                f"or are damaged. {self.advice()}"
            )
        if self.damage and not self._tolerates_damage:
            raise LoadError(self.damage)
        if verdict.is_torn and not is_last:
            raise LoadError(f"Fatal error: the truncated file is not the last file: {where}")
        if verdict.is_torn and not self._server.options.aof_load_truncated:
            raise LoadError(
                f"Unexpected end of file reading the append only file {where}. Alternatively, set "
                "'aof-load-truncated yes' and restart the server."
            )

    def _doubt_position(self, unread_bytes: int) -> None:
        """Corrects the position of damaged files for the comparison with an intact copy."""
        position, trailer = self.position, self._trailer
        if self.is_partial:  # A copy that has only the loaded part must not seem to have everything.
            self.position = Position(position.id, position.offset + unread_bytes, position.ancestors)
        elif trailer and position.offset == trailer.offset:
            # PINGs after the last write must not make this copy seem newer.
            ancestors = up_to(position.ancestors, trailer.data_offset)
            self.position = Position(position.id, trailer.data_offset, ancestors)

    def _check_unlisted(self) -> Work:
        """Raises LoadError if the manifest has lost its incremental file, as by a cut or a changed byte."""
        manifest = self._folder.manifest
        if manifest.base is None or manifest.increments:
            return
        numbers = range(
            max(1, manifest.base_sequence - _UNLISTED_TRIED), manifest.base_sequence + _UNLISTED_TRIED
        )
        for name in (f"{self._folder.prefix}.{number}.incr.aof" for number in numbers):
            size_bytes = self._files.size_bytes(path := self._folder.path(name))
            if size_bytes and (yield from continues(bytes_of(self._files, path, size_bytes), self.crc)):
                raise LoadError(
                    f"The AOF manifest does not list {name}, which has the writes after the base file. "
                    f"To start without them, move that file away. {self.advice()}"
                )

    def _load_rdb(self, file: AofFile, parts: Iterator[bytes]) -> Generator[bool, None, int]:
        """Loads any RDB preamble, and returns the offset of its end."""
        part = next(parts, b"")
        if not part.startswith(MAGICS):
            return 0
        is_base = file is self._folder.manifest.base
        self._log("notice", f"Reading RDB {'base file' if is_base else 'preamble'} on AOF loading...")
        # Load expired keys too, because the commands that follow ran while those keys still existed.
        options = self._server.options
        loader = dump.Loader(
            self._server.databases,
            [],
            limits=options,
            checksum=self._server.verifies_checksums,
            relaxed=self._server.accepts_unknown_rdb,
        )
        try:
            while part:
                loader.feed(part)
                yield from self._steps(loader)
                part = b"" if loader.is_done else next(parts, b"")
            loader.end()
            yield from self._steps(loader)
        except CorruptFile as error:
            raise LoadError(
                f"Error reading the RDB preamble of the AOF file {file.name}, AOF loading aborted: {error}. "
                + self.advice()
            ) from error
        finish_rdb(self._server, self._log, loader)
        # A snapshot that was renamed to an AOF has no annotations, but records its own position.
        self.position = parse_position(loader.aux.get(AUX_FIELD, b""))
        path, end = self._folder.path(file.name), loader.offset
        checksum = self._files.read_range(path, end - _RDB_CHECKSUM_BYTES, end)
        self._has_unchecked_rdb |= not (self._server.verifies_checksums and any(checksum))
        self.crc = crc_after_rdb(loader.aux.get(SEED_FIELD, b""), checksum)
        self._log("notice", "RDB is base AOF")
        if loader.rest():
            self._log("notice", "Reading the remaining AOF tail...")
        return loader.offset

    def _steps(self, loader: dump.Loader) -> Work:
        self.aux = loader.aux
        for _ in slowed(loader, self._world, self._server.options):
            self.loaded_bytes = self._finished_files_bytes + loader.offset
            yield True

    def _replay(self, file: AofFile, data: AofBytes, start: int, end: int) -> Generator[bool, None, int]:
        """Replays a part of the file, and returns the end of the last whole command or transaction."""
        delay_us = self._server.options.key_load_delay
        reader = AofReader(start)
        replay = AofReplay(self._server, self._engine, file.name, reader, self.position)
        try:
            for part in data.parts(start, end):
                reader.feed(part)
                while count := replay.step():
                    pause(self._world, count, delay_us)
                    self.loaded_bytes = self._finished_files_bytes + reader.position
                    yield True
        except (CorruptAof, LoadError) as error:
            if self.damage:
                self.is_partial = True
            elif isinstance(error, LoadError):
                raise
            else:
                raise LoadError(
                    f"Bad file format reading the append only file {file.name}: {error}"
                ) from error
        self.position, self._trailer = replay.position, replay.last_trailer
        return replay.intact_bytes
