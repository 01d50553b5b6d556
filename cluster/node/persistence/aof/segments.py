"""Reads the replication stream back from a segment of the AOF, which is the part between two checkpoints."""

from __future__ import annotations

from collections.abc import Iterator
from zlib import crc32

from starling.cluster.node.world import Files
from starling.protocol import aof_delta
from starling.protocol.aof import ANNOTATION_BYTES_MAX
from starling.protocol.aof_trailers import Trailer, join_delta, parse_trailer
from starling.protocol.values import mutable

WINDOW_BYTES = 512 << 10
PART_BYTES = 64 << 10


def read_trailer(files: Files, path: str, end: int) -> Trailer | None:
    """Returns the trailer that ends at this position of a file, if any. Raises OSError."""
    start = max(0, end - ANNOTATION_BYTES_MAX)
    return parse_trailer(files.read_range(path, start, end), end)


def last_checkpoint(files: Files, path: str, trailer: Trailer | None) -> Trailer | None:
    """Returns the checkpoint at or before a trailer. Raises OSError."""
    while trailer is not None and trailer.checkpoint is None:
        trailer = read_trailer(files, path, trailer.batch_start)
    return trailer


@mutable
class Segment:
    """The part of an AOF file between two checkpoints. Each tuple has the values at its start and its end."""

    files: Files
    path: str
    positions: tuple[int, int]
    offsets: tuple[int, int]
    crcs: tuple[int, int]
    _window: bytes = b""
    """The start of the segment. Only a large last batch does not fit."""

    def stream(self, after: int) -> Iterator[bytes]:
        """Yields the stream after an offset in short steps, of which some yield b"". Raises OSError, or
        ValueError if the file has changed.
        """
        yield from self._verify()
        (offset, last), out = self.offsets, bytearray()
        for batch_start, delta in reversed(self._batches()):
            for item in aof_delta.decode(delta, batch_start):
                part = item if isinstance(item, bytes) else self._read(*item)
                out += part[max(0, after - offset) : last - offset]
                offset += len(part)
                if offset >= last:
                    yield bytes(out)
                    return
                if len(out) >= PART_BYTES:
                    yield bytes(out)
                    out.clear()
        raise ValueError(f"{self.path} lacks a part of the stream")

    def _verify(self) -> Iterator[bytes]:
        (start, end), crc = self.positions, self.crcs[0]
        for at in range(start, end, WINDOW_BYTES):
            part = self.files.read_range(self.path, at, min(end, at + WINDOW_BYTES))
            self._window, crc = self._window or part, crc32(part, crc)
            yield b""
        if crc != self.crcs[1]:
            raise ValueError(f"wrong checksum in {self.path} between the offsets {start} and {end}")

    def _read(self, start: int, end: int) -> bytes:
        first = self.positions[0]
        if end - first <= len(self._window):
            return self._window[start - first : end - first]
        part = self.files.read_range(self.path, start, end)
        if len(part) != end - start:
            raise ValueError(f"{self.path} was truncated")
        return part

    def _batches(self) -> list[tuple[int, bytes]]:
        """Returns the start and the delta of each batch, from the last to the first."""
        (start, end), batches = self.positions, []
        while end > start:
            trailer = parse_trailer(self._read(max(start, end - ANNOTATION_BYTES_MAX), end), end)
            if trailer is None or trailer.batch_start < start:
                raise ValueError(f"{self.path} lacks an annotation at the offset {end}")
            delta, end = trailer.delta, trailer.batch_start
            if delta.startswith(b"@"):
                delta = join_delta(self._read(trailer.start - int(delta[1:]), trailer.start))
            batches.append((end, delta))
        return batches
