"""Tests a primary that returns to find that another shard has all its slots."""

import pytest

from tests.cluster.node.migrating import KEY, OTHER
from tests.cluster.node.migration.moving import Moving
from tests.support.managed import id_of

pytestmark = pytest.mark.slow


@pytest.fixture
def moving():
    """The target is a fourth shard, with a few slots and two keys."""
    moving = Moving(1, replicas=1, new_shard=True, appendonly="yes", appendfsync="always")
    assert moving.call("MSET", KEY, "old", OTHER, "old") == b"OK"
    moving.move()
    moving.settle()
    return moving


@pytest.mark.parametrize("fault", ["crash", "pause"])
def test_a_replaced_primary_follows_its_drained_successor(moving, fault):
    old, successor, owner = moving.target, moving.target_replica, moving.source
    leave, come_back = (old.crash, old.start) if fault == "crash" else (old.world.pause, old.world.resume)
    moving.isolate(old)
    leave()
    moving.until(lambda: owner.node.core.owners.id_of(0) == id_of(successor) and successor.node.core.is_ok)
    assert len(owner.call("CLUSTER", "MIGRATION", "IMPORT", "0", "10")) == 40
    moving.until(lambda: successor.node.core.me.primary_id == id_of(owner))
    assert moving.call("SET", KEY, "new") == b"OK"
    assert moving.call("DEL", OTHER) == 1
    moving.cluster.network.heal()
    come_back()
    moving.until(lambda: old.node.core.me.primary_id == id_of(owner))
    moving.settle()
    assert moving.open_slots() == []
    assert moving.stored(old) == 1
    assert moving.digests(old) == moving.digests(owner)


def test_a_primary_that_nobody_replaced_keeps_the_only_copy(moving):
    old, replica, owner = moving.target, moving.target_replica, moving.source
    old.crash()
    assert replica.call("CLUSTER", "REPLICATE", id_of(owner)) == b"OK"
    for slot in map(str, range(11)):
        assert owner.call("CLUSTER", "SETSLOT", slot, "IMPORTING", id_of(old)) == b"OK"
        assert owner.call("CLUSTER", "SETSLOT", slot, "NODE", id_of(owner)) == b"OK"
    moving.until(lambda: moving.owners() == {id_of(owner)})
    old.start()
    moving.until(lambda: old.node.core.is_ok)
    assert moving.open_slots() == [old.host]
    assert moving.stored(old) == 2
