"""The facts about a node's RDB file and AOF from which a start decides (start_cases.py).

Each snapshot names the AOF beside it, because a separate state file could not be written when an AOF is
turned off for a full disk. A late file time proves nothing about the data, because copying changes it. File
times only show that a snapshot was saved or put in place after the AOF was last written.
"""

from __future__ import annotations

import re
from binascii import hexlify
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Final, NamedTuple
from zlib import crc32

from starling.cluster.spec.options import ServerOptions
from starling.protocol.aof_trailers import SEED_FIELD
from starling.protocol.integers import parse_integer
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField

DEFAULT_NAME = "dump.rdb"
NAME_FIELD = b"starling-dbfilename"
"""The auxiliary field with a `dbfilename` other than DEFAULT_NAME. Servers may share a directory."""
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
UNREADABLE = "?"
"""The fingerprint of an incoming snapshot that could not be read."""


class SeenSnapshot(NamedTuple):
    """An RDB file that the server has started with, saved or received.

    fingerprint         identifies its contents, and is "" if there was no file
    changed_ns          its file time
    base_changed_ns     that of the AOF's base file, which also changes if the whole directory is copied
    seen_s              the time then; `sequence` and `size_bytes` are those of the AOF. A snapshot that the
                        server saves later records at least these three values.
    incoming            the fingerprint of a full sync's snapshot that is about to replace it
    """

    fingerprint: str
    changed_ns: int
    base_changed_ns: int
    seen_s: int
    sequence: int
    size_bytes: int
    incoming: str = ""


class AofRecord(NamedTuple):
    """What a snapshot has recorded about the AOF. `is_same` is False if the AOF has been rewritten or
    replaced since.
    """

    state: bytes = b""
    sequence: int = 0
    size_bytes: int = 0
    is_same: bool = False


class DataFile:
    """A file, of which `head` is the start. Unless that is in RDB format, `aux` is empty and `saved_s` 0."""

    def __init__(self, head: bytes, size_bytes: int | None = None, changed_ns: int = 0) -> None:
        self.head, self.changed_ns = head, changed_ns
        self.exists, self.size_bytes = size_bytes is not None, size_bytes or 0
        self.aux: dict[bytes, bytes] = {}
        reader = FileReader(relaxed=True)
        reader.feed(head)
        with suppress(CorruptFile):
            for part in reader.parts():
                if not isinstance(part, AuxField):
                    break
                self.aux[part.name] = part.value
        self.is_empty = reader.is_done and not reader.rest()
        self.saved_s = parse_integer(self.aux.get(b"ctime", b"")) or 0
        self.dbfilename = self.aux.get(NAME_FIELD, DEFAULT_NAME.encode()).decode(errors="surrogateescape")


@dataclass(frozen=True)
class DataFiles:
    """`aof` has the files that the manifest lists, and `sequence` is that of its base. `fingerprint` is the
    snapshot's, and `seen` is from the owner file. `is_shared` says that other nodes may write the snapshot.
    """

    options: ServerOptions
    snapshot: DataFile
    fingerprint: str
    aof: tuple[DataFile, ...]
    aof_tail: bytes
    """The last bytes of the last file that has any."""
    sequence: int
    has_old_style_aof: bool
    seen: SeenSnapshot | None
    is_shared: bool

    @cached_property
    def record(self) -> AofRecord:
        """What the snapshot has recorded about the AOF, and whether that is the present AOF.

        Sequence numbers repeat on other nodes and in a new directory, so the first bytes of the files are
        compared too. A file that an operator has deleted or emptied to free space still counts as the same.
        """
        aux, heads = self.snapshot.aux, [each.head for each in self.aof[:2]]
        if match := _VALUE.fullmatch(aux.get(AOF_FIELD, b"")):
            record = AofRecord(match[1], int(match[2]), int(match[3]))
            sums = [map(int, each.split(b":")) for each in match[4].split()]
            same = [
                not head or crc32(head[:size]) == crc for head, (size, crc) in zip(heads, sums, strict=False)
            ]
        elif match := re.fullmatch(rb"\w+/(\d{1,18})/ (.*)", aux.get(_FIELD_OF_1_1, b"")):
            record = AofRecord(b"off", int(match[1]), self.aof_bytes)
            same = [*map(bytes.startswith, match[2].split(b" "), (hexlify(head[:128]) for head in heads))]
        else:
            return AofRecord()
        return record._replace(is_same=bool(heads) and record.sequence == self.sequence and all(same))

    @property
    def base(self) -> DataFile:
        return self.aof[0] if self.aof else DataFile(b"")

    @property
    def aof_bytes(self) -> int:
        return sum(each.size_bytes for each in self.aof)

    @property
    def aof_changed_ns(self) -> int:
        return max((each.changed_ns for each in self.aof), default=0)

    @property
    def growth_bytes(self) -> int:
        return self.aof_bytes - self.record.size_bytes

    def was(self, *states: bytes) -> bool:
        """Whether the snapshot describes this AOF, in one of these states."""
        return self.record.is_same and self.record.state in states

    def is_own_aof(self, *, if_unnamed: bool) -> bool:
        """Whether the contents show that the AOF belongs to this node, and not to a server with another
        `dbfilename`. Redis's base files name none, and neither do those without an RDB preamble.
        """
        if self.record.state in (b"on", b"off"):
            return True
        is_named = NAME_FIELD in self.base.aux or SEED_FIELD in self.base.aux
        return self.base.dbfilename == self.options.dbfilename if is_named else if_unnamed
