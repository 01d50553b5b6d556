"""Decides whether a node starts from its RDB file or from its AOF (docs/reference/data-files.md).

`appendonly` decides, unless the contents show that the other file is newer. For that, each snapshot names the
AOF beside it. A separate state file could not be written when an AOF is turned off because the disk is full.
The owner file (owner_file.py) only shows that a snapshot is none of the node's own doing.

A late file time proves nothing about the data, because copying changes it. File times only show that a
snapshot was saved or put in place after the AOF was last written.
"""

from __future__ import annotations

import re
from binascii import hexlify
from contextlib import suppress
from typing import Final, NamedTuple
from zlib import crc32

from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.persistence.directory.owner_file import UNREADABLE, SeenSnapshot, fingerprint
from starling.cluster.node.persistence.snapshots.rdb import DEFAULT_NAME, NAME_FIELD
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.world import Files
from starling.cluster.spec.options import ServerOptions
from starling.protocol.aof_trailers import SEED_FIELD
from starling.protocol.integers import parse_integer
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField
from starling.protocol.rdb.versions import MAGICS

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


def describe_aof(folder: AofFolder, open_bytes: int | None) -> dict[bytes, bytes]:
    """Returns the auxiliary field for a snapshot that is taken now, if there is an AOF. `open_bytes` is the
    size of an AOF that is in use, with its buffer.
    """
    if not folder.manifest.files:
        return {}
    try:
        if open_bytes is not None:  # The files grow while a child reads them.
            state, size_bytes = b"on", open_bytes
        else:
            kept = b"outdated" if folder.is_outdated else b"unloaded"
            state, size_bytes = kept if folder.must_keep else b"off", folder.total_bytes()
        heads = [b"%d:%d" % (len(head), crc32(head)) for head in _aof_heads(folder)]
    except RESOURCE_ERRORS:
        return {}  # An unreadable AOF must not prevent a snapshot.
    return {AOF_FIELD: b"%b %d %d %b" % (state, folder.manifest.base_sequence, size_bytes, b" ".join(heads))}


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
        if not self.is_own_aof(if_unnamed=self._options.dbfilename == DEFAULT_NAME) or any(
            self._files.size_bytes(path) is None for path in self._paths
        ):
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

    def is_own_aof(self, *, if_unnamed: bool) -> bool:
        """Whether the contents show that the AOF belongs to this node, and not to a server with another
        `dbfilename`. Redis's base files name none, and neither do those without an RDB preamble.
        """
        aux = self._base.aux
        if self.record.state in (b"on", b"off"):
            return True
        if NAME_FIELD not in aux and SEED_FIELD not in aux:
            return if_unnamed
        name = aux.get(NAME_FIELD, DEFAULT_NAME.encode()).decode(errors="surrogateescape")
        return name == self._options.dbfilename

    def ignore_shared_snapshot(self) -> None:
        """Keeps another node's snapshot in a shared RDB file from being loaded in place of the AOF."""
        if self._paths and self._options.appendonly and not self.record.is_same:
            self.has_snapshot, self.snapshot = False, RdbHead(b"")

    def is_snapshot_copied_in(self, seen: SeenSnapshot | None) -> bool:
        """Whether an operator has put the RDB file in place since the node recorded `seen`, and its data may
        differ from the AOF's.
        """
        if (
            seen is None
            or not (self._paths and self.snapshot.data.startswith(MAGICS))
            or self._has_same_data()
        ):
            return False
        files, name, record = self._files, self._options.dbfilename, self.record
        found, changed_ns = fingerprint(files, name), files.changed_ns(name)
        times_ns = [files.changed_ns(path) for path in self._paths]
        if found == seen.fingerprint:
            # Only the file time shows a copy of the last snapshot, unless all files have been touched.
            is_touched = changed_ns != seen.changed_ns and times_ns[0] == seen.base_changed_ns
            return is_touched and changed_ns > max(times_ns)
        # The owner file lags after a crash, and if release 1.4 has used the files since.
        if seen.sequence < self._folder.manifest.base_sequence and changed_ns < times_ns[0]:
            return False  # The file was here before the last rewrite.
        is_later = (record.sequence, record.size_bytes) >= (seen.sequence, seen.size_bytes)
        is_saved_since = record.is_same and is_later and self.snapshot.saved_s >= seen.seen_s
        return not is_saved_since and seen.incoming not in (found, UNREADABLE)

    def choose_after_redis(self) -> Choice | None:
        """Chooses for a server that has no `appendonly` line and has not used these files before. Redis has
        ignored the AOF then, and its snapshot does not say so. Returns None if nothing shows which is newer.
        """
        choice, saved_s = self.choose(), self.snapshot.saved_s
        is_known = self.record.state not in (b"", b"unloaded")  # Release 1.4 may have ignored it too.
        if choice.has_all or not choice.loads_aof or is_known or not saved_s:
            return choice
        times_s = [self._files.changed_ns(path) // 10**9 for path in self._paths]
        if max(times_s) < saved_s:
            return Choice(loads_aof=False, has_all=False)
        return choice if times_s[0] <= saved_s else None  # A copy or a chown has changed the file times.

    def _has_same_data(self) -> bool:
        if self._base.data == self.snapshot.data:  # The AOF began as a copy of this file.
            return self._folder.total_bytes() == self._files.size_bytes(self._options.dbfilename)
        return self._was_in_use() and not self._growth_bytes()

    def _growth_bytes(self) -> int:
        return self._folder.total_bytes() - self.record.size_bytes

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
        return self._folder.manifest.base_sequence == 1 and self._folder.total_bytes() == empty_bytes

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
            record = AofRecord(b"off", int(match[1]), self._folder.total_bytes())
            same = [*map(bytes.startswith, match[2].split(b" "), (hexlify(head[:128]) for head in heads))]
        else:
            return AofRecord()
        is_same_base = bool(heads) and record.sequence == self._folder.manifest.base_sequence
        return record._replace(is_same=is_same_base and all(same))
