"""Turns what the recorder has found into points: decides which are worth storing, and groups them in runs."""

from __future__ import annotations

from starling.tools.lib.archiver.context import Context
from starling.tools.lib.archiver.drops import Drops
from starling.tools.lib.archiver.shards import Shards
from starling.tools.lib.archiver.uploads import Uploads
from starling.tools.lib.archives import names
from starling.tools.lib.archives.catalog import IDLE_MS
from starling.tools.lib.archives.points import Point, ShardPoint


class Timeline:
    """The public fields go into the next points."""

    def __init__(
        self, context: Context, shards: Shards, uploads: Uploads, last: Point | None, interval_ms: int
    ) -> None:
        self.members = last.members if last else []
        self.floor = last.floor if last else 0
        self.damaged = last.damaged if last else {}
        self.last_ms = 0
        """The time of the last point on the monotonic clock."""
        self.current_until_ms = 0
        """When the newest restore point last had all writes."""
        self._clock, self._shards, self._uploads = context.clock, shards, uploads
        self._last, self._interval_ms = last, interval_ms
        self._drops = Drops(last)
        self._has_later_writes = False
        """The last point may have writes from after its time, so one more must follow even if all is idle."""
        self._run_traits: tuple[object, ...] = ()
        self._shared, self._shared_ms = last.shared if last else "", 0
        self._shared_data: bytes | None = None

    @property
    def last(self) -> Point | None:
        return self._last

    @property
    def stored_shared(self) -> str:
        """The object with the shared settings, unless it may still wait for its upload."""
        numbers = names.numbers_of(self._shared)
        return self._shared if numbers and numbers[0] <= self._uploads.stored else ""

    def share(self, data: bytes, age_ms: int) -> None:
        """Like a snapshot, the settings are renewed before a bucket's lifecycle rule can delete them."""
        if data != self._shared_data or self._clock.uptime_ms - self._shared_ms > age_ms:
            self._shared_data, self._shared_ms = data, self._clock.uptime_ms
            self._shared = names.shared_name(self._uploads.number, data) if data else ""
            if data:
                self._uploads.add_object(self._shared, data)

    def forget_shared(self) -> None:
        self._shared, self._shared_data = "", None

    def add(
        self,
        shards: list[ShardPoint],
        problem: str,
        stale: frozenset[int],
        needs: int,
        *,
        is_due: bool,
        is_final: bool,
        is_partial: bool,
    ) -> None:
        """Stores a point unless the last one stands for it. Later snapshots need the segment `needs`."""
        last, time_ms = self._last, self._clock.next_time_ms(is_partial=is_partial)
        traits = bool(problem), stale, self._shared, {each.snapshot for each in shards} - {None}
        follows = last is not None and 0 < time_ms - self.current_until_ms <= last.tolerance_ms
        is_new_run = traits != self._run_traits or not (problem or follows)
        is_due |= last is None or self._clock.uptime_ms - last.uptime_ms >= IDLE_MS
        is_due |= self._has_later_writes and not problem
        # Between two restore points, a short problem needs no record.
        has_lost = last is not None and (self.damaged != last.damaged or not {*last.snapshots} <= traits[3])
        begins_gap = last is not None and not (follows or last.problem)
        if is_due or (has_lost or begins_gap if problem else is_new_run or not self._is_unchanged(shards)):
            point = self._point(shards, time_ms, problem, needs)
            point.is_final = is_final
            point.shards, pieces = self._shards.take(shards)
            self._has_later_writes = any(each.times_ms and sum(each.times_ms) >= 0 for each in pieces)
            point.drop = self._drops.newest(point)
            if is_new_run or _drop_ms(point) != _drop_ms(last):
                point.run, self._run_traits = point.run + 1, traits
            self._uploads.add_point(point, pieces)
            self._last, self.last_ms = point, self._clock.point_ms
        if not problem:
            self.current_until_ms = time_ms
            if not stale:
                self._uploads.note_complete()

    def _is_unchanged(self, shards: list[ShardPoint]) -> bool:
        """Slots change hands and keys move only with writes to a stream."""
        if (last := self._last) is None or (last.floor, last.damaged) != (self.floor, self.damaged):
            return False
        claims = [{each.stream: each.state.slots for each in one} for one in (shards, last.shards)]
        offsets = {each.stream: each.state.offset for each in shards}
        return (
            claims[0] == claims[1]
            and all(each.state.offset in (each.stream_end, offsets[each.stream]) for each in last.shards)
            and all(each.is_idle() for each in self._shards.streams.values())
        )

    def _point(self, shards: list[ShardPoint], time_ms: int, problem: str, needs: int) -> Point:
        last = self._last
        point = Point(
            serial=last.serial + 1 if last else 1,
            number=self._uploads.number,
            time_ms=time_ms,
            uptime_ms=self._clock.uptime_ms,
            interval_ms=self._interval_ms,
            current_until_ms=self.current_until_ms,
            shards=shards,
            run=last.run if last else 0,
            members=self.members,
            shared=self._shared,
            problem=problem,
            floor=self.floor,
            damaged=dict(self.damaged),
        )
        point.needs = min(point.first, needs)
        return point


def _drop_ms(point: Point | None) -> int:
    return point.drop.since_ms if point and point.drop else 0
