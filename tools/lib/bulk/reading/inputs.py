"""The files of a restore: finds them, and yields the keys that are to be restored."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain
from pathlib import Path
from typing import NamedTuple, TypeAlias

from starling.protocol import slot_records
from starling.protocol.aof_manifest import CorruptManifest, parse_manifest
from starling.protocol.glob import matcher
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.errors import UnsupportedKey
from starling.protocol.rdb.file_records import AuxField, FunctionLibrary, KeyRecord
from starling.protocol.rdb.records import FIELD_EXPIRY_MAX_MS, HashRecord, Record
from starling.protocol.search_definitions import AUX_FIELD, NO_DEFINITIONS, Definitions
from starling.protocol.slot_records import DatabaseKey
from starling.protocol.spread import ALL_SPREAD, HOME_SLOT, NONE_SPREAD, Spread
from starling.tools.lib.bulk.indexes.definitions import merged
from starling.tools.lib.bulk.reading import shared_state
from starling.tools.lib.bulk.reading.large_key import LargeKey
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import ALL_SLOTS, from_ranges, show_slots
from starling.tools.lib.nodes.spread import is_mixed, slot_in
from starling.tools.lib.settings.state import Entries
from starling.tools.lib.storage import manifest
from starling.tools.lib.storage.manifest import Manifest, ShardEntry, read_manifest

Key: TypeAlias = KeyRecord | LargeKey | UnsupportedKey
AOF_ADVICE = "To restore an AOF, start a node from it and back up that node"
_EXPIRY_MAX_MS = (1 << 63) - 1


@dataclass
class InputFile:
    """An RDB file, with its entry if it belongs to a backup."""

    rdb: RdbFile
    entry: ShardEntry | None = None
    owned: frozenset[int] | None = None
    """The slots of the shard that has just sent the file, if it belongs to no backup."""
    backup_files: int = 0
    """How many files its backup has."""
    skipped: Container[DatabaseKey] = ()
    """The keys to leave out."""
    skipped_libraries: Container[bytes] = ()
    """The code of the function libraries to leave out."""
    point_ms: int = 0
    """The time of its data, if that is not when the file was written."""
    shift_ms: int = 0
    """What to add to the expiry of each key and hash field."""
    spread: Spread = NONE_SPREAD
    """That of its cluster. The keys of a whole database count only if `slots` has the home slot."""

    def time_ms(self) -> int:
        """Returns the time of its data. Raises AdminError."""
        if self.point_ms:
            return self.point_ms
        if not (created := self._aux_field(b"ctime")).isdigit():
            raise AdminError(f"{self.rdb.path} does not say when it was written")
        return int(created) * 1000

    def saved_spread(self) -> Spread:
        """Returns the spread databases that the node has recorded in the file."""
        with suppress(AdminError, ValueError):  # The survey reports a damaged file.
            if saved := slot_records.decode(self._aux_field(slot_records.RDB_FIELD)).spread:
                return saved.spread
        return ALL_SPREAD

    def _aux_field(self, name: bytes) -> bytes:
        for part in self.rdb.parts():
            if not isinstance(part, AuxField):
                break
            if part.name == name:
                return part.value
        return b""

    @property
    def slots(self) -> frozenset[int]:
        """The slots whose keys count. A shard may also hold outdated keys of slots that it does not own."""
        if self.entry is None:
            return ALL_SLOTS if self.owned is None else self.owned
        return from_ranges(self.entry.slots)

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
            return Definitions(self.entry.index_requests())
        try:
            return Definitions.decode(value) if (value := self._aux_field(AUX_FIELD)) else NO_DEFINITIONS
        except ValueError as error:
            raise AdminError(f"{self.rdb.path}: {error}") from error

    def check(self) -> None:
        """Raises AdminError if the file's size or checksums are wrong."""
        path, entry = self.rdb.path, self.entry
        if entry is None:
            self.rdb.check()
        elif self.rdb.size != entry.bytes:
            raise AdminError(f"{path} is damaged: it has {self.rdb.size} bytes instead of {entry.bytes}")
        elif self.rdb.checked_sha256() != entry.sha256:
            raise AdminError(f"{path} is damaged: its SHA-256 checksum differs from the manifest's")


class SlotFilter(NamedTuple):
    """Selects the keys that a cluster with this `spread` has in these `slots`."""

    slots: frozenset[int]
    spread: Spread = NONE_SPREAD
    is_fixed: bool = False
    """Unless this is set, a file's own spread databases count, if it has any."""

    def spread_for(self, source: Spread) -> Spread:
        return source if source and not self.is_fixed else self.spread

    def needed_slots(self, source: Spread) -> frozenset[int]:
        """Returns the slots in which a cluster with the `source` databases has those keys."""
        if (spread := self.spread_for(source)) == source or not (is_mixed(spread) or is_mixed(source)):
            return self.slots
        return ALL_SLOTS if HOME_SLOT in self.slots else self.slots | {HOME_SLOT}


class IndexSource(NamedTuple):
    """The definitions in some `files` of one cluster or server. `backup_files` is 0 without a manifest."""

    definitions: Definitions
    files: int
    backup_files: int

    def lacks_shards(self, target_shards: int) -> bool:
        """Without a manifest, a sharded cluster is taken to have as many shards as the target."""
        return self.files < (self.backup_files or (target_shards if self.definitions.stamp.origin else 0))


class Inputs:
    """The files that the command line names, or the InputFile of each shard of one cluster.

    `database`, if set, selects one database of theirs. `patterns` select keys, and leave out functions and
    indexes, as `slots` do. `shared` has the users and settings that belong to files without a manifest.
    """

    def __init__(
        self,
        sources: Sequence[Path | InputFile],
        database: int | None,
        patterns: Sequence[bytes] = (),
        shared: Entries | None = None,
        slots: SlotFilter | None = None,
    ) -> None:
        self.manifests: dict[Path, Manifest] = {}
        """The manifests of the backups that were named as a whole."""
        files: list[InputFile] = []
        for each in sources:
            files += (
                self._expand(each) if isinstance(each, Path) else [replace(each, backup_files=len(sources))]
            )
        self.files = [*{file.rdb.path.resolve(): file for file in files}.values()]
        self.slots = slots
        if slots is not None:
            needed = frozenset().union(*(slots.needed_slots(file.spread) for file in self.files))
            if absent := needed.difference(*(file.slots for file in self.files)):
                raise AdminError(f"the files lack the slots {show_slots(absent)}")
            self.files = [file for file in self.files if file.slots & needed]
        self.total_bytes = sum(file.rdb.size for file in self.files)
        self.database = database
        self.patterns = patterns or ([b"*"] if slots else [])
        self.matches = any_matcher(patterns)
        self._shared = shared or {}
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
        if is_shard:
            content = read_manifest(beside)
            for entry in content.shards:
                if entry.file == path.name.removesuffix(".gz"):
                    return [_of_backup(path, entry, content)]
        return [InputFile(RdbFile(path))]

    def _backup(self, folder: Path) -> list[InputFile]:
        if not (folder / manifest.NAME).exists():
            if any(folder.glob("*.aof.manifest")):
                raise AdminError(f"{folder} holds an AOF. {AOF_ADVICE}")
            raise AdminError(
                f"{folder} is not a complete backup: it has no {manifest.NAME}. "
                "To load other RDB files, name the files themselves"
            )
        content = self.manifests[folder] = read_manifest(folder / manifest.NAME)
        return [_of_backup(_shard_file(folder, entry), entry, content) for entry in content.shards]

    @property
    def has_shared(self) -> bool:
        return bool(self._shared) or any(each.shared_sha256 for each in self.manifests.values())

    def shared_entries(self) -> Entries:
        """Returns the users and settings. Raises AdminError if they are damaged."""
        entries = shared_state.portable(self._shared)
        for folder, each in self.manifests.items():
            if each.shared_sha256:
                entries |= shared_state.load(folder, each.shared_sha256)
        return entries

    @property
    def may_overlap(self) -> bool:
        """Whether a key may occur twice. The files of one backup have disjoint slots."""
        if any(file.entry is None and file.owned is None for file in self.files):
            return True
        slots = [file.slots for file in self.files]
        spreads = {file.spread for file in self.files}
        return len(spreads) > 1 or sum(map(len, slots)) > len(frozenset().union(*slots))

    @property
    def done_bytes(self) -> int:
        """How far the current pass over the files has come."""
        return self._done_bytes + self.current.rdb.offset

    def index_sources(self) -> list[IndexSource]:
        """Returns the definitions of each backup, cluster or server. Indexes cover only database 0.

        Of one cluster's shards, only the newest definitions count: older ones may have a dropped index. If
        database 0 is whole, only those of the home shard do.
        """
        by_source: dict[object, list[tuple[Definitions, InputFile]]] = {}
        sources = []
        for file in () if self.database or self.patterns else self.files:
            if is_mixed(file.spread) and 0 not in file.spread:
                if HOME_SLOT in file.slots:
                    sources.append(IndexSource(file.definitions(), 1, 1))
                continue
            definitions = file.definitions()
            loose = definitions.stamp.origin or file.rdb.path
            source = file.rdb.path.parent if file.entry or file.owned is not None else loose
            by_source.setdefault(source, []).append((definitions, file))
        for found in by_source.values():
            newest, file = max(found, key=lambda each: each[0].version)
            sources.append(IndexSource(newest, len(found), file.backup_files))
        return sources

    def index_requests(self) -> list[list[bytes]]:
        """Returns the requests that create the search indexes of all files."""
        return merged(each.definitions for each in self.index_sources())

    def keys(
        self, file: InputFile, on_library: Callable[[bytes], None] = lambda _: None
    ) -> Iterator[tuple[int, Key]]:
        """Yields a file's keys with their hash slots, and passes its libraries' code to `on_library`."""
        self.current, slots, skipped = file, file.slots, file.skipped
        spread, has_whole = file.spread, is_mixed(file.spread)
        selected = self.slots and self.slots.slots
        selecting = self.slots.spread_for(spread) if self.slots else spread
        self._done_bytes = sum(each.rdb.size for each in self.files[: self.files.index(file)])
        for part in file.rdb.parts():
            if type(part) is KeyRecord or isinstance(part, (LargeKey, UnsupportedKey)):
                slot = key_slot(part.key)
                if (slot_in(spread, part.database, slot) if has_whole else slot) not in slots:
                    self.stray_key = file, part.key
                elif selected and slot_in(selecting, part.database, slot) not in selected:
                    continue
                elif not (skipped and (part.database, part.key) in skipped):
                    if file.shift_ms and not isinstance(part, UnsupportedKey):
                        _shift(part, file.shift_ms)
                    yield slot, part
            elif isinstance(part, FunctionLibrary) and not (
                self.patterns or part.code in file.skipped_libraries
            ):
                on_library(part.code)

    def all_keys(self) -> Iterator[tuple[int, Key]]:
        """Yields the keys of all files. A key's number is its position here, counted from 1."""
        return chain.from_iterable(map(self.keys, self.files))

    def selected_keys(self, skipped: Iterator[int]) -> Iterator[tuple[int, Key]]:
        """Yields the selected keys, except those with the ascending `skipped` numbers."""
        first_skipped = next(skipped, 0)
        if not first_skipped and self.database is None and not self.patterns:
            return self.all_keys()
        return self._filtered(first_skipped, skipped)

    def _filtered(self, next_skipped: int, skipped: Iterator[int]) -> Iterator[tuple[int, Key]]:
        for number, (slot, key) in enumerate(self.all_keys(), 1):
            if number == next_skipped:
                next_skipped = next(skipped, 0)
            elif self.patterns and not self.matches(key.key):
                continue
            elif self.database is None:
                yield slot, key
            elif key.database == self.database:
                key.database = 0
                yield slot, key


def _of_backup(path: Path, entry: ShardEntry, content: Manifest) -> InputFile:
    file = InputFile(RdbFile(path), entry, backup_files=len(content.shards), spread=content.spread)
    # The tool of 2.0 lists no spread databases, and has not counted most keys of the whole ones.
    if content.spread == ALL_SPREAD and is_mixed(saved := file.saved_spread()):
        file.spread, entry.keys = saved, None
    return file


def _shift(key: KeyRecord | LargeKey, shift_ms: int) -> None:
    if key.expire_ms:
        key.expire_ms = min(max(key.expire_ms + shift_ms, 1), _EXPIRY_MAX_MS)
    if isinstance(key, LargeKey):
        key.convert = partial(_shift_fields, shift_ms)
    else:
        key.record = _shift_fields(shift_ms, key.record)


def _shift_fields(shift_ms: int, record: Record) -> Record:
    if type(record) is not HashRecord or not record.expiries:
        return record
    times = {name: min(at_ms + shift_ms, FIELD_EXPIRY_MAX_MS) for name, at_ms in record.expiries.items()}
    return HashRecord(record.fields, record.encoding, times)


def any_matcher(patterns: Sequence[bytes]) -> Callable[[bytes], bool]:
    if not patterns:
        return lambda _: True
    matchers = [*map(matcher, patterns)]
    return matchers[0] if len(matchers) == 1 else lambda key: any(each(key) for each in matchers)


def _shard_file(folder: Path, entry: ShardEntry) -> Path:
    """Returns a file of a backup, which may have been gzipped since."""
    for path in (folder / entry.file, folder / f"{entry.file}.gz"):
        if path.exists():
            return path
    raise AdminError(f"{folder} is not a complete backup: {entry.file} is missing")
