"""Decides whether a node starts from its RDB file or from its AOF (docs/reference/data-files.md).

`appendonly` decides, unless the contents show that the other file is newer. For that, each snapshot names the
AOF beside it. A separate state file could not be written when an AOF is turned off because the disk is full.

File times never show which data is newer, because copying changes them. They only show that an operator has
put a snapshot in place after the node last wrote its AOF.
"""

from __future__ import annotations

import re
from binascii import hexlify
from contextlib import suppress
from typing import Final, NamedTuple
from zlib import crc32

from starling.cluster.node.persistence.aof import ON, AofWriter
from starling.cluster.node.persistence.aof_folder import AofFolder
from starling.cluster.node.persistence.rdb import DEFAULT_NAME, NAME_FIELD
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.world import Files
from starling.cluster.spec.options import ServerOptions
from starling.protocol.integers import parse_integer
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField

AOF_FIELD: Final = b"starling-aof"
"""The RDB auxiliary field that describes the AOF at the time of the snapshot.

Its value is `<state> <base sequence> <total bytes>`, followed by `<bytes>:<CRC>` for the start of each of the
AOF's first two files. The states are:

- `on`: the AOF was being written.
- `off`: it had been turned off.
- `unloaded`: the node did not load it at startup.
- `outdated`: the node did not load it, and has changed its data since.
"""
_VALUE: Final = re.compile(rb"(on|off|unloaded|outdated) (N) (N)((?: N:N)+)".replace(b"N", rb"\d{1,18}"))
_FIELD_OF_1_1: Final = b"starling-supersedes-aof"
_HEAD_BYTES: Final = 1 << 14


class Choice(NamedTuple):
    """Which file to load. `has_all` says that the other one is missing, or has nothing that this one
    lacks.
    """

    loads_aof: bool
    has_all: bool


class AofRecord(NamedTuple):
    """What a snapshot has recorded about the AOF. `is_same` is False if the AOF has been rewritten or
    replaced since.
    """

    state: bytes = b""
    sequence: int = 0
    size_bytes: int = 0
    is_same: bool = False


def describe_aof(aof: AofWriter, pending_bytes: int) -> dict[bytes, bytes]:
    """Returns the auxiliary field for a snapshot that is taken now, if there is an AOF."""
    folder, files = aof.folder, aof.folder.manifest.files
    if not files:
        return {}
    try:
        if aof.state == ON:  # The files grow while a child reads them.
            state, size_bytes = b"on", aof.size_bytes + pending_bytes
        else:
            kept = b"outdated" if folder.is_outdated else b"unloaded"
            state, size_bytes = kept if folder.must_keep else b"off", _size_bytes(folder)
        heads = [b"%d:%d" % (len(head), crc32(head)) for head in _aof_heads(folder)]
    except RESOURCE_ERRORS:
        return {}  # An unreadable AOF must not prevent a snapshot.
    return {AOF_FIELD: b"%b %d %d %b" % (state, folder.manifest.base_sequence, size_bytes, b" ".join(heads))}


def _size_bytes(folder: AofFolder) -> int:
    return sum(folder.files.size_bytes(folder.path(each.name)) or 0 for each in folder.manifest.files)


def _aof_heads(folder: AofFolder) -> list[bytes]:
    return [_read_head(folder.files, folder.path(each.name)) for each in folder.manifest.files[:2]]


def _read_head(files: Files, name: str) -> bytes:
    try:
        return files.read_range(name, 0, _HEAD_BYTES)
    except (FileNotFoundError, PermissionError, IsADirectoryError):
        return b""  # The load reports this if it needs the file.


class RdbHead:
    """The auxiliary fields at the start of an RDB file. For any other file, `aux` is empty and `saved_s` is
    0.
    """

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.aux: dict[bytes, bytes] = {}
        reader = FileReader(relaxed=True)
        reader.feed(data)
        with suppress(CorruptFile):
            for part in reader.parts():
                if not isinstance(part, AuxField):
                    break
                self.aux[part.name] = part.value
        self.is_empty = reader.is_done and not reader.rest()
        self.saved_s = parse_integer(self.aux.get(b"ctime", b"")) or 0


class DataFiles:
    """The RDB file and the AOF at startup, whose manifest must have been read. May raise OSError."""

    def __init__(self, folder: AofFolder, options: ServerOptions) -> None:
        self._folder, self._files, self._options = folder, folder.files, options
        self._paths = [folder.path(each.name) for each in folder.manifest.files]
        self._heads = _aof_heads(folder)
        self._base = RdbHead(self._heads[0] if self._heads else b"")
        self.has_snapshot = self._files.size_bytes(options.dbfilename) is not None
        self.snapshot = RdbHead(_read_head(self._files, options.dbfilename))
        self.record = self._read_record()

    def choose(self) -> Choice:
        options = self._options
        if not self._paths and not self._folder.is_old_style():
            return Choice(loads_aof=options.appendonly and not self.has_snapshot, has_all=True)
        if self.record.is_same and self.record.state in (b"off", b"outdated"):
            if not self._growth_bytes():
                return Choice(loads_aof=False, has_all=self._was_in_use())
            # If a whole file was emptied, the operator was freeing space, so the snapshot is still newer. Any
            # other change to the AOF may be meant to undo a write.
            if self._growth_bytes() < 0 and not all(map(self._files.size_bytes, self._paths)):
                return Choice(loads_aof=False, has_all=False)
        return self._with_appendonly() if options.appendonly else self._without_appendonly()

    def _with_appendonly(self) -> Choice:
        if not self.has_snapshot or self.snapshot.is_empty:
            return Choice(loads_aof=True, has_all=True)
        if self.record.is_same:  # An AOF that has shrunk may have been rolled back on purpose.
            return Choice(loads_aof=True, has_all=self._was_in_use() and self._growth_bytes() >= 0)
        if self._is_aof_blank():
            return Choice(loads_aof=False, has_all=True)
        is_foreign = self._is_snapshot_put_in() and self._base.data != self.snapshot.data
        return Choice(loads_aof=True, has_all=self._is_aof_later() and not is_foreign)

    def _without_appendonly(self) -> Choice:
        if not self._is_own_aof() or any(self._files.size_bytes(path) is None for path in self._paths):
            return Choice(loads_aof=False, has_all=False)
        if not self.has_snapshot:
            # Without save points, the node may have run as a cache for any time since it turned the AOF off,
            # and no file would show that.
            is_newer = bool(self._options.save)
        elif self.record.is_same and self._growth_bytes() <= 0:
            return Choice(loads_aof=False, has_all=self._was_in_use() and not self._growth_bytes())
        else:
            is_newer = self._is_aof_later() and not (self._is_snapshot_put_in() or self._may_be_backup())
        return Choice(loads_aof=is_newer, has_all=is_newer)

    def _was_in_use(self) -> bool:
        """Whether the snapshot's data began with this AOF."""
        return self.record.is_same and self.record.state in (b"on", b"off")

    def _is_own_aof(self) -> bool:
        """Whether the AOF belongs to this node, and not to a server with another `dbfilename` that shares the
        directory.
        """
        name = self._base.aux.get(NAME_FIELD, DEFAULT_NAME.encode()).decode(errors="surrogateescape")
        return self.record.state in (b"on", b"off") or name == self._options.dbfilename

    def _growth_bytes(self) -> int:
        return _size_bytes(self._folder) - self.record.size_bytes

    def _is_aof_later(self) -> bool:
        """Whether the AOF was appended to or rewritten after the snapshot."""
        record, base = self.record, self._base
        if record.is_same:
            return self._growth_bytes() > 0
        if record.state == b"on" or (record.state and not base.saved_s):
            return record.sequence < self._folder.manifest.base_sequence or self._is_base_later()
        return self._is_base_later()

    def _is_base_later(self) -> bool:
        # Redis and earlier releases begin an empty AOF beside a snapshot that they have not loaded.
        base, snapshot = self._base, self.snapshot
        return base.saved_s >= snapshot.saved_s > 0 and (snapshot.is_empty or not base.is_empty)

    def _is_aof_blank(self) -> bool:
        """Whether the AOF has never had any data."""
        empty_bytes = len(self._base.data) if self._base.is_empty else 0
        return self._folder.manifest.base_sequence == 1 and _size_bytes(self._folder) == empty_bytes

    def _is_snapshot_put_in(self) -> bool:
        """Whether the RDB file got into the directory after the last change to the AOF."""
        times_ns = [self._files.changed_ns(path) for path in self._paths]
        if self.record.is_same and times_ns[0] // 10**9 > self.snapshot.saved_s:
            # The base file is older than the snapshot but has a later file time, so the whole directory has
            # been copied.
            return False
        return self._files.changed_ns(self._options.dbfilename) > max(times_ns)

    def _may_be_backup(self) -> bool:
        """Whether the snapshot may be a restored backup: it does not describe this AOF, and its file time is
        later than the creation of the AOF's base file.
        """
        changed_s = self._files.changed_ns(self._options.dbfilename) // 10**9
        return not self.record.is_same and 0 < self._base.saved_s < changed_s

    def _read_record(self) -> AofRecord:
        """Reads what the snapshot has recorded about the AOF, and checks whether that is the present AOF.

        Sequence numbers repeat on other nodes and in a new directory, so the first bytes of the files are
        compared too. A file that an operator has deleted or emptied to free space still counts as the same.
        """
        aux, heads = self.snapshot.aux, self._heads
        if match := _VALUE.fullmatch(aux.get(AOF_FIELD, b"")):
            record = AofRecord(match[1], int(match[2]), int(match[3]))
            sums = [map(int, each.split(b":")) for each in match[4].split()]
            same = [
                not head or crc32(head[:size]) == crc for head, (size, crc) in zip(heads, sums, strict=False)
            ]
        elif match := re.fullmatch(rb"\w+/(\d{1,18})/ (.*)", aux.get(_FIELD_OF_1_1, b"")):
            record = AofRecord(b"off", int(match[1]), _size_bytes(self._folder))
            same = [*map(bytes.startswith, match[2].split(b" "), (hexlify(head[:128]) for head in heads))]
        else:
            return AofRecord()
        is_same_base = bool(heads) and record.sequence == self._folder.manifest.base_sequence
        return record._replace(is_same=is_same_base and all(same))
