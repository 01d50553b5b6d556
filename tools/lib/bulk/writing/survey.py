"""Reads all files of a restore before anything is written, and finds what the target could not take."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from starling.cluster.store.timeseries.series import TimeSeries
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.errors import CorruptPayload, UnsupportedKey
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import HashRecord, ListRecord, Record, StreamRecord
from starling.protocol.slot_records import DatabaseKey
from starling.tools.lib.bulk.indexes.definitions import Requests
from starling.tools.lib.bulk.reading.inputs import InputFile, Inputs, Key, any_matcher
from starling.tools.lib.bulk.reading.large_key import LargeKey
from starling.tools.lib.bulk.reading.rdb_file import UnreadableFileError
from starling.tools.lib.bulk.writing import values
from starling.tools.lib.bulk.writing.duplicates import Duplicates
from starling.tools.lib.bulk.writing.functions import Libraries, library_name
from starling.tools.lib.bulk.writing.large_values import (
    LARGE_BYTES,
    needs_pieces,
    piece_commands,
    stream_frame,
)
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.console.stages import Findings, Stage
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.spread import is_mixed, slot_in

_KEY_BYTES = 24
"""No server stores a key with less overhead."""
_INTEGER_BYTES = 20
"""A string of up to this length may be stored as an integer."""
_KEPT_BYTES_MAX = 16 << 20
_KEPT_KEY_BYTES = 256


class Survey:
    """What the files hold. Call run() once, and close() when the restore is over."""

    def __init__(self, inputs: Inputs, target: Target) -> None:
        self.keys: dict[int, int] = defaultdict(int)
        """The number of unexpired keys for each database of the target."""
        self.expired = 0
        self.superseded = 0
        """The number of keys that occur again in a later file."""
        self.slot_keys: dict[int, DatabaseKey] = {}
        """One key of each slot that has any. Here and below, whole databases count as the home slot."""
        self.slot_bytes: dict[int, int] = defaultdict(int)
        """The least memory that each slot needs on any server."""
        self.commands: set[str] = set()
        """The commands that write and compare the keys."""
        self.has_large_values = False
        self.largest_bytes = 0
        """The size of the longest string or element."""
        self.libraries: Libraries = {}
        self.ambiguous_libraries: set[str] = set()
        self.indexes: Requests = []
        self.unsupported = Findings()
        self.unfit = Findings()
        """The keys that Starling can read, but that this target cannot hold."""
        self.split_rules = Findings()
        """The time series of spread databases whose compaction rules lead to another slot."""
        self.half_rules = Findings()
        """The time series whose compaction rules lead to or from a key that the patterns leave out."""
        self._matches = any_matcher(inputs.patterns)
        self._inputs = inputs
        self._target = target
        self._duplicates: Duplicates | None = None
        self._number = 0
        self._kept: list[tuple[int, Key]] | None = [] if inputs.patterns else None
        """The keys that match, unless they are too many. They spare the later passes the files."""
        self._kept_bytes = 0

    def close(self) -> None:
        if self._duplicates is not None:
            self._duplicates.close()

    def skipped(self) -> Iterator[int]:
        """Yields the numbers of the keys that a later file supersedes, for Inputs.selected_keys()."""
        return iter(()) if self._duplicates is None else self._duplicates.superseded()

    def selected_keys(self) -> Iterator[tuple[int, Key]]:
        """Yields the keys to restore with their hash slots. Some may be expired or unsupported."""
        if self._kept is None or self.superseded:
            return self._inputs.selected_keys(self.skipped())
        return iter(self._kept)

    def run(self, stage: Stage) -> None:
        """Raises AdminError if a file is damaged."""
        self._duplicates = Duplicates() if self._inputs.may_overlap else None
        for file in self._inputs.files:
            file.rdb.relaxed = self._target.accepts_unknown_rdb
            file.check()
            before = self._number
            try:
                self._read(file, stage)
            except CorruptPayload as error:
                raise UnreadableFileError(file.rdb.path, f"a large value is damaged: {error}") from error
            keys = self._number - before
            if file.entry is not None and not self._inputs.slots and file.entry.keys not in (None, keys):
                raise AdminError(f"{file.rdb.path} has {keys} keys, but the manifest says {file.entry.keys}")
        self.indexes = self._inputs.index_requests()
        if self._duplicates is not None:
            self.superseded = self._duplicates.finish()

    def _read(self, file: InputFile, stage: Stage) -> None:
        patterns, selected, now_ms = self._inputs.patterns, self._inputs.database, self._target.now_ms()
        limit = min(LARGE_BYTES, self._target.reply_limit.size_bytes)
        matches, slot_bytes, commands = self._inputs.matches, self.slot_bytes, self.commands
        spread, has_whole = self._target.spread, is_mixed(self._target.spread)
        for hash_slot, key in self._inputs.keys(file, self._add_library):
            stage.keys = self._number = self._number + 1
            name = key.key
            if selected is not None and key.database != selected:
                continue
            if patterns and not matches(name):
                continue
            string_bytes = limit
            if type(key) is KeyRecord:
                if type(record := key.record) is bytes:
                    string_bytes = len(record)
                elif missing := self._target.missing_type(record):
                    self.unsupported.add(key.database, name, f"{missing}, which the target lacks")
                    continue
            elif isinstance(key, UnsupportedKey):
                self.unsupported.add(key.database, name, key.type_name)
                continue
            elif isinstance(key, LargeKey) and (missing := self._target.missing_type(key.declared_value())):
                self.unsupported.add(key.database, name, f"{missing}, which the target lacks")
                continue
            if key.expire_ms and key.expire_ms <= now_ms:
                self.expired += 1
                continue
            database = key.database if selected is None else 0
            slot = slot_in(spread, database, hash_slot) if has_whole else hash_slot
            self.keys[database] += 1
            self.slot_keys[slot] = database, name
            if self._duplicates is not None:
                self._duplicates.add(self._number, key.database, name)
            size = len(name) + _KEY_BYTES
            if string_bytes + len(name) < limit and "SET" in commands:
                size += string_bytes if string_bytes > _INTEGER_BYTES else 0
            elif problem := self._examine(slot, key):
                self.unfit.add(key.database, name, problem)
            slot_bytes[slot] += size
            if self._kept is not None:
                self._keep(self._kept, hash_slot, key)

    def _keep(self, kept: list[tuple[int, Key]], slot: int, key: KeyRecord | LargeKey) -> None:
        if isinstance(key, KeyRecord):
            self._kept_bytes += _KEPT_KEY_BYTES + len(key.key) + values.weight(key.record)
        if isinstance(key, LargeKey) or self._kept_bytes > _KEPT_BYTES_MAX:
            self._kept = None
            return
        if self._inputs.database is not None:
            key.database = 0
        kept.append((slot, key))

    def _add_library(self, code: bytes) -> None:
        name = library_name(code)
        if self.libraries.get(name, code) != code:
            self.ambiguous_libraries.add(name)
        self.libraries[name] = code

    def _examine(self, slot: int, key: KeyRecord | LargeKey) -> str:
        """Records what the key needs. Returns why the target cannot hold it, or ""."""
        target = self._target
        string_bytes, total_bytes, largest = 0, 0, len(key.key)
        if isinstance(key, KeyRecord) and isinstance(key.record, TimeSeries):
            self._check_rules(key, key.record)
        for index, piece in enumerate([key.record] if isinstance(key, KeyRecord) else key.pieces()):
            if self._needs_field_expiry(piece):
                return "the target does not support hash field TTLs"
            if not index:
                self._add_commands(key, piece)
            sizes = [*map(len, values.elements(piece))]
            total_bytes += sum(sizes)
            if isinstance(piece, bytes):
                string_bytes += len(piece)
            else:
                largest = max([largest, *sizes])
            if isinstance(piece, StreamRecord):  # Its entries share their field names in memory.
                if piece.groups and not index:
                    largest = max(largest, len(stream_frame(piece, target)))
            elif not (isinstance(piece, ListRecord) and target.may_compress_lists):
                self.slot_bytes[slot] += sum([size if size > _INTEGER_BYTES else 1 for size in sizes])
        self.largest_bytes = max(self.largest_bytes, largest, string_bytes)
        for size, limit in (
            (string_bytes, target.string_limit),
            (largest, target.request_limit),
            (max(largest, min(total_bytes, LARGE_BYTES)), target.reply_limit),
        ):
            if size > limit.size_bytes:
                return f"needs a {limit.directive} of {size:,} bytes"
        return ""

    def _check_rules(self, key: KeyRecord, series: TimeSeries) -> None:
        database = key.database if self._inputs.database is None else 0
        slots = {key_slot(each) for each in (key.key, *(rule.destination for rule in series.root.rules))}
        if len(slots) > 1 and database in self._target.spread:
            self.split_rules.add(key.database, key.key)
        if not all(map(self._matches, series.linked_keys())):
            self.half_rules.add(key.database, key.key)

    def describe_split_rules(self) -> str:
        return (
            f"a compaction rule leads to another slot from {counted(self.split_rules.count, 'key')} "
            f"({self.split_rules}), so shards refuse their writes. Give both keys of a rule one hash tag, "
            "or keep the database whole"
        )

    def _add_commands(self, key: KeyRecord | LargeKey, piece: Record) -> None:
        if isinstance(key, KeyRecord) and not needs_pieces(piece, values.weight(piece)):
            self.commands.update(values.commands(key))
        else:
            self.has_large_values = True
            self.commands.update(piece_commands(piece), ["PEXPIREAT"] if key.expire_ms else [])

    def _needs_field_expiry(self, piece: Record) -> bool:
        if self._target.has_field_expiry or not isinstance(piece, HashRecord) or not piece.expiries:
            return False
        return max(piece.expiries.values()) > self._target.now_ms()
