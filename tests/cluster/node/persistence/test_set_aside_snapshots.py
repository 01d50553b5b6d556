"""Tests that a node saves the keys that its cluster has given up, and saves none in ordinary operation."""

import pytest

from starling.cluster.node.persistence.snapshots.set_aside import SNAPSHOTS_MAX
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard
from tests.cluster.node.simulated import hold_children, logged

pytestmark = pytest.mark.slow

PRECIOUS = "{06S}precious"
ASYNC = {"cluster_write_acks": "0"}
FIRST = "set-aside-1-dump.rdb"


def new_shard(**settings):
    shard = Shard(real_defaults=True, rdbcompression="no", **settings)
    shard.write()
    return shard


def snapshots(host):
    return {name: data for name, data in host.disk.contents.items() if name.startswith("set-aside")}


def has_saved(host, key=PRECIOUS):
    return any(key.encode() in data for data in snapshots(host).values())


def assert_no_snapshots(shard):
    shard.run(3 * TIMEOUT_MS)
    shard.settle()
    assert not [host.host for host in shard.hosts if snapshots(host)]


def reassign(shard, slots):
    """Gives slots of the first shard to the second, as `starling fix` does."""
    owner = shard.hosts[1]
    for slot in slots:
        owner.call_ok("CLUSTER", "SETSLOT", str(slot), "NODE", owner.node_id)
    owner.call("CLUSTER", "BUMPEPOCH")
    shard.until(lambda: shard.hosts[2].core.owners[slots[-1]].node_id == owner.node_id, 10_000)


def give_up(shard):
    for host in (shard.primary, shard.replica):
        host.world.pause()
    shard.run(2 * TIMEOUT_MS)
    owner = shard.hosts[1]
    owner.call_ok("CLUSTER", "DELSLOTSRANGE", "0", "5460")
    owner.call_ok("CLUSTER", "ADDSLOTSRANGE", "0", "5460")
    owner.call("CLUSTER", "BUMPEPOCH")
    shard.run(TIMEOUT_MS)


def take_over_without_last_write(shard, key=PRECIOUS):
    """Returns the old primary, which is down and alone has `key`, and its successor."""
    primary = shard.owner()
    (replica,) = {shard.primary, shard.replica} - {primary}
    replica.crash()
    shard.until(lambda: primary.call("SET", key, "1") == b"OK", 10_000)
    primary.crash()
    replica.start()
    shard.run(500)
    replica.call_ok("CLUSTER", "FAILOVER", "TAKEOVER")
    shard.run(2 * TIMEOUT_MS)
    return primary, replica


def until_synced(shard, host):
    shard.until(lambda: host.core.me.is_replica and host.node.server.replica_side.link_up, 60_000)
    shard.settle()


@pytest.mark.parametrize("returning", ["primary", "replica"])
def test_a_given_up_node_saves_its_keys_before_it_syncs_with_another_shard(returning):
    shard = new_shard(**ASYNC)
    give_up(shard)
    host = getattr(shard, returning)
    release = hold_children(host)
    host.world.resume()
    shard.run(3 * TIMEOUT_MS)
    assert host.core.me.primary_id == shard.hosts[1].node_id
    assert host.call("DBSIZE") == 1
    release()
    shard.until(lambda: host.call("DBSIZE") == 0, 10_000)
    assert list(snapshots(host)) == [FIRST]
    assert has_saved(host, KEY)
    assert logged(host, f"{FIRST} --skip-existing`")


def test_with_write_acks_a_given_up_primary_also_keeps_its_keys():
    shard = new_shard()
    give_up(shard)
    shard.primary.world.resume()
    shard.until(lambda: logged(shard.primary, "`starling fix"), 20_000)
    assert has_saved(shard.primary, KEY)
    assert shard.primary.call("DBSIZE") == 1


def test_the_keys_of_a_reassigned_slot_stay_until_they_are_saved():
    shard = new_shard(**ASYNC)
    shard.primary.world.errors.fail("ENOMEM", ["fork_save"], times=1)
    reassign(shard, [0])
    shard.until(lambda: logged(shard.primary, "Can't set aside"), 10_000)
    assert shard.primary.call("DBSIZE") == 1
    shard.until(lambda: shard.primary.call("DBSIZE") == 0, 20_000)
    assert has_saved(shard.primary, KEY)


@pytest.mark.parametrize("settings", [{}, ASYNC, {"repl_diskless_load": "swapdb"}], ids=str)
def test_a_primary_saves_the_writes_that_a_takeover_has_dropped(settings):
    shard = new_shard(**settings)
    old, new = take_over_without_last_write(shard)
    assert new.call("SET", KEY, "newer") == b"OK"
    shard.restart(new)
    shard.run(TIMEOUT_MS)
    old.start()
    until_synced(shard, old)
    assert old.call("DBSIZE") == 1
    assert has_saved(old)
    assert not snapshots(new)


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
def test_no_full_sync_replaces_keys_that_could_not_be_saved(load):
    shard = new_shard(repl_diskless_load=load)
    old, _ = take_over_without_last_write(shard)
    old.start()
    old.world.errors.fail("ENOMEM", ["fork_save"], times=1)
    shard.until(lambda: logged(old, "Can't set aside"), 20_000)
    shard.run(100)
    assert old.call("DBSIZE") == 2
    until_synced(shard, old)
    assert has_saved(old)


def test_a_replica_saves_the_writes_that_its_restarted_primary_has_given_up():
    shard = new_shard()
    files = {name: data for name, data in shard.primary.copy_directory().items() if "nodes.conf" not in name}
    assert shard.primary.call("SET", PRECIOUS, "1") == b"OK"
    shard.replica.crash()
    shard.restart(shard.primary, files=files)
    shard.run(2 * TIMEOUT_MS)
    shard.primary.call_ok("CLUSTER", "FAILOVER", "TAKEOVER")
    shard.run(TIMEOUT_MS)
    shard.replica.start()
    until_synced(shard, shard.replica)
    assert has_saved(shard.replica)


def test_a_further_snapshot_replaces_the_oldest():
    shard = new_shard()
    keys = [f"{PRECIOUS}{number}" for number in range(SNAPSHOTS_MAX + 1)]
    for key in keys:
        old, _ = take_over_without_last_write(shard, key)
        old.start()
        until_synced(shard, old)
        old.call_ok("CLUSTER", "FAILOVER")
        shard.until(lambda: shard.owner() is shard.primary, 10_000)
        shard.settle()
    assert len(snapshots(shard.primary)) == SNAPSHOTS_MAX
    assert [has_saved(shard.primary, key) for key in keys] == [False, *[True] * SNAPSHOTS_MAX]


def test_a_cache_writes_no_snapshot():
    shard = new_shard(save="", appendonly="no", **ASYNC)
    reassign(shard, [0])
    shard.until(lambda: shard.primary.call("DBSIZE") == 0, 10_000)
    assert_no_snapshots(shard)


def test_an_election_leaves_no_snapshot_of_unacknowledged_writes():
    shard = new_shard()
    shard.replica.call_ok("CLUSTER", "FAILOVER", "TAKEOVER")
    until_synced(shard, shard.primary)
    shard.isolate(shard.replica)
    shard.send(shard.replica.host, "SET", PRECIOUS, "1")
    shard.until(lambda: not shard.primary.core.me.is_replica, 20_000)
    shard.network.heal()
    until_synced(shard, shard.replica)
    assert logged(shard.replica, "Discarding what I wrote")
    assert_no_snapshots(shard)


def test_a_replica_that_moves_to_another_shard_leaves_no_snapshot():
    shard = new_shard()
    shard.hosts[4].call_ok("CLUSTER", "FAILOVER", "TAKEOVER")
    shard.run(TIMEOUT_MS)
    shard.replica.call_ok("CLUSTER", "REPLICATE", shard.hosts[4].node_id)
    assert_no_snapshots(shard)
    assert shard.replica.call("DBSIZE") == 0
