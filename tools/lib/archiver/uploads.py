"""Stores the points in order. Those that are taken during an upload share the next segment.

While the storage fails, full segments wait in a temporary file. Beyond SPOOL_BYTES_MAX, the archiver
disconnects its streams, so that the nodes hold nothing for it.
"""

from __future__ import annotations

from collections import deque
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial

from starling.tools.lib.archiver.context import Context, failure_of
from starling.tools.lib.archives import names, segments
from starling.tools.lib.archives.objects import BATCH_BYTES, Objects
from starling.tools.lib.archives.points import Point
from starling.tools.lib.archives.segments import Builder, Piece
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.spool import Spool

SPOOL_BYTES_MAX = 1 << 30
POINTS_MAX = 256
"""A segment has at most so many points."""
_RETRY_MS = 500


@dataclass(slots=True)
class _Upload:
    name: str
    size: int
    number: int = 0
    """That of a segment."""
    complete_ms: int | None = None
    data: bytes | None = None
    """It is None while the object is in the spool."""


class Uploads:
    """poll() raises AdminError once another archiver has written to the archive, or OSError for the spool."""

    def __init__(self, context: Context, spool: Spool, number: int, previous: str) -> None:
        self.number = number
        """That of the segment which takes the next point."""
        self.stored = number - 1
        """The last segment that is in the archive."""
        self.complete_ms: int | None = None
        """When the newest stored point without a stale shard had all writes, on the monotonic clock."""
        self.is_failing = False
        self._context, self._spool, self._previous = context, spool, previous
        self._builder = Builder()
        self._builder_complete_ms: int | None = None
        self._queue: deque[_Upload] = deque()
        self._attempt: Future[None] | None = None
        self._retry_ms = 0

    @property
    def is_full(self) -> bool:
        return self._spool.size > SPOOL_BYTES_MAX

    @property
    def is_idle(self) -> bool:
        return not (self._queue or self._builder.count)

    def add_point(self, point: Point, pieces: list[Piece]) -> None:
        if self._builder.count and (self._builder.size > BATCH_BYTES or self._builder.count >= POINTS_MAX):
            self._seal()
        point.number = self.number
        self._builder.add_point(point, pieces)

    def note_complete(self) -> None:
        """Says that the last point has all writes as of the latest reading."""
        point_ms = self._context.clock.point_ms
        if self._builder.count:
            self._builder_complete_ms = point_ms
        elif self._queue:
            self._queue[-1].complete_ms = point_ms
        else:
            self.complete_ms = point_ms

    def forget_points(self) -> None:
        """Says that the points so far depend on a lost object."""
        self.complete_ms = self._builder_complete_ms = None
        for each in self._queue:
            each.complete_ms = None

    def add_object(self, name: str, data: bytes) -> None:
        self._enqueue(_Upload(name, len(data)), data)

    def _seal(self) -> None:
        data = self._builder.finish(self._context.objects.identity, self._previous)
        name = names.segments_name(self.number, self.number)
        self._enqueue(_Upload(name, len(data), self.number, self._builder_complete_ms), data)
        self.number, self._previous = self.number + 1, segments.checksum_of(data)
        self._builder, self._builder_complete_ms = Builder(), None

    def _enqueue(self, upload: _Upload, data: bytes) -> None:
        if self._queue:
            self._spool.append(data)
        else:
            upload.data = data
        self._queue.append(upload)

    def poll(self) -> None:
        if self._attempt is not None and self._attempt.done():
            self._finish(self._attempt)
        if self._builder.count and not self._queue:
            self._seal()
        if self._queue and self._attempt is None and self._context.now.monotonic_ms >= self._retry_ms:
            upload = self._queue[0]
            if upload.data is None:
                data = bytearray()
                while len(data) < upload.size:
                    data += self._spool.take(upload.size - len(data))
                upload.data = bytes(data)
            self._attempt = self._context.use_storage(
                partial(Objects.create, name=upload.name, data=upload.data)
            )

    def _finish(self, attempt: Future[None]) -> None:
        context, upload, self._attempt = self._context, self._queue[0], None
        location = context.objects.location
        if upload.number and isinstance(attempt.exception(), FileExistsError):
            raise AdminError(f"another archiver has written {upload.name} in {location}")
        # Other objects are named after their checksum, so one that differs is damaged, as a check will find.
        failure = "" if isinstance(attempt.exception(), FileExistsError) else failure_of(attempt)
        context.warnings.report("storage", failure and f"cannot write to {location}: {failure}")
        self.is_failing = bool(failure)
        if failure:
            self._retry_ms = context.now.monotonic_ms + _RETRY_MS
            return
        self._queue.popleft()
        self.stored = upload.number or self.stored
        if upload.complete_ms is not None:
            self.complete_ms = upload.complete_ms
