"""Decides when to take a snapshot, and from which node. It takes one at a time.

A snapshot is due in these cases:
- A stream has none: it is new, an object of its newest point is lost, or its primary no longer reports a name
  from `rename-command` that the stream may contain.
- The last one is a day old, or as old as the retention.
- The writes since the last one exceed both its size and 1 GB.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial

from starling.tools.lib.archiver.context import Context, failure_of
from starling.tools.lib.archiver.outside import Copy
from starling.tools.lib.archiver.stream import Stream
from starling.tools.lib.archives import names
from starling.tools.lib.archives.objects import Objects
from starling.tools.lib.archives.points import ShardPoint, Snapshot
from starling.tools.lib.bulk.reading.snapshot import Position
from starling.tools.lib.client.connection import Address
from starling.tools.lib.files.temporary import discard

STREAM_BYTES_MIN = 1 << 30
_RETRY_MS, _RETRY_MS_MAX = 1000, 300_000


@dataclass(slots=True)
class _Job:
    stream: Stream
    after: Position
    name: str
    first: int
    is_wanted: bool = True
    copy: Future[Copy] | None = None
    upload: Future[None] | None = None
    retry_ms: int = 0


class Snapshots:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._job: _Job | None = None
        self._failures: dict[str, tuple[int, int]] = {}
        """By stream, the number of failed snapshots in a row, and the time of the next attempt."""

    def stop(self) -> None:
        if self._job is not None:
            self._job.is_wanted = False

    def needs(self, streams: Collection[Stream], number: int) -> int:
        """Returns the first segment that a snapshot will need which no point has yet."""
        offered = (each.offered.first for each in streams if each.offered)
        return min((number if self._job is None else self._job.first, *offered))

    def begin(
        self, streams: Collection[Stream], readings: Mapping[Address, ShardPoint], number: int, age_ms: int
    ) -> None:
        """What the streams have not stored yet must go to the segments from `number` on."""
        due = [each for each in streams if self._is_due(each, age_ms)]
        if self._job is not None or not due:
            return
        # A shard whose snapshots fail must not keep the others waiting.
        stream = min(due, key=lambda each: (self._failed(each), bool(each.snapshot)))
        after, outside = Position(stream.replication_id, stream.stored), self._context.outside
        replicas = [
            address
            for address, each in readings.items()
            if not each.state.is_primary and each.state.replication_id == after.id
        ]
        sources = [*replicas, *filter(None, [stream.address])]
        job = self._job = _Job(stream, after, names.snapshot_name(number, outside.token()), number)
        job.copy = outside.copy_shard(
            sources[self._failed(stream)[0] % len(sources)], after, lambda: job.is_wanted
        )

    def _failed(self, stream: Stream) -> tuple[int, int]:
        return self._failures.get(stream.last.stream, (0, 0))

    def _is_due(self, stream: Stream, age_ms: int) -> bool:
        if (
            stream.address is None
            or stream.offered
            or self._context.now.monotonic_ms < self._failed(stream)[1]
        ):
            return False
        snapshot = stream.snapshot
        return (
            snapshot is None
            or self._context.clock.uptime_ms - snapshot.uptime_ms > age_ms
            or stream.received - snapshot.offset > max(snapshot.size, STREAM_BYTES_MIN)
        )

    def poll(self, streams: Collection[Stream]) -> None:
        if (job := self._job) is None or job.copy is None:
            return
        # The snapshot may have writes that a failover has lost.
        job.is_wanted &= job.stream in streams and job.stream.replication_id == job.after.id
        if not job.copy.done() or (job.upload is not None and not job.upload.done()):
            return
        if failure := failure_of(job.copy):
            self._job = None
            if job.is_wanted:
                self._fail(job.stream, failure)
        elif not job.is_wanted or self._upload(job, job.copy.result()):
            self._job = None
            discard(job.copy.result().file)

    def _fail(self, stream: Stream, failure: str) -> None:
        """Each attempt costs a node a fork."""
        count = self._failed(stream)[0]
        pause_ms = min(_RETRY_MS << min(count, 10), _RETRY_MS_MAX)
        self._failures[stream.last.stream] = count + 1, self._context.now.monotonic_ms + pause_ms
        self._context.warnings.report("snapshot", f"no snapshot of {stream.last.address}: {failure}")

    def _upload(self, job: _Job, copy: Copy) -> bool:
        """Returns whether it is stored. It waits for the storage, since another copy would cost a fork."""
        context = self._context
        if job.upload is None:
            if context.now.monotonic_ms >= job.retry_ms:
                job.upload = context.use_storage(partial(_store, job.name, copy))
            return False
        failure, job.upload = failure_of(job.upload), None
        location = context.objects.location
        context.warnings.report("snapshot", failure and f"cannot write a snapshot to {location}: {failure}")
        if failure:
            job.retry_ms = context.now.monotonic_ms + _RETRY_MS
            return False
        self._failures.pop(job.stream.last.stream, None)
        uptime_ms = context.clock.uptime_ms
        job.stream.offered = Snapshot(
            job.name, copy.size, copy.sha256, copy.position.offset, job.first, uptime_ms
        )
        return True


def _store(name: str, copy: Copy, objects: Objects) -> None:
    copy.file.seek(0)
    objects.location.create(name, copy.file)
