"""Loads the AOF by replaying its base file and incremental files.

A crash can leave a partial command or transaction at the end of the last file, and a power cut can leave
zeros in place of any data that was not fsynced. That part was never acknowledged as durable, so it is
truncated (aof-load-truncated). On any other corruption the node refuses to start and changes no file.
"""

from __future__ import annotations

import contextlib
from collections.abc import Generator, Iterable, Iterator
from itertools import chain
from zlib import crc32

from starling.cluster.engine.engine import Engine
from starling.cluster.node.persistence.aof_folder import AofFolder, AofFolderError
from starling.cluster.node.persistence.aof_replay import AofReplay
from starling.cluster.node.persistence.aof_verify import (
    TornBatch,
    find_torn_batch,
    last_checkpoint,
    sum_commands,
    sum_range,
)
from starling.cluster.node.persistence.delays import pause, slowed
from starling.cluster.node.persistence.loading import LoadError, Work, finish_rdb
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.store import dump
from starling.protocol.aof import ANNOTATION_BYTES_MAX, AofReader, CorruptAof
from starling.protocol.aof_manifest import AofFile
from starling.protocol.aof_trailers import SEED_FIELD, Trailer
from starling.protocol.history import up_to
from starling.protocol.integers import parse_integer
from starling.protocol.position import AUX_FIELD, Position, parse_position
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.versions import MAGICS

PART_BYTES = 256 * 1024
_SECTOR_BYTES = 512
_RDB_CHECKSUM_BYTES = 8


class Truncated(Exception):
    """A file ends inside a command or transaction. `offset` is where the incomplete part starts."""

    def __init__(self, offset: int, reason: str, *, has_later_data: bool = False) -> None:
        super().__init__(reason)
        self.has_later_data = has_later_data
        self.offset = offset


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
        self.is_damaged = False
        """Whether the loaded files have a wrong checksum."""
        self.crc = 0
        """The checksum of the loaded files."""
        self.total_bytes = 0
        self.loaded_bytes = 0
        self.aux: dict[bytes, bytes] = {}

    def load(self) -> Work:
        """A generator that loads all AOF files, yielding often so that clients can be answered in between.
        Afterwards `has_loaded` says whether there were any files. On LoadError the databases are left empty.
        """
        started_ms = self._world.now_ms()
        self.is_damaged = self.has_loaded = self._has_unchecked_rdb = False
        self.position = Position()
        self._finished_files_bytes = self.crc = 0
        try:
            self._folder.read()
            files = self._folder.manifest.files
            self.total_bytes = sum(map(self._folder.size_bytes, files))
            for file in files:
                yield from self._load(file, is_last=file is files[-1])
        except (AofFolderError, LoadError) as error:
            self._clear()
            raise LoadError(str(error)) from error
        except OSError as error:
            self._clear()
            raise LoadError(
                f"Fatal error: can't open the append log file {error.filename} for reading: {error.strerror}"
            ) from error
        if not files:
            return
        # A killed process may have left writes or a manifest unsynced, and from now on they count as durable.
        with contextlib.suppress(OSError):
            self._files.sync(self._folder.path(files[-1].name))
            self._files.sync_folder(".")
        if self.is_damaged:
            self._log(
                "warning",
                "Wrong AOF checksum: the files were edited or are damaged. They are loaded as they are, "
                "but allow no partial resync. In a cluster, an intact copy replaces them.",
            )
        self.has_loaded = True
        self._server.dirty = 0
        seconds = (self._world.now_ms() - started_ms) / 1000
        self._log("notice", f"DB loaded from append only file: {seconds:.3f} seconds")

    def verified_end(self) -> tuple[Trailer, Trailer] | None:
        """Returns the last trailer and the last checkpoint, if they describe the loaded data exactly."""
        if self.is_damaged or not (self.position.id and self._folder.manifest.increments):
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

    def _clear(self) -> None:
        for database in self._server.databases:
            database.clear()

    def _load(self, file: AofFile, *, is_last: bool) -> Work:
        started_ms = self._world.now_ms()
        self._engine.restart_replay()
        path, size, position = self._folder.path(file.name), self._folder.size_bytes(file), 0
        is_base = file is self._folder.manifest.base
        torn = find_torn_batch(self._files, path, size) if is_last and not is_base else None
        try:
            parts = self._files.read_parts(path, PART_BYTES)
            position, rest = yield from self._load_rdb(file, parts)
            yield from self._load_commands(file, position, chain([rest], parts), size, torn)
        except Truncated as error:
            self._end_truncated(file, error, is_last=is_last)
        except CorruptAof as error:
            raise LoadError(
                f"Bad file format reading the append only file {file.name}: {error}: make a backup of your "
                f"AOF file, then use starling check-aof --fix {self._folder.prefix}.manifest"
            ) from error
        # Whatever follows the last trailer, such as a torn write, must not hide damage before it.
        if not is_base and (trailer := self._trailer) and trailer.end <= self._folder.size_bytes(file):
            self.crc = yield from sum_range(self._files, path, position, trailer.end, self.crc)
            self.is_damaged, position = trailer.crc != self.crc, trailer.end
            if self.is_damaged and self.position.offset == trailer.offset:
                # PINGs after the last write must not make this copy seem newer than an intact one.
                ancestors = up_to(self.position.ancestors, trailer.data_offset)
                self.position = Position(self.position.id, trailer.data_offset, ancestors)
        self.crc = yield from sum_commands(self._files, path, position, self.crc, is_base=is_base)
        self._finished_files_bytes += size
        if size:
            kind = "base" if is_base else "incr"
            seconds = (self._world.now_ms() - started_ms) / 1000
            self._log("notice", f"DB loaded from {kind} file {file.name}: {seconds:.3f} seconds")

    def _load_rdb(self, file: AofFile, parts: Iterator[bytes]) -> Generator[bool, None, tuple[int, bytes]]:
        """Loads any RDB preamble. Returns the offset of its end, and the bytes already read past that."""
        part = next(parts, b"")
        if not part.startswith(MAGICS):
            return 0, part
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
                f"Error reading the RDB preamble of the AOF file {file.name}, AOF loading aborted: {error}"
            ) from error
        finish_rdb(self._server, self._log, loader)
        # A snapshot that was renamed to an AOF has no annotations, but records its own position.
        self.position = parse_position(loader.aux.get(AUX_FIELD, b""))
        seed = parse_integer(loader.aux.get(SEED_FIELD, b""))
        path, end = self._folder.path(file.name), loader.offset
        checksum = self._files.read_range(path, end - _RDB_CHECKSUM_BYTES, end)
        self._has_unchecked_rdb |= not (self._server.verifies_checksums and any(checksum))
        self.crc = (crc32(checksum) if seed is None else seed) & 0xFFFFFFFF
        self._log("notice", "RDB is base AOF")
        rest = loader.rest()
        if rest:
            self._log("notice", "Reading the remaining AOF tail...")
        return loader.offset, rest

    def _steps(self, loader: dump.Loader) -> Work:
        self.aux = loader.aux
        for _ in slowed(loader, self._world, self._server.options):
            self.loaded_bytes = self._finished_files_bytes + loader.offset
            yield True

    def _load_commands(
        self, file: AofFile, position: int, parts: Iterable[bytes], size: int, torn: TornBatch | None
    ) -> Work:
        """Replays the commands that start at `position`. Raises Truncated, CorruptAof or LoadError."""
        delay_us = self._server.options.key_load_delay
        reader = AofReader(position)
        replay = AofReplay(self._server, self._engine, file.name, reader, self.position)
        try:
            for part in _split(parts, torn.start - position) if torn else parts:
                reader.feed(part)
                while count := replay.step():
                    pause(self._world, count, delay_us)
                    self.loaded_bytes = self._finished_files_bytes + reader.position
                    yield True
                if torn and replay.intact_bytes == replay.trailer_end == torn.start:
                    break
        except CorruptAof as error:
            raise self._classify(file, error, replay.intact_bytes) from None
        finally:
            self.position, self._trailer = replay.position, replay.last_trailer
        if torn and replay.intact_bytes == replay.trailer_end == torn.start:
            if torn.damage:
                raise self._classify(file, torn.damage, torn.start)
            raise Truncated(torn.start, "incomplete write")
        if replay.multi_offset is not None:
            self._log("warning", f"Revert incomplete MULTI/EXEC transaction from AOF file {file.name}")
            raise Truncated(replay.multi_offset, "MULTI without EXEC")
        if reader.position < size:
            raise Truncated(reader.position, "incomplete command")

    def _classify(self, file: AofFile, error: CorruptAof, intact_bytes: int) -> CorruptAof | Truncated:
        """Returns Truncated if a power cut explains the invalid bytes, and otherwise `error`."""
        path = self._folder.path(file.name)
        synced_bytes = self._files.synced_bytes(path)
        if file is self._folder.manifest.base and file.name != self._folder.prefix:
            return error  # A rewrite fsyncs the whole file.
        parts = self._parts_from(path, error.offset)
        head = next(parts, b"") + next(parts, b"")
        zeros_at = head[:ANNOTATION_BYTES_MAX].partition(b"\r\n")[0].find(0)
        if zeros_at < 0 or error.offset + zeros_at < (synced_bytes or 0):
            return error
        has_later_data = any(part.strip(b"\0") for part in chain([head[zeros_at:]], parts))
        # Sectors reach the disk in any order. But without a known fsynced size, a hole may be anywhere.
        to_sector_end = _SECTOR_BYTES - (error.offset + zeros_at) % _SECTOR_BYTES
        if has_later_data and (synced_bytes is None or any(head[zeros_at : zeros_at + to_sector_end])):
            return error
        return Truncated(intact_bytes, "zeros in place of unsynced data", has_later_data=has_later_data)

    def _parts_from(self, path: str, offset: int) -> Iterator[bytes]:
        for part in self._files.read_parts(path, PART_BYTES):
            if offset < len(part):
                yield part[max(0, offset) :]
            offset -= len(part)

    def _end_truncated(self, file: AofFile, error: Truncated, *, is_last: bool) -> None:
        """Truncates the last file's incomplete end if aof-load-truncated allows, or raises LoadError."""
        where = f"{file.name}: {error} at offset {error.offset}"
        if not is_last:
            raise LoadError(f"Fatal error: the truncated file is not the last file: {where}")
        if not self._server.options.aof_load_truncated:
            raise LoadError(
                f"Unexpected end of file reading the append only file {where}. You can: 1) Make a backup of "
                f"your AOF file, then use starling check-aof --fix {self._folder.prefix}.manifest. "
                "2) Alternatively you can set the 'aof-load-truncated' configuration option to yes and "
                "restart the server."
            )
        self._log("warning", f"!!! Warning: short read while loading the AOF file {file.name}!!!")
        self._log("warning", f"Truncating the AOF {file.name} at offset {error.offset}")
        path = self._folder.path(file.name)
        if error.has_later_data:
            self._files.write_atomically(f"{path}.cut", self._parts_from(path, error.offset))
            self._log("warning", f"The AOF has {error}. The rest of the file is kept as {file.name}.cut")
        self._files.truncate(path, error.offset)
        self._log("warning", f"AOF {file.name} loaded anyway because aof-load-truncated is enabled")


def _split(parts: Iterable[bytes], count: int) -> Iterator[bytes]:
    """Yields the same bytes, with a part that ends after the first `count`."""
    for part in parts:
        yield from (part[:count], part[count:]) if 0 <= count < len(part) else (part,)
        count -= len(part)
