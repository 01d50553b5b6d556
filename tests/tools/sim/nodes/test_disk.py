from __future__ import annotations

import random

import pytest

from starling.tools.sim.nodes.disk import SimDisk
from starling.tools.sim.nodes.filesystem import SECTOR_BYTES
from starling.tools.sim.nodes.scheduler import ProcessEnded
from starling.tools.sim.nodes.world import SimWorld
from tests.tools.sim.nodes.hosts import Pair, new_world


def outcomes(change, *names: str, **before: bytes) -> set[tuple[bytes | None, ...]]:
    """Returns what the named files may hold if the power fails after `change(world)`."""
    found = set()
    for seed in range(300):
        world = new_world()
        world.disk.contents = before
        change(world)
        world.disk.cut_power(random.Random(seed))
        found.add(tuple(map(world.disk.contents.get, names)))
    return found


def test_an_unsynced_append_may_be_short_or_zeros() -> None:
    found = outcomes(lambda world: world.open_append("log").write(b"bc"), "log", log=b"a")
    assert found == {(b"a",), (b"ab",), (b"abc",), (b"a\0",), (b"a\0\0",), (b"ab\0",)}


def test_sectors_reach_the_disk_in_any_order() -> None:
    found = outcomes(lambda world: world.open_append("log").write(b"x" * 1000), "log", log=b"a")
    assert (b"a" + bytes(511) + b"x" * 489,) in found
    assert all(data.startswith(b"a") for (data,) in found)


def test_a_file_that_is_swapped_in_without_fsync_may_be_empty_torn_or_stale() -> None:
    def replace(*texts: bytes):
        return lambda world: [world.files.replace("conf", text, durable=False) for text in texts]

    assert outcomes(replace(b"22"), "conf", conf=b"11") >= {(b"",), (b"\0\0",), (b"2",), (b"11",), (b"22",)}
    first, second, third = (digit * SECTOR_BYTES for digit in (b"1", b"2", b"3"))
    assert (third + first,) in outcomes(replace(2 * second, 2 * third), "conf", conf=2 * first)


def test_unsynced_names_are_kept_or_lost_independently() -> None:
    def change(world: SimWorld) -> None:
        world.files.remove("a")
        world.files.rename("b", "c", durable=False)
        world.open_append("d", durable=False).sync()

    renames = ((b"2", None), (None, b"2"))
    expected = {(a, *renamed, d) for a in (b"1", None) for renamed in renames for d in (b"", None)}
    assert outcomes(change, *"abcd", a=b"1", b=b"2") == expected


def test_a_durable_file_is_lost_with_its_unsynced_directory() -> None:
    def change(world: SimWorld) -> None:
        world.files.make_folder("folder", durable=False)
        world.files.write_atomically("folder/a", b"1")

    assert outcomes(change, "folder/a") == {(None,), (b"1",)}


def test_background_fsync_covers_only_earlier_writes() -> None:
    pair = Pair()
    disk = SimDisk()
    world = SimWorld(pair.simulation, pair.network, "10.0.0.9", disk, 0)
    file = world.open_append("log")
    file.write(b"before")
    done: list[str] = []
    file.sync_soon(done.append)
    file.write(b"after")
    pair.simulation.run_for(100)
    assert done == [""]
    assert disk.unsynced == {"log": b"before"}
    assert file.size_bytes == 11


def test_a_process_that_has_lost_power_does_not_clean_up() -> None:
    world = new_world()
    world.disk.changes_left = 1
    with pytest.raises(ProcessEnded):
        world.files.write_atomically("config", b"new")
    assert not world.alive
    assert world.disk.contents == {"temp-1": b"new"}


def test_writing_to_a_removed_file_does_not_bring_it_back() -> None:
    pair, disk = Pair(), SimDisk()
    world = SimWorld(pair.simulation, pair.network, "10.0.0.9", disk, 0)
    file = world.open_append("log")
    world.files.remove("log")
    file.write(b"lost")
    file.sync()
    assert "log" not in disk.contents


def test_a_folder_is_renamed_with_its_files() -> None:
    pair, disk = Pair(), SimDisk()
    files = SimWorld(pair.simulation, pair.network, "10.0.0.9", disk, 0).files
    disk.contents.update({"aof/1": b"a", "aof/2": b"b", "aof2": b"c"})
    files.make_folder("old")
    files.rename("aof", "old/aof")
    assert disk.contents == {"old/aof/1": b"a", "old/aof/2": b"b", "aof2": b"c"}
    with pytest.raises(FileNotFoundError):
        files.rename("aof", "old/aof")
