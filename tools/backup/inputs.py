"""The files of a restore: finds them, and yields the keys that are to be restored."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import TypeAlias

from starling.protocol.aof_manifest import CorruptManifest, parse_manifest
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.errors import UnsupportedKey
from starling.protocol.rdb.file_records import AuxField, FunctionLibrary, KeyRecord
from starling.protocol.search_definitions import AUX_FIELD, NO_DEFINITIONS, Definitions
from starling.tools.admin.client import AdminError
from starling.tools.backup import manifest
from starling.tools.backup.large_key import LargeKey
from starling.tools.backup.layout import ALL_SLOTS
from starling.tools.backup.manifest import Manifest, ShardEntry, read_manifest
from starling.tools.backup.rdb_file import RdbFile

Key: TypeAlias = KeyRecord | LargeKey | UnsupportedKey
AOF_ADVICE = "To restore an AOF, start a node from it and back up that node"


@dataclass
class InputFile:
    """An RDB file, with its entry if it belongs to a backup."""

    rdb: RdbFile
    entry: ShardEntry | None = None
    owned: frozenset[int] | None = None
    """The slots of the shard that has just sent the file, if it belongs to no backup."""

    @property
    def slots(self) -> frozenset[int]:
        """The slots whose keys count. A shard may also hold outdated keys of slots that it does not own."""
        if self.entry is None:
            return self.owned or ALL_SLOTS
        return frozenset(slot for first, last in self.entry.slots for slot in range(first, last + 1))

    @property
    def lacks_aof_increments(self) -> bool:
        """Whether this is the base file of an AOF whose incremental files hold later writes."""
        path = self.rdb.path
        for listing in path.parent.glob("*.manifest"):
            with suppress(OSError, CorruptManifest):
                aof = parse_manifest(listing.read_bytes())
                if aof.base is not None and aof.base.name == path.name:
                    return any((path.parent / each.name).stat().st_size for each in aof.increments)
        return False

    def definitions(self) -> Definitions:
        """Raises AdminError if the definitions of the search indexes are damaged."""
        if self.entry is not None and self.entry.indexes:
            return Definitions(
                [[arg.encode(errors="surrogateescape") for arg in each] for each in self.entry.indexes]
            )
        for part in self.rdb.parts():
            if not isinstance(part, AuxField):
                break
            if part.name == AUX_FIELD:
                try:
                    return Definitions.decode(part.value)
                except ValueError as error:
                    raise AdminError(f"{self.rdb.path}: {error}") from error
        return NO_DEFINITIONS

    def check(self) -> None:
        """Raises AdminError if the file's size or checksums are wrong."""
        path, entry = self.rdb.path, self.entry
        if entry is not None and self.rdb.size != entry.bytes:
            raise AdminError(f"{path} is damaged: it has {self.rdb.size} bytes instead of {entry.bytes}")
        sha256 = self.rdb.checked_sha256()
        if entry is not None and sha256 != entry.sha256:
            raise AdminError(f"{path} is damaged: its SHA-256 checksum differs from the manifest's")


class Inputs:
    """The files that the command line names. `database`, if set, selects one database of theirs."""

    def __init__(self, paths: Sequence[Path], database: int | None) -> None:
        self.manifests: dict[Path, Manifest] = {}
        """The manifests of the backups that were named as a whole."""
        files = [file for path in paths for file in self._expand(path)]
        self.files = [*{file.rdb.path.resolve(): file for file in files}.values()]
        self.total_bytes = sum(file.rdb.size for file in self.files)
        self.database = database
        self.current = self.files[0]
        """The file that is being read."""
        self.stray_key: tuple[InputFile, bytes] | None = None
        """A key that was left out because its shard does not own the slot."""
        self._done_bytes = 0

    def _expand(self, path: Path) -> list[InputFile]:
        if not path.exists():
            raise AdminError(f"{path} does not exist")
        if path.is_dir() or path.name == manifest.NAME:
            return self._backup(path if path.is_dir() else path.parent)
        if path.suffix == ".partial":
            raise AdminError(f"{path} belongs to an unfinished backup")
        beside = path.with_name(manifest.NAME)
        is_shard = path.name.startswith("shard-") and beside.exists()
        entries = read_manifest(beside).shards if is_shard else []
        name = path.name.removesuffix(".gz")
        return [InputFile(RdbFile(path), next((each for each in entries if each.file == name), None))]

    def _backup(self, folder: Path) -> list[InputFile]:
        if not (folder / manifest.NAME).exists():
            if any(folder.glob("*.aof.manifest")):
                raise AdminError(f"{folder} holds an AOF. {AOF_ADVICE}")
            raise AdminError(
                f"{folder} is not a complete backup: it has no {manifest.NAME}. "
                "To load other RDB files, name the files themselves"
            )
        content = self.manifests[folder] = read_manifest(folder / manifest.NAME)
        paths = [_shard_file(folder, entry) for entry in content.shards]
        return [InputFile(RdbFile(path), entry) for path, entry in zip(paths, content.shards, strict=True)]

    @property
    def may_overlap(self) -> bool:
        """Whether a key may occur twice. The files of one backup have disjoint slots."""
        if any(file.entry is None and file.owned is None for file in self.files):
            return True
        slots = [file.slots for file in self.files]
        return sum(map(len, slots)) > len(frozenset().union(*slots))

    @property
    def done_bytes(self) -> int:
        """How far the current pass over the files has come."""
        return self._done_bytes + self.current.rdb.offset

    def index_requests(self) -> list[list[bytes]]:
        """Returns the requests that create the search indexes, which cover only database 0.

        Of one cluster's shards, only the newest definitions count: older ones may have a dropped index.
        """
        by_source: dict[object, list[Definitions]] = {}
        for file in () if self.database else self.files:
            definitions = file.definitions()
            loose = definitions.stamp.change_ids[:1] or file.rdb.path
            source = file.rdb.path.parent if file.entry or file.owned else loose
            by_source.setdefault(source, []).append(definitions)
        newest = (max(found, key=lambda each: each.version) for found in by_source.values())
        return [*{tuple(request): request for each in newest for request in each.requests}.values()]

    def keys(
        self, file: InputFile, on_library: Callable[[bytes], None] = lambda _: None
    ) -> Iterator[tuple[int, Key]]:
        """Yields a file's keys with their slots, and passes the code of its libraries to `on_library`."""
        self.current, slots = file, file.slots
        self._done_bytes = sum(each.rdb.size for each in self.files[: self.files.index(file)])
        for part in file.rdb.parts():
            if type(part) is KeyRecord or isinstance(part, (LargeKey, UnsupportedKey)):
                if (slot := key_slot(part.key)) in slots:
                    yield slot, part
                else:
                    self.stray_key = file, part.key
            elif isinstance(part, FunctionLibrary):
                on_library(part.code)

    def all_keys(self) -> Iterator[tuple[int, Key]]:
        """Yields the keys of all files. A key's number is its position here, counted from 1."""
        return chain.from_iterable(map(self.keys, self.files))

    def selected_keys(self, skipped: Iterator[int]) -> Iterator[tuple[int, Key]]:
        """Yields the keys of the selected database, except those with the ascending `skipped` numbers."""
        first_skipped = next(skipped, 0)
        if not first_skipped and self.database is None:
            return self.all_keys()
        return self._filtered(first_skipped, skipped)

    def _filtered(self, next_skipped: int, skipped: Iterator[int]) -> Iterator[tuple[int, Key]]:
        for number, (slot, key) in enumerate(self.all_keys(), 1):
            if number == next_skipped:
                next_skipped = next(skipped, 0)
            elif self.database is None:
                yield slot, key
            elif key.database == self.database:
                key.database = 0
                yield slot, key


def _shard_file(folder: Path, entry: ShardEntry) -> Path:
    """Returns a file of a backup, which may have been gzipped since."""
    for path in (folder / entry.file, folder / f"{entry.file}.gz"):
        if path.exists():
            return path
    raise AdminError(f"{folder} is not a complete backup: {entry.file} is missing")
