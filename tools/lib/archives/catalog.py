"""Finds the times that an archive can restore, from a listing and a few of its objects."""

from __future__ import annotations

import time
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import groupby, pairwise, takewhile
from operator import attrgetter

from starling.tools.lib.archives import names
from starling.tools.lib.archives.objects import (
    BadObjectError,
    Extent,
    Objects,
    batches,
    cover,
    damage_of,
    read_identity,
)
from starling.tools.lib.archives.points import Point, ShardPoint, Snapshot, choose_shares
from starling.tools.lib.archives.segments import Segments, Summary
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import ARCHIVE_NAME, Location

IDLE_MS = 60_000
"""An idle cluster gets a point this often, which shows that the archiver was running."""
_SEARCH_WIDTH = 4
_READ_AT_ONCE = 256


@dataclass(frozen=True, slots=True)
class Span:
    """Consecutive restore points. The last one stands for the data until `end_ms`."""

    first: Point
    last: Point
    end_ms: int
    obstacle: str
    """Why they cannot be restored, or ""."""

    def covers(self, time_ms: int) -> bool:
        return self.first.time_ms <= time_ms <= self.end_ms + self.last.tolerance_ms


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def show_time(time_ms: int) -> str:
    return (
        datetime.fromtimestamp(time_ms / 1000, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    )


def open_catalog(location: Location) -> Catalog:
    identity = read_identity(location)
    if identity is None:
        raise AdminError(f"{location} is no archive: it has no {ARCHIVE_NAME}")
    return Catalog(Objects(location, identity))


class Catalog:
    """What an archive had when it was listed. `bad` has the known damage, by the object's name."""

    def __init__(self, objects: Objects) -> None:
        self.objects = objects
        self.bad: dict[str, str] = {}
        self._summaries: dict[Extent, Summary] = {}
        self._list()

    def _list(self) -> None:
        # A segment is stored after the objects that it names, so those are listed later.
        self.listed = self.objects.extents()
        self.files = self.objects.entries(names.SNAPSHOTS) | self.objects.entries(names.SHARED)
        self._choose()

    def _choose(self) -> None:
        self.extents = cover(self.listed, self.bad)
        """The usable objects with segments, in order."""
        self._firsts = [each.first for each in self.extents]
        ends = [at for at, each in enumerate(self.extents[:-1]) if self._firsts[at + 1] != each.last + 1]
        self._blocks = [*zip([0, *(at + 1 for at in ends)], [*ends, len(self.extents) - 1], strict=True)]
        """The positions of the first and the last object between each two holes."""
        self._runs: list[tuple[Point, Point]] | None = None

    def note(self, *errors: BadObjectError) -> None:
        """A missing object may have been merged or have expired since the listing."""
        if any(each.is_missing for each in errors):
            self._list()
        listed = {each.name for each in self.listed}.union(self.files)
        self.bad |= {each.name: str(each) for each in errors if each.name in listed}
        self._choose()

    def newest(self) -> Point | None:
        """Returns the last point, which may have a problem."""
        while self.extents and not self._fetch(self.extents[-1:]):
            pass
        return self._summaries[self.extents[-1]].edges[-1] if self.extents else None

    @property
    def floor(self) -> int:
        """The points before this serial have expired, so it is no fault if their objects are gone."""
        return newest.floor if (newest := self.newest()) else 0

    def _fetch(self, extents: Iterable[Extent]) -> bool:
        """Reads summaries. Returns False if that has changed the usable objects."""
        wanted = [each for each in dict.fromkeys(extents) if each not in self._summaries]
        errors = []
        for extent, result in zip(wanted, self.objects.read_all(self.objects.summary, wanted), strict=True):
            if isinstance(result, BadObjectError):
                errors.append(result)
            else:
                self._summaries[extent] = result
        if errors:
            self.note(*errors)
        return not errors

    def runs(self) -> list[tuple[Point, Point]]:
        """Returns the first and the last point of each run that has not expired, the oldest first."""
        while self._runs is None:
            self._note_recorded_damage()
            self._runs = self._search_runs()
        return self._runs

    def _note_recorded_damage(self) -> None:
        if (newest := self.newest()) and newest.damaged:
            stamps = {each.name: each.stamp for each in self.listed}
            stamps |= {name: each.stamp for name, each in self.files.items()}
            found = (name for name, stamp in newest.damaged.items() if stamps.get(name) == stamp)
            self.note(*(BadObjectError(name, "its checksum is wrong") for name in found))

    def _search_runs(self) -> list[tuple[Point, Point]] | None:
        """It skips the objects between two of the same run. Returns None if it must be repeated."""
        floor, extents, known = self.floor, self.extents, self._summaries
        ranges = self._blocks if extents else []
        while ranges:
            if not self._fetch(extents[at] for each in ranges for at in each):
                return None
            unclear, ranges = ranges, []
            for low, high in unclear:
                if high - low > 1 and known[extents[low]].edges[-1].run != known[extents[high]].edges[0].run:
                    cuts = [*range(low, high, -(-(high - low) // _SEARCH_WIDTH)), high]
                    ranges += pairwise(cuts)
        runs = []
        for low, high in self._blocks:
            edges = (edge for each in extents[low : high + 1] if each in known for edge in known[each].edges)
            groups = ([*group] for _, group in groupby(edges, attrgetter("run")))
            runs += [(each[0], each[-1]) for each in groups if each[-1].serial >= floor]
        return runs

    def spans(self) -> list[Span]:
        """Returns the newest first."""
        spans, later = [], None
        for first, last in reversed(self.runs()):
            if not last.problem:
                until_ms = later.current_until_ms if later and later.serial == last.serial + 1 else 0
                spans.append(Span(first, last, max(last.time_ms, until_ms), self._usable(last)[1]))
            later = first
        return spans

    def gaps(self, from_ms: int, to_ms: int) -> list[tuple[int, int]]:
        """Returns the start and end of each time between two spans that overlaps a period."""
        pairs = (
            each for each in pairwise(reversed(self.spans())) if not each[0].covers(each[1].first.time_ms)
        )
        found = ((before.end_ms, after.first.time_ms) for before, after in pairs)
        return [each for each in found if min(each) < to_ms and max(each) > from_ms]

    def start_of_reading(self, time_ms: int) -> Point:
        """Returns a point from which all streams can be parsed, up to a time if there is one."""
        if not (spans := self.spans()):
            raise AdminError("the archive has no restore point yet")
        earlier = [each for each in spans if each.first.time_ms <= time_ms]
        whole = (each for each in earlier if not any(shard.is_stale for shard in each.last.shards))
        span = next(whole, earlier[0] if earlier else None)
        return spans[-1].first if span is None else self.last_in(span, attrgetter("time_ms"), time_ms)

    def _usable(self, point: Point) -> tuple[list[ShardPoint], str]:
        """Returns the shards with the snapshots to use, and what keeps the point from being restored."""
        shards, obstacles = [], {}
        for each in point.shards:
            obstacle = self.obstacle(each.snapshot, point.number) if each.snapshot else ""
            if obstacle and each.earlier and not self.obstacle(each.earlier, point.number):
                shards.append(replace(each, snapshot=each.earlier, earlier=None))
            else:
                shards.append(each)
                obstacles[each.stream] = obstacle
        needed = choose_shares(shards) if any(obstacles.values()) else ()
        return shards, next(filter(None, (obstacles.get(each.shard.stream) for each in needed)), "")

    def snapshot_fault(self, snapshot: Snapshot) -> str:
        if (entry := self.files.get(snapshot.name)) is None or entry.size != snapshot.size:
            return str(BadObjectError(snapshot.name, "its size is wrong" * (entry is not None)))
        return self.bad.get(snapshot.name, "")

    def obstacle(self, snapshot: Snapshot, number: int) -> str:
        """Says why a snapshot and its stream do not lead up to a segment, or returns ""."""
        at = bisect_right(self._firsts, number) - 1
        start = next((self._firsts[low] for low, high in self._blocks if low <= at <= high), number + 1)
        return self.snapshot_fault(snapshot) or (self.hole(start - 1) if start > snapshot.first else "")

    def hole(self, number: int) -> str:
        """Says why no usable object has a segment."""
        damaged = (name for name in self.bad if name.startswith((names.LOG, names.MERGED)))
        for name in damaged:
            if (numbers := names.numbers_of(name)) and numbers[0] <= number <= numbers[1]:
                return self.bad[name]
        return str(BadObjectError(names.segments_name(number, number)))

    def read(self, first: int, last: int) -> Iterator[tuple[Extent, Segments]]:
        """Yields the objects with a range of segments, which can overlap if some were merged meanwhile.
        Raises BadObjectError, which it has noted.
        """
        previous = ""
        while first <= last:
            at = bisect_right(self._firsts, first) - 1
            if at < 0 or self.extents[at].last < first:
                raise BadObjectError(names.segments_name(first, first))
            batch = next(
                batches(self.extents[at : min(bisect_right(self._firsts, last), at + _READ_AT_ONCE)])
            )
            for extent, result in zip(
                batch, self.objects.read_all(self.objects.segments, batch), strict=True
            ):
                if isinstance(result, BadObjectError):
                    self.note(result)
                    break
                if previous and extent.first == first and result.summary.previous not in (previous, ""):
                    self.note(BadObjectError(extent.name, "it does not follow the segment before it"))
                    break
                yield extent, result
                first, previous = extent.last + 1, result.checksum

    def last_in(self, span: Span, clock: Callable[[Point], int], limit: int) -> Point:
        """Returns the last point of a span up to a time or an uptime, with the snapshots to use.

        Raises a noted BadObjectError.
        """
        point = span.last if clock(span.last) <= limit else self._search_point(span, clock, limit)
        return point if point.problem else replace(point, shards=self._usable(point)[0])

    def _search_point(self, span: Span, clock: Callable[[Point], int], limit: int) -> Point:
        low, high = (
            bisect_left(self._firsts, span.first.number + 1),
            bisect_right(self._firsts, span.last.number),
        )
        extents = self.extents

        def start_of(extent: Extent) -> int:
            if not self._fetch([extent]):
                raise BadObjectError(extent.name)
            return clock(self._summaries[extent].edges[0])

        extent = extents[bisect_right(extents, limit, low, high, key=start_of) - 1]
        try:
            with damage_of(extent.name):
                run = (each for each in self.objects.segments(extent).points() if each.run == span.last.run)
                return max(takewhile(lambda each: clock(each) <= limit, run), key=clock, default=span.first)
        except BadObjectError as error:
            self.note(error)
            raise

    def point_at(self, time_ms: int | None) -> Point:
        """Returns the last restore point up to a time, or the newest one. Raises AdminError.

        A point can have writes from between its time and its last reading. A time within that span gets the
        point before it, which has no later write.
        """
        while True:
            span, before = self._span_at(time_ms), self.extents
            try:
                point = self.last_in(span, attrgetter("time_ms"), span.end_ms if time_ms is None else time_ms)
                break
            except BadObjectError:
                if self.extents == before:
                    raise
        if point.problem:  # A run of version 1 can have both kinds of points.
            raise AdminError(f"{show_time(point.time_ms)} cannot be restored: {point.problem}")
        if time_ms is not None and point.time_ms < time_ms < max(each.read_ms for each in point.shards):
            with suppress(AdminError):
                return self.point_at(point.time_ms - 1)
        return point

    def _span_at(self, time_ms: int | None) -> Span:
        spans = self.spans()
        whole = [each for each in spans if not each.obstacle]
        if time_ms is None and whole:
            return whole[0]
        if time_ms is None or not spans:
            raise AdminError(
                f"no point can be restored: {spans[-1].obstacle}"
                if spans
                else "the archive has no restore point yet"
            )
        found = next((each for each in spans if each.covers(time_ms)), None)
        if found is not None and not found.obstacle:
            return found
        before = max((each.last.time_ms for each in whole if each.last.time_ms <= time_ms), default=None)
        after = min((each.first.time_ms for each in whole if each.first.time_ms > time_ms), default=None)
        if found is not None:
            reason = f"cannot be restored: {found.obstacle}"
        elif all(each.first.time_ms > time_ms for each in spans):
            reason = "is before the oldest restore point"
        elif all(each.first.time_ms <= time_ms for each in spans):
            reason = "is after the newest restore point"
        else:
            reason = "is in a gap"
        text = f"{show_time(time_ms)} {reason}"
        text += "" if before is None else f". The last point before it is {show_time(before)}"
        raise AdminError(text + ("" if after is None else f". The next point is {show_time(after)}"))
