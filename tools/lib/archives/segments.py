"""The names and encodings of an archive's objects, which docs/reference/formats.md describes."""

from __future__ import annotations

import json
import re
from dataclasses import asdict, dataclass, field, fields
from hashlib import sha256
from struct import Struct
from typing import Any, NamedTuple, TypeVar

import zstandard

from starling.protocol.archiving import NodeState
from starling.tools.lib.archives.points import ShardPoint, Snapshot

_T = TypeVar("_T")

FORMAT = "starling-archive"
VERSION = 1
"""Raise it only for a change that older readers would misread. They ignore unknown fields."""
LOG, SNAPSHOTS, SHARED = "log", "snapshots", "shared"

PREFIX = Struct("<8sI")
"""The magic string, and the size of the compressed header."""
_MAGIC = b"STARLOG1"
_CHECKSUM_BYTES = 32
_EXPANDED_BYTES_MAX = 1 << 32
_DROP_KEYS_MIN = 10
_NUMBERED = re.compile(r"(\d{12})(-\w+\.(?:rdb|json))?")


class DamagedError(Exception):
    """An object is not what the archiver has written. The message says how."""


class Piece(NamedTuple):
    """The bytes of a stream that follow an offset. They replace any earlier ones beyond that offset."""

    stream: str
    offset: int
    data: bytes


@dataclass(slots=True)
class Header:
    """A segment's description. Unless it has a `problem`, it is a restore point."""

    archive: str
    number: int
    previous: str
    """The checksum of the segment before it, or "" if that is unknown."""
    time_ms: int
    interval_ms: int
    current_until_ms: int
    """When the archiver last saw that the previous restore point still had all writes, or 0."""
    shards: list[ShardPoint]
    run: int = 0
    """The segments of a run have no gap between them, and the same objects, stale slots and problem."""
    needs: int = 0
    """This and all later points need no segment below that number."""
    members: list[str] = field(default_factory=list)
    shared: str = ""
    """The object with the shared users and settings."""
    problem: str = ""
    floor: int = 0
    """Retention may have deleted what only the points before this segment need."""
    is_final: bool = False
    """The archiver has stopped after it."""
    pieces: list[tuple[str, int, int]] = field(default_factory=list)
    """The stream, offset and size of each piece."""

    @property
    def snapshots(self) -> list[Snapshot]:
        return [each.snapshot for each in self.shards if each.snapshot is not None]

    @property
    def first(self) -> int:
        """The first segment that a restore of this point reads."""
        return min((each.first for each in self.snapshots), default=self.number)

    @property
    def keys(self) -> int:
        return sum(each.state.keys for each in self.shards if each.state.slots or each.state.importing)

    @property
    def tolerance_ms(self) -> int:
        """A longer time without a restore point is a gap."""
        return 2 * self.interval_ms + 1000


def is_sharp_drop(before: Header, after: Header) -> bool:
    return not (before.problem or after.problem) and before.keys - after.keys > max(
        before.keys // 4, _DROP_KEYS_MIN
    )


def segment_name(number: int) -> str:
    return f"{LOG}/{number:012}"


def snapshot_name(first: int, token: str) -> str:
    return f"{SNAPSHOTS}/{first:012}-{token}.rdb"


def shared_name(first: int, data: bytes) -> str:
    return f"{SHARED}/{first:012}-{sha256(data).hexdigest()}.json"


def shared_checksum(name: str) -> str:
    return name.partition("-")[2].removesuffix(".json")


def number_of(name: str, *, partial: bool = False) -> int | None:
    """Takes a name without its folder. Returns None for other files, and for unfinished ones unless asked."""
    found = (_NUMBERED.match if partial and name.endswith(".partial") else _NUMBERED.fullmatch)(name)
    return int(found[1]) if found else None


def encode(header: Header, pieces: list[Piece]) -> bytes:
    header.pieces = [(each.stream, each.offset, len(each.data)) for each in pieces]
    compress = zstandard.ZstdCompressor(level=1, write_checksum=True).compress
    text = compress(json.dumps(asdict(header), separators=(",", ":")).encode())
    data = b"".join((PREFIX.pack(_MAGIC, len(text)), text, compress(b"".join(each.data for each in pieces))))
    return data + sha256(data).digest()


def checksum_of(segment: bytes) -> str:
    return segment[-_CHECKSUM_BYTES:].hex()


def header_size(start: bytes) -> int:
    """Returns how much of a segment decode_header() needs."""
    if len(start) < PREFIX.size or not start.startswith(_MAGIC):
        raise DamagedError("it is no segment")
    return PREFIX.size + int(PREFIX.unpack_from(start)[1])


def decode_header(start: bytes) -> Header:
    try:
        members = json.loads(_expanded(start[PREFIX.size : header_size(start)]))
        for each in members["shards"]:
            each["state"] = _built(NodeState, each["state"])
            each["snapshot"] = each["snapshot"] and _built(Snapshot, each["snapshot"])
        header = _built(
            Header, members | {"shards": [_built(ShardPoint, each) for each in members["shards"]]}
        )
    except (ValueError, TypeError, KeyError) as error:
        raise DamagedError(f"its header is invalid: {error}") from error
    for name in (*(each.name for each in header.snapshots), *filter(None, [header.shared])):
        folder, _, rest = name.partition("/")
        if folder not in (SNAPSHOTS, SHARED) or number_of(rest) is None:
            raise DamagedError(f"it names the object {name!r}")
    return header


def decode(segment: bytes) -> tuple[Header, list[Piece]]:
    if sha256(memoryview(segment)[:-_CHECKSUM_BYTES]).hexdigest() != checksum_of(segment):
        raise DamagedError("its checksum is wrong")
    header, pieces, at = decode_header(segment), [], 0
    body = _expanded(segment[header_size(segment) : -_CHECKSUM_BYTES])
    for stream, offset, size in header.pieces:
        pieces.append(Piece(stream, offset, body[at : at + size]))
        at += size
    if at != len(body):
        raise DamagedError("its pieces have the wrong size")
    return header, pieces


def _expanded(frame: bytes) -> bytes:
    try:
        if not 0 <= zstandard.frame_content_size(frame) <= _EXPANDED_BYTES_MAX:
            raise DamagedError("it claims an impossible size")
        return zstandard.ZstdDecompressor().decompress(frame)
    except zstandard.ZstdError as error:
        raise DamagedError(str(error)) from error


def _built(kind: type[_T], members: dict[str, Any]) -> _T:
    return kind(**{each.name: members[each.name] for each in fields(kind) if each.name in members})  # type: ignore[arg-type]
