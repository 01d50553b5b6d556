"""Decides when an archiver takes snapshots and deletes old objects. Both happen in the background.

A snapshot is due in these cases:
- A stream is new.
- The last snapshot is a day old, or as old as --keep.
- The writes since the last snapshot exceed both its size and 1 GB.
- An object of the newest point is lost.

Retention picks the point that stands for the start of --keep, and announces it as the `floor` of the next
segments. Only its next round deletes what earlier points need. A round lists the whole archive, so it runs
every 30 minutes, or four times within a short --keep.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import Future

from starling.protocol.archiving import NodeState
from starling.tools.archive import retention
from starling.tools.archive.snapshots import SnapshotJob, Snapshots, in_background
from starling.tools.archive.stream import Stream
from starling.tools.archive.warning_log import WarningLog
from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import Catalog, now_ms
from starling.tools.lib.archives.points import Snapshot
from starling.tools.lib.archives.segments import Header
from starling.tools.lib.client.connection import Access, Address
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Shard
from starling.tools.lib.storage.locations import Location

_DAY_MS = 86_400_000
_CLEANING_MS_MAX, _FAILING_CLEANING_MS_MAX = 1_800_000, 30_000
STREAM_BYTES_MIN = 1 << 30
"""A stream gets a new snapshot once it exceeds both this and its last snapshot."""
_RETRY_MS, _RETRY_MS_MAX = 1000, 300_000


class Maintenance:
    def __init__(
        self, location: Location, identity: str, access: Access, keep_ms: int, warnings: WarningLog
    ) -> None:
        self._location, self._keep_ms, self._warnings = location, keep_ms, warnings
        self._snapshots = Snapshots(location, identity, access, warnings.report)
        self._job: SnapshotJob | None = None
        self._cleaning: Future[dict[Snapshot, str]] | None = None
        self._cleaned_ms = 0
        self._boundary: Header | None = None
        """The oldest point that is to stay."""
        self.renewal_ms = min(keep_ms, _DAY_MS)
        self._retries: dict[str, tuple[int, int]] = {}
        """By stream, the time of its next attempt after a failed snapshot, and the pause before that."""

    def close(self) -> None:
        if self._job is not None:
            self._job.cancel.set()
        self._snapshots.close()

    @property
    def floor(self) -> int:
        return 0 if self._boundary is None else self._boundary.number

    @property
    def has_first_snapshot(self) -> bool:
        """Whether one has just arrived, without which there may be no restore points."""
        return self._job is not None and self._job.stream.snapshot is None and self._job.result.done()

    def needs(self, number: int) -> int:
        """Returns the first segment that a snapshot in progress will need."""
        return number if self._job is None else self._job.first

    def collect(self, streams: Sequence[Stream]) -> None:
        """Call it before the nodes are read, so that no point is behind its snapshot."""
        job = self._job
        if job is not None and (job.stream not in streams or job.stream.replication_id != job.replication_id):
            job.cancel.set()
        if job is not None and job.result.done():
            self._job = None
            if not job.cancel.is_set():
                self._adopt(job)
        if self._cleaning is not None and self._cleaning.done():
            cleaning, self._cleaning = self._cleaning, None
            try:
                lost = cleaning.result()
            except (AdminError, OSError) as error:
                self._warnings.warn(f"cannot delete old objects: {error}")
                return
            for stream in streams:
                if stream.snapshot is not None and stream.snapshot in lost:
                    self._warnings.warn(
                        f"{lost[stream.snapshot]}, so {stream.last.address} needs a new snapshot"
                    )
                    stream.snapshot = None

    def _adopt(self, job: SnapshotJob) -> None:
        try:
            job.stream.snapshot = job.result.result()
            self._retries.pop(job.stream.last.stream, None)
            self._warnings.report("snapshot", "")
        except (AdminError, OSError) as error:
            # Each attempt costs a node a fork.
            pause_ms = min(2 * self._retry(job.stream)[1] or _RETRY_MS, _RETRY_MS_MAX)
            self._retries[job.stream.last.stream] = now_ms() + pause_ms, pause_ms
            self._warnings.report("snapshot", f"no snapshot of {job.stream.last.address}: {error}")

    def begin_snapshot(
        self, streams: Sequence[Stream], states: dict[Address, NodeState], number: int
    ) -> None:
        """`number` is that of the next segment."""
        due = [each for each in streams if each.address is not None and self._is_due(each)]
        if self._job is None and due:
            # A shard whose snapshots fail must not keep the others waiting.
            stream = min(due, key=lambda each: (self._retry(each), bool(each.snapshot)))
            replicas = [
                address
                for address, each in states.items()
                if not each.is_primary and each.replication_id == stream.replication_id
            ]
            if (address := stream.address) is not None:
                self._job = self._snapshots.begin(stream, Shard(address, replicas, frozenset()), number)

    def begin_cleaning(self, streams: Sequence[Stream], stored: int, *, is_failing: bool) -> None:
        """All segments below `stored` are in the archive. A storage that `is_failing` may be full."""
        pause_ms = min(self._keep_ms // 4, _FAILING_CLEANING_MS_MAX if is_failing else _CLEANING_MS_MAX)
        if now_ms() - self._cleaned_ms >= pause_ms and self._cleaning is None:
            self._cleaned_ms, snapshots = now_ms(), [each.snapshot for each in streams if each.snapshot]
            self._cleaning = in_background(lambda: self._clean(snapshots, stored, is_failing))

    def _retry(self, stream: Stream) -> tuple[int, int]:
        return self._retries.get(stream.last.stream, (0, 0))

    def _is_due(self, stream: Stream) -> bool:
        if now_ms() < self._retry(stream)[0]:
            return False
        snapshot = stream.snapshot
        return (
            snapshot is None
            or now_ms() - snapshot.time_ms > self.renewal_ms
            or stream.received - snapshot.offset > max(snapshot.size, STREAM_BYTES_MIN)
        )

    def _clean(self, snapshots: list[Snapshot], stored: int, is_failing: bool) -> dict[Snapshot, str]:
        """Returns the snapshots that are useless, as after a bucket's lifecycle rule has deleted objects."""
        catalog, lost = Catalog(self._location), {}
        for each in snapshots:
            names = (each.name, *map(segments.segment_name, range(each.first, stored)))
            if missing := next((name for name in names if name not in catalog.sizes), None):
                lost[each] = f"{missing} is missing"
        # A stored segment must first say that the points have expired, or they would look damaged.
        # A full disk takes no such segment until they are gone.
        if (boundary := self._boundary) is not None and catalog.floor < boundary.number and not is_failing:
            return lost
        if boundary is not None:
            for name in retention.expired(catalog, boundary):
                self._location.delete(name)
        self._boundary = retention.boundary_at(catalog, now_ms() - self._keep_ms) or boundary
        return lost
