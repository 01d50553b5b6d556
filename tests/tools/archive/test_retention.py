"""Retention and the lookup of points, on seeded archives in memory."""

import io
import json
from random import Random

import pytest

from starling.protocol.archiving import NodeState
from starling.tools.archive import retention
from starling.tools.archive.maintenance import Maintenance
from starling.tools.archive.timeline import timeline
from starling.tools.archive.warning_log import WarningLog
from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.points import ShardPoint, Snapshot
from starling.tools.lib.archives.segments import Header
from starling.tools.lib.client.connection import Access
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import Entry
from tests.support.waiting import until


class Memory(dict):
    reads = 0

    def create(self, name, content):
        self[name] = content.read()

    def read(self, name, limit=None):
        self.reads += 1
        if name not in self:
            raise FileNotFoundError(name)
        yield self[name][:limit]

    def delete(self, name):
        del self[name]

    def entries(self, folder):
        return {
            name.partition("/")[2]: Entry(len(data), "")
            for name, data in self.items()
            if name.startswith(f"{folder}/")
        }


class Archive:
    """Two shards, with slow snapshots, gaps, segments without a point, and changing settings."""

    def __init__(self, rng, count, changes=0.1):
        self.location, self.points = Memory(), []
        description = {"format": segments.FORMAT, "version": 1, "id": "id"}
        self.location.create("archive.json", io.BytesIO(json.dumps(description).encode()))
        snapshots, pending, time_ms, run, traits, shared = [None, None], None, 0, 0, None, ""
        for number in range(1, count + 1):
            if pending and (None in snapshots or rng.random() < 0.3):
                snapshot = Snapshot(segments.snapshot_name(pending[1], "t"), 1, "", 0, pending[1], 0)
                self.location[snapshot.name], snapshots[pending[0]], pending = b"x", snapshot, None
            elif not pending and (None in snapshots or rng.random() < changes):
                pending = snapshots.index(None) if None in snapshots else rng.randrange(2), number
            if rng.random() < changes:
                self.location[shared := segments.shared_name(number, b"")] = b""
            is_gap, problem = rng.random() < changes, "none" * (None in snapshots or rng.random() < changes)
            time_ms += 60_000 if is_gap else 1000
            run += is_gap or traits != (problem, shared, *snapshots)
            traits = problem, shared, *snapshots
            states = (NodeState(True, "", 0, slots=[slots]) for slots in ([0, 9], [10, 16383]))
            shards = [
                ShardPoint(f"s{at}", "", each, 0, snapshot=snapshots[at]) for at, each in enumerate(states)
            ]
            header = Header("id", number, "", time_ms, 1000, 0, shards, run, shared=shared, problem=problem)
            header.needs = min(header.first, pending[1] if pending else number)
            self.location[segments.segment_name(number)] = segments.encode(header, [])
            self.points += [] if problem else [header]

    def is_whole(self, point):
        names = [*map(segments.segment_name, range(point.first, point.number + 1))]
        return all(name in self.location for name in (*names, *(each.name for each in point.snapshots)))


@pytest.mark.parametrize("seed", range(20))
def test_retention_keeps_the_points_within_its_time_and_the_newest(seed):
    rng = Random(seed)
    archive = Archive(rng, 80)
    end_ms = archive.points[-1].time_ms
    for oldest_ms in (*sorted(rng.sample(range(end_ms), 3)), 10 * end_ms):
        catalog = Catalog(archive.location)
        if boundary := retention.boundary_at(catalog, oldest_ms):
            for name in retention.expired(catalog, boundary):
                del archive.location[name]
        earlier = [each for each in archive.points if each.time_ms <= oldest_ms]
        for point in archive.points[max(len(earlier) - 1, 0) :]:
            assert archive.is_whole(point) and point.shared in (*archive.location, "")
            assert Catalog(archive.location).point_at(point.time_ms).number == point.number
    assert Catalog(archive.location).numbers[0] == archive.points[-1].needs


@pytest.mark.parametrize("seed", range(20))
def test_a_point_is_offered_only_if_its_objects_are_there(seed):
    rng = Random(seed)
    archive = Archive(rng, 60)
    names = [name for name in archive.location if name.startswith(("log/", "snapshots/"))]
    del archive.location[lost := rng.choice(names)]
    catalog = Catalog(archive.location)
    for point in archive.points:
        if archive.is_whole(point):
            assert catalog.point_at(point.time_ms).number == point.number
        elif segments.segment_name(point.number) != lost:
            with pytest.raises(AdminError, match=f"{lost} is missing"):
                catalog.point_at(point.time_ms)
            assert f"{lost} is missing" in [each["detail"] for each in timeline(catalog)]


def test_retention_frees_a_storage_that_takes_no_more_segments():
    archive = Archive(Random(1), 80)
    maintenance = Maintenance(archive.location, "id", Access(), 1, WarningLog())

    def is_cleaned():
        maintenance.collect([])
        maintenance.begin_cleaning([], 81, is_failing=True)
        return segments.segment_name(archive.points[-1].needs - 1) not in archive.location

    until("old segments to be deleted", is_cleaned, 30)
    maintenance.close()
    assert archive.is_whole(archive.points[-1])


def test_a_time_takes_the_last_point_before_it_unless_it_is_in_a_gap():
    archive = Archive(Random(1), 100)
    catalog = Catalog(archive.location)
    for point, later in zip(archive.points, archive.points[1:], strict=False):
        assert catalog.point_at(point.time_ms + 999).number == point.number
        if later.time_ms - point.time_ms > 30_000:
            with pytest.raises(AdminError, match="is in a gap"):
                catalog.point_at(point.time_ms + 10_000)
    with pytest.raises(AdminError, match="before the oldest"):
        catalog.point_at(0)
    with pytest.raises(AdminError, match="after the newest"):
        catalog.point_at(10**9)


def test_a_listing_reads_few_headers():
    archive = Archive(Random(1), 1000, changes=0)
    assert [each["kind"] for each in timeline(Catalog(archive.location))] == ["restorable"]
    assert archive.location.reads < 30
