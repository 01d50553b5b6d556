"""A recorder's uploads, merges and retention, on a storage that is slow or loses objects."""

import shutil
from pathlib import Path
from random import Random

import pytest

from starling.tools.archive.keeping import set_retention
from starling.tools.archive.timeline import timeline
from starling.tools.lib.archiver import merging
from starling.tools.lib.archives import names
from starling.tools.lib.archives.catalog import open_catalog
from starling.tools.lib.archives.objects import Extent, Objects
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import Folder
from tests.tools.lib.archiver.fakes import START_MS, Memory, World, in_turn, seconds

SAMPLE = Path(__file__).parents[2] / "archive" / "version_1"


@pytest.fixture
def small_blocks(monkeypatch):
    monkeypatch.setattr(names, "BLOCKS", (4, 16))


def assert_all_right(world):
    world.assert_right()
    assert seconds(world.catalog())[-1] >= world.time_ms - 1000


def test_slow_uploads_share_a_segment_so_that_the_lag_stays_bounded():
    world = World().start()
    world.upload_ms = 3000
    world.run(60)
    assert world.lag_ms <= 7000
    assert len(world.storage.named(names.LOG)) <= 21
    world.assert_right()
    assert len(seconds(world.catalog())) > 50


@pytest.mark.slow
def test_an_outage_of_the_storage_loses_no_point():
    world = World().start()
    world.run(5)
    world.storage.is_full = True
    world.run(600)
    assert world.lag_ms >= 600_000
    world.storage.is_full = False
    world.run(3)
    assert world.lag_ms == 1000 and len(seconds(world.catalog())) > 600
    assert world.last_write_ms(START_MS + 300_000) == START_MS + 300_000


@pytest.mark.usefixtures("small_blocks")
def test_merging_leaves_few_objects_and_every_second():
    world = World(2).start()
    world.run(40)
    reader = world.catalog()
    reader.spans()
    world.run(30)
    assert len(world.storage.named((names.LOG, names.MERGED))) <= 16
    assert f"{names.MERGED}/{1:012}-{16:012}" in world.storage
    assert_all_right(world)
    assert world.last_write_ms(START_MS + 39_000, reader) == START_MS + 39_000


@pytest.mark.release
def test_requests_do_not_grow_with_the_age():
    world = World().start()
    world.run(4500)
    world.storage.requests.clear()
    world.start()
    assert world.storage.requests.total() <= 12
    assert world.last_write_ms(START_MS + 4_400_000) == START_MS + 4_400_000
    assert world.storage.requests.total() <= 150


@pytest.mark.parametrize("count", [1, 499, 500, 1000, 1001, 5003, 60_000])
def test_the_newest_segment_is_found_without_listing_all(count):
    storage = Memory()
    storage.update({names.segments_name(each, each): b"" for each in range(7, count + 7)})
    assert Objects(storage, "").newest()[0].last == count + 6
    assert storage.requests["list"] <= 30


@pytest.mark.usefixtures("small_blocks")
@pytest.mark.parametrize("harm", [Memory.flip, Memory.delete])
@pytest.mark.parametrize("folder", [names.LOG, names.MERGED, names.SNAPSHOTS])
def test_a_lost_or_damaged_object_causes_a_new_snapshot(folder, harm):
    world = World(2).start()
    world.run(21)
    harm(world.storage, name := world.storage.named(folder)[-(folder == names.LOG)])
    lags = set()
    for _ in range(25):
        world.run(1)
        lags.add(world.lag_ms)
    assert -1 in lags and world.lag_ms == 1000 and world.logged("needs a new snapshot")
    assert_all_right(world)
    if harm is Memory.flip:
        assert f"{name} is damaged" in str(timeline(world.catalog(), world.time_ms))


def test_an_unmounted_disk_gets_a_whole_archive_and_so_does_its_return():
    world = World().start(keep_ms=3_600_000)
    world.shared = b"settings"
    world.run(10)
    mounted = dict(world.storage)
    for contents in ({}, mounted):
        world.storage.clear()
        world.storage.update(contents)
        world.run(40)
        assert_all_right(world)
        catalog = world.catalog()
        assert catalog.objects.shared(catalog.point_at(None).shared) == b"settings"
        assert "archive.json" in world.storage and catalog.objects.keep_ms() == 3_600_000


def test_an_archiver_that_started_before_its_disk_was_mounted_ends_and_then_continues():
    world = World().start()
    world.run(3)
    mounted, identity = dict(world.storage), world.catalog().objects.identity
    world.storage.clear()
    world.start(new_id="of the empty folder").run(5)
    world.storage.clear()
    world.storage.update(mounted)
    with pytest.raises(AdminError, match="now holds another archive"):
        world.run(20)
    world.start().run(5)
    assert world.catalog().objects.identity == identity
    assert world.last_write_ms() == world.time_ms
    assert world.last_write_ms(START_MS + 3500) == START_MS + 3000


def test_an_older_snapshot_stands_in_for_a_lost_one():
    world = World().start(keep_ms=20_000)
    world.run(28)
    del world.storage[world.storage.named(names.SNAPSHOTS)[1]]
    assert world.last_write_ms() == world.time_ms


@pytest.mark.usefixtures("small_blocks")
@pytest.mark.parametrize("seed", range(5))
def test_retention_keeps_the_points_within_its_time(seed):
    rng = Random(seed)
    world = World(2).start(keep_ms=30_000)
    for step in range(8):
        world.shared = b"%d" % rng.randrange(3)
        world.run(rng.randrange(5, 30))
        if step == 4:
            world.start()
    assert_all_right(world)
    catalog = world.catalog()
    assert world.time_ms - 120_000 < seconds(catalog)[0] <= world.time_ms - 30_000
    assert catalog.extents[0].first > 1 and not any(each.obstacle for each in catalog.spans())
    assert all(each.last.shared in (*world.storage, "") for each in catalog.spans())


def test_retention_frees_a_storage_that_takes_no_more_segments():
    world = World().start(keep_ms=20_000)
    world.run(30)
    count, world.storage.is_full = len(world.storage), True
    world.run(60)
    assert len(world.storage) < count - 10
    assert world.last_write_ms() == START_MS + 30_000


def test_the_time_without_an_archiver_does_not_age_the_points():
    world = World().start(keep_ms=60_000)
    world.run(20)
    world.time_ms += 86_400_000
    world.start().run(35)
    assert world.last_write_ms(START_MS + 5000) == START_MS + 5000


@pytest.mark.parametrize("later_ms", [None, 6000])
def test_only_a_separate_step_shortens_the_retention(later_ms, capsys):
    world = World().start(keep_ms=30 * 86_400_000)
    world.run(30)
    world.start(keep_ms=later_ms).run(30)
    assert seconds(world.catalog())[0] < START_MS + 5000
    assert world.logged("keeps its restore points for 30d")
    assert world.logged("keeps 30d, and not the 6s of --keep") == bool(later_ms)
    with pytest.raises(AdminError):
        set_retention(world.catalog(), 6000, yes=False)
    assert "will delete the restore points from" in "".join(capsys.readouterr())
    set_retention(world.catalog(), 6000, yes=True)
    world.run(40)
    assert seconds(world.catalog())[0] > START_MS + 60_000


def test_an_archiver_that_wakes_after_its_segments_were_merged_stops():
    world = World().start()
    world.run(10)
    asleep = world.recorder
    world.start().run(200)
    world.recorder = asleep
    with pytest.raises(AdminError, match="another archiver has written"):
        world.run(20)
    assert world.last_write_ms(START_MS + 12_000) == START_MS + 12_000


@pytest.mark.usefixtures("small_blocks")
def test_segments_of_version_1_are_merged_without_a_change(tmp_path):
    def contents(catalog):
        objects = [whole for _, whole in catalog.read(1, catalog.extents[-1].last)]
        return [[*each.points()] for each in objects], [[*each.pieces(10**9)] for each in objects]

    folder = Folder(shutil.copytree(SAMPLE, tmp_path / "copy"))
    before = open_catalog(folder)
    points, pieces = contents(before)
    for _ in range(2):
        merging.merge_block(1, 17, (), Objects(folder, before.objects.identity, in_turn))
    merged_points, merged_pieces = contents(open_catalog(folder))
    assert len(merged_points) < len(points)
    assert (sum(merged_points, []), sum(merged_pieces, [])) == (sum(points, []), sum(pieces, []))  # noqa: RUF017


def test_retention_keeps_an_older_snapshot_that_stands_in_for_a_lost_one():
    world = World().start(keep_ms=40_000)
    world.run(75)
    del world.storage[world.storage.named(names.SNAPSHOTS)[1]]
    world.run(35)
    assert world.last_write_ms(START_MS + 72_000) == START_MS + 72_000


@pytest.mark.usefixtures("small_blocks")
def test_the_sources_of_a_damaged_merged_object_give_the_same_point():
    world = World().start()
    world.run(10)
    name = world.storage.named(names.MERGED)[-1]
    first, _ = names.numbers_of(name)
    time_ms = world.catalog().objects.segments(Extent(first, first, 0, "")).summary.edges[-1].time_ms
    world.storage.flip(name)
    assert world.catalog().point_at(time_ms).time_ms == time_ms


@pytest.mark.usefixtures("small_blocks")
@pytest.mark.parametrize("name", [f"merged/{2:012}", f"log/{2:012}-copy.json", f"log/{2:012}-{3:012}"])
def test_a_stray_file_stops_neither_merging_nor_retention(name):
    world = World().start(keep_ms=10_000)
    world.run(3)
    world.storage[name] = b"stray"
    world.run(60)
    assert_all_right(world)
    assert seconds(world.catalog())[0] > START_MS + 25_000
