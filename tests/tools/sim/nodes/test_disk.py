from __future__ import annotations

import random

import pytest

from starling.tools.sim.nodes.disk import SimDisk
from starling.tools.sim.nodes.world import ProcessEnded, SimWorld
from tests.tools.sim.nodes.test_network import Pair


def test_power_cut_can_lose_only_unsynced_data() -> None:
    sizes, replaced = set(), set()
    for seed in range(40):
        pair = Pair()
        disk = SimDisk()
        world = SimWorld(pair.simulation, pair.network, "10.0.0.9", disk, 0)
        file = world.open_append("log")
        file.write(b"synced")
        file.sync()
        file.write(b"more")
        world.files.write_atomically("config", b"old")
        world.files.replace("config", b"new", durable=False)
        disk.cut_power(random.Random(seed))
        assert b"syncedmore".startswith(disk.contents["log"])
        sizes.add(len(disk.contents["log"]))
        replaced.add(disk.contents["config"])
    assert sizes == set(range(6, 11))
    assert replaced == {b"old", b"new"}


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


def test_power_cut_can_undo_a_removal_unless_the_file_was_recreated() -> None:
    found = set()
    for seed in range(10):
        pair = Pair()
        disk = SimDisk()
        world = SimWorld(pair.simulation, pair.network, "10.0.0.9", disk, 0)
        for name in ("gone", "again"):
            world.files.write_atomically(name, b"old")
            world.files.remove(name)
        world.open_append("again")
        disk.cut_power(random.Random(seed))
        assert disk.contents["again"] == b""
        found.add(disk.contents.get("gone"))
    assert found == {None, b"old"}


def test_power_can_fail_in_the_middle_of_a_change() -> None:
    left = set()
    for seed in range(20):
        pair = Pair()
        disk = SimDisk()
        world = SimWorld(pair.simulation, pair.network, "10.0.0.9", disk, 0)
        world.files.write_atomically("config", b"old")
        disk.changes_left = 1
        world.files.write_atomically("other", b"whole")
        with pytest.raises(ProcessEnded):
            world.files.write_atomically("config", b"older")
        assert not world.alive
        disk.changes_left = None
        disk.cut_power(random.Random(seed))
        assert disk.contents["other"] == b"whole"
        left.add(disk.contents["config"])
    assert left == {b"old", b"older"}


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
    files.rename("aof", "old/aof")
    assert disk.contents == {"old/aof/1": b"a", "old/aof/2": b"b", "aof2": b"c"}
    with pytest.raises(FileNotFoundError):
        files.rename("aof", "old/aof")
