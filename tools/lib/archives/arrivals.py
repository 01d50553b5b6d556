"""Reads the shards' streams in the order in which they have reached the archiver.

The time of a write is that of its arrival, but between the last point without it and the first point with it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from operator import attrgetter
from typing import NamedTuple

from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.objects import damage_of
from starling.tools.lib.archives.points import Point, ShardPoint
from starling.tools.lib.archives.segments import Piece

CHUNK_BYTES = 64 << 10
"""Parsed commands need many times the memory of their bytes."""


class Chunk(NamedTuple):
    """The bytes of a stream from `offset` on. They can end within a command.

    A chunk that does not continue the previous one, as after a failover, begins with a command.
    """

    time_ms: int
    shard: ShardPoint
    offset: int
    data: bytes


def intervals(catalog: Catalog, start: Point) -> Iterator[tuple[Point, list[Chunk]]]:
    """Yields `start` without chunks, and then each later point with what it adds. Raises BadObjectError."""
    held: dict[str, _Held] = {}
    before, serial = start, start.serial
    for extent, whole in catalog.read(start.number, catalog.extents[-1].last):
        with damage_of(extent.name):
            for point, pieces in whole.points_with_pieces():
                if point.serial < serial:
                    continue
                # Only the offset of a shard that has answered is sure to lie between two commands.
                held = {
                    each.stream: held.get(each.stream) or _Held(each.state.offset)
                    for each in point.shards
                    if each.stream in held or not each.is_stale
                }
                for piece in pieces:
                    if piece.stream in held:
                        held[piece.stream].add(piece, point.time_ms)
                low_ms, high_ms = max(before.time_ms, point.current_until_ms) + 1, point.time_ms - 1
                shards = (each for each in point.shards if each.stream in held)
                chunks = [chunk for each in shards for chunk in held[each.stream].take(each, low_ms, high_ms)]
                yield point, sorted(chunks, key=attrgetter("time_ms"))
                before, serial = point, point.serial + 1


class _Held:
    """What has arrived of a stream, but is in no point yet."""

    def __init__(self, offset: int) -> None:
        self._start: int | None = offset
        self._parts: deque[tuple[int, int, bytes]] = deque()

    def add(self, piece: Piece, time_ms: int) -> None:
        while self._parts and self._parts[-1][1] + len(self._parts[-1][2]) > piece.offset:
            arrived_ms, offset, data = self._parts.pop()  # A failover has lost these writes.
            if offset < piece.offset:
                self._parts.append((arrived_ms, offset, data[: piece.offset - offset]))
        skipped, end = (self._start or 0) - piece.offset, 0
        for size, step_ms in zip(piece.sizes or [len(piece.data)], piece.times_ms or [0], strict=True):
            start, end, time_ms = end, min(end + size, len(piece.data)), time_ms + step_ms
            for at in range(max(start, skipped), end, CHUNK_BYTES):
                self._parts.append((time_ms, piece.offset + at, piece.data[at : min(at + CHUNK_BYTES, end)]))
        self._start = None

    def take(self, shard: ShardPoint, low_ms: int, high_ms: int) -> Iterator[Chunk]:
        parts, end = self._parts, shard.state.offset
        while parts and parts[0][1] < end:
            time_ms, offset, data = parts.popleft()
            if offset + len(data) > end:
                parts.appendleft((time_ms, end, data[end - offset :]))
                data = data[: end - offset]
            low_ms = min(max(time_ms, low_ms), high_ms)
            yield Chunk(low_ms, shard, offset, data)
