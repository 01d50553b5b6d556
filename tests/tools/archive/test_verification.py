"""`verify` on the archive of a recorder that runs on virtual time."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from starling.tools.archive import verification
from starling.tools.archive.verification import age_fault, find_faults
from starling.tools.lib.archives import download, names
from tests.tools.lib.archiver.fakes import Memory, World


@pytest.fixture(autouse=True)
def no_temporary_node(monkeypatch):
    """The scripted shards' snapshots are no RDB files."""
    node = Mock()
    monkeypatch.setattr(download, "_stream_database", lambda _: b"0")
    monkeypatch.setattr(verification, "replayed", lambda *_: nullcontext(node))


@pytest.mark.parametrize("folder", [names.LOG, names.SNAPSHOTS, names.SHARED])
@pytest.mark.parametrize("reads", [0, 1, 2])
def test_objects_that_expire_meanwhile_are_no_fault(folder, reads):
    world = World().start(keep_ms=20_000)
    world.shared = b"settings"
    world.run(38)
    catalog, seen = world.catalog(), []

    def read(name, limit=None):
        seen.extend([name] * name.startswith(folder))
        if len(seen) > reads:
            del world.storage.read
            world.run(18)
        return Memory.read(world.storage, name, limit)

    world.storage.read = read
    assert find_faults(catalog) == []


@pytest.mark.parametrize("harm", [Memory.flip, Memory.delete])
def test_lost_settings_are_a_fault(harm):
    world = World().start()
    world.shared = b"settings" * 10
    world.run(5)
    harm(world.storage, name := world.storage.named(names.SHARED)[0])
    (fault,) = find_faults(world.catalog())
    assert fault.startswith(name)


@pytest.mark.parametrize("silent", [1, 2])
def test_a_point_is_as_old_as_the_last_answer_of_its_shards(silent):
    world = World(2, interval_ms=5000).start()
    world.run(20)
    for each in world.nodes[:silent]:
        each.answers = False
    world.run(60)
    assert not age_fault(world.catalog(), world.time_ms, 90_000)
    world.run(60)
    assert "a:1 has not answered" in age_fault(world.catalog(), world.time_ms, 90_000)
