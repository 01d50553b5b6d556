"""The encoding of the objects that hold points and streams, which docs/internals/formats.md describes.

A new segment and a merged object have the same form, so merging only joins their parts.
"""

from __future__ import annotations

import io
import json
from collections.abc import Iterable, Iterator, Sequence
from compression import zstd
from contextlib import contextmanager
from dataclasses import dataclass
from hashlib import sha256
from struct import Struct
from typing import Any, NamedTuple

from starling.tools.lib.archives import version_1
from starling.tools.lib.archives.points import Point
from starling.tools.lib.archives.records import from_record, to_record

FORMAT = "starling-archive"
VERSION = 3
"""Raise it only for a change that older readers would misread. They ignore unknown members."""

_MAGIC = b"STARLOG2"
_PREFIXES = {_MAGIC: Struct("<8sIII"), version_1.MAGIC: Struct("<8sI")}
"""The magic string, and the sizes of the parts before the body."""
_CHECKSUM_BYTES = 32
_LINE_BYTES_MAX = 256 << 20
_CHUNK_BYTES = 1 << 20
_CHECKED: dict[int, int] = {
    zstd.CompressionParameter.compression_level: 1,
    zstd.CompressionParameter.checksum_flag: 1,
}


class DamagedError(Exception):
    """An object is not what the archiver has written. The message says how."""


class Piece(NamedTuple):
    """The bytes of a stream that follow an offset. They replace any earlier ones beyond that offset."""

    stream: str
    offset: int
    data: bytes
    sizes: Sequence[int] = ()
    times_ms: Sequence[int] = ()
    """The parts in which it has arrived. Each time counts from the one before, or from the point."""


@dataclass(frozen=True, slots=True)
class Summary:
    """The start of an object with the segments from `first` to `last`."""

    archive: str
    first: int
    last: int
    previous: str
    """The checksum of the segment before `first`, or "" if that is unknown."""
    end: str
    """In a merged object, the checksum of the segment `last`."""
    edges: list[Point]
    """The first and the last point of each run."""


@dataclass(frozen=True, slots=True)
class Segments:
    """A whole object. Its parts stay compressed, and its methods raise DamagedError."""

    summary: Summary
    checksum: str
    """That of its last segment."""
    point_lines: bytes
    piece_lines: bytes
    body: bytes

    def lines(self) -> Iterator[bytes]:
        """Yields each point as a line of JSON. An object omits them if all are in its summary."""
        if self.point_lines:
            return _lines(self.point_lines)
        return (_line(to_record(each)) for each in self.summary.edges)

    def points(self) -> Iterator[Point]:
        with _as_damage():
            yield from map(from_record, map(json.loads, self.lines()))

    def pieces(self, serial: int) -> Iterator[Piece]:
        """Yields what had arrived by a point, in parts of a bounded size."""
        body = _reader(self.body)
        with _as_damage():
            for arrived, pieces in map(json.loads, _lines(self.piece_lines)):
                if arrived > serial:
                    return
                for stream, offset, size, *_ in pieces:
                    for start in range(0, size, _CHUNK_BYTES):
                        yield Piece(stream, offset + start, _read(body, min(size - start, _CHUNK_BYTES)))

    def points_with_pieces(self) -> Iterator[tuple[Point, list[Piece]]]:
        """Yields each point with the whole pieces that have arrived since the one before."""
        body, lines = _reader(self.body), map(json.loads, _lines(self.piece_lines))
        with _as_damage():
            arrived, index = next(lines, (0, []))
            for point in self.points():
                pieces = []
                if arrived == point.serial:
                    pieces = [Piece(name, at, _read(body, size), *rest) for name, at, size, *rest in index]
                    arrived, index = next(lines, (0, []))
                yield point, pieces


class Builder:
    """Collects the points of a new segment, or the objects that are merged."""

    def __init__(self) -> None:
        self.count = self.size = 0
        self._edges: list[Point] = []
        self._points, self._pieces = _Compressed(), _Compressed()
        self._body: list[bytes] = []

    def add_point(self, point: Point, pieces: list[Piece]) -> None:
        index = [(each.stream, each.offset, len(each.data), each.sizes, each.times_ms) for each in pieces]
        body = _compress(b"".join(each.data for each in pieces)) if pieces else b""
        self._add([point], [_line(to_record(point))], [_line([point.serial, index])] * bool(pieces), body)

    def add_object(self, source: Segments) -> None:
        self._add(source.summary.edges, source.lines(), _lines(source.piece_lines), source.body)

    def _add(self, edges: list[Point], points: Iterable[bytes], pieces: Iterable[bytes], body: bytes) -> None:
        for edge in edges:
            if [each.run for each in self._edges[-2:]] == [edge.run] * 2:
                self._edges.pop()
            self._edges.append(edge)
        self.count += self._points.write(points)
        self._pieces.write(pieces)
        self._body.append(body)
        self.size += len(body)

    def finish(self, archive: str, previous: str, end: str = "") -> bytes:
        summary = {
            "archive": archive,
            "first": self._edges[0].number,
            "last": self._edges[-1].number,
            "previous": previous,
            "end": end,
            "edges": [*map(to_record, self._edges)],
        }
        points = self._points.finish() if self.count > len(self._edges) else b""
        parts = [_compress(_line(summary)), points, self._pieces.finish()]
        parts = [_PREFIXES[_MAGIC].pack(_MAGIC, *map(len, parts)), *parts, *self._body]
        digest = sha256()
        for part in parts:
            digest.update(part)
        return b"".join((*parts, digest.digest()))


class _Compressed:
    def __init__(self) -> None:
        self._compressor = zstd.ZstdCompressor(level=1)
        self._parts: list[bytes] = []

    def write(self, lines: Iterable[bytes]) -> int:
        parts = [*map(self._compressor.compress, lines)]
        self._parts += filter(None, parts)
        return len(parts)

    def finish(self) -> bytes:
        return b"".join((*self._parts, self._compressor.flush()))


def checksum_of(data: bytes) -> str:
    return data[-_CHECKSUM_BYTES:].hex()


def summary_size(start: bytes) -> int:
    """Returns how much of an object decode_summary() needs."""
    return _bounds(start)[1]


def decode_summary(start: bytes) -> Summary:
    return _summary(start, _header(start))


def decode(data: bytes) -> Segments:
    if sha256(memoryview(data)[:-_CHECKSUM_BYTES]).hexdigest() != checksum_of(data):
        raise DamagedError("its checksum is wrong")
    bounds, header = _bounds(data), _header(data)
    summary, body = _summary(data, header), data[bounds[-1] : -_CHECKSUM_BYTES]
    if data.startswith(_MAGIC):
        points, pieces = data[bounds[1] : bounds[2]], data[bounds[2] : bounds[3]]
    else:
        points, pieces = b"", _compress(_line([summary.first, header.get("pieces", [])]))
    return Segments(summary, summary.end or checksum_of(data), points, pieces, body)


def _bounds(start: bytes) -> list[int]:
    """Returns where each part begins."""
    prefix = _PREFIXES.get(start[: len(_MAGIC)])
    if prefix is None or len(start) < prefix.size:
        raise DamagedError("it is no segment")
    bounds = [prefix.size]
    for size in prefix.unpack_from(start)[1:]:
        bounds.append(bounds[-1] + size)
    return bounds


def _header(start: bytes) -> Any:
    begin, end, *_ = _bounds(start)
    with _as_damage():
        return json.loads(_reader(start[begin:end]).readline(_LINE_BYTES_MAX))


def _summary(start: bytes, header: Any) -> Summary:
    with _as_damage():
        if start.startswith(_MAGIC):
            edges = [*map(from_record, header["edges"])]
            first, last, end = edges[0].number, edges[-1].number, header["end"]
        else:
            edges, first, last, end = [version_1.point_of(header)], header["number"], header["number"], ""
        return Summary(header["archive"], first, last, header["previous"], end, edges)


def _line(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode() + b"\n"


def _lines(frames: bytes) -> Iterator[bytes]:
    reader = _reader(frames)
    with _as_damage():
        while line := reader.readline(_LINE_BYTES_MAX):
            yield line


def _read(body: zstd.ZstdFile, size: int) -> bytes:
    if len(data := body.read(size)) < size:
        raise DamagedError("its pieces have the wrong size")
    return data


def _compress(data: bytes) -> bytes:
    return zstd.compress(data, options=_CHECKED)


def _reader(frames: bytes) -> zstd.ZstdFile:
    return zstd.ZstdFile(io.BytesIO(frames))


@contextmanager
def _as_damage() -> Iterator[None]:
    try:
        yield
    except (zstd.ZstdError, EOFError, ValueError, TypeError, LookupError, AttributeError) as error:
        raise DamagedError(f"its contents are invalid: {error}") from error
