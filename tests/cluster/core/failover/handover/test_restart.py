"""Tests that a node that restarts with less data never overwrites a node that has more."""

from __future__ import annotations

import pytest

from tests.cluster.node.replication.outages import shut_down
from tests.cluster.node.replication.shard import AOF, KEY, TIMEOUT_MS, Shard, data_files, is_down, put_files

pytestmark = pytest.mark.slow

with_and_without_acks = pytest.mark.parametrize("acks", ["0", "1"])


@with_and_without_acks
@pytest.mark.parametrize("shards", [1, 2, 3])
def test_replica_takes_over_from_a_primary_with_an_old_snapshot(acks, shards):
    shard = Shard(shards, cluster_write_acks=acks)
    shard.write()
    shard.primary.call("SAVE")
    shard.write()
    shard.restart(shard.primary)
    shard.assert_nothing_lost()
    assert shard.owner() is shard.replica
    shard.write()


def missing(_old, _new):
    return {}


def old_folder(old, _new):
    return old


def truncated(_old, new):
    return {name: data[:-60] if name.endswith("incr.aof") else data for name, data in new.items()}


@with_and_without_acks
@pytest.mark.parametrize("damage", [missing, old_folder, truncated])
def test_the_replica_takes_over_if_the_aof_lost_data_despite_appendfsync_always(acks, damage):
    shard = Shard(cluster_write_acks=acks, **AOF)
    shard.write()
    old = data_files(shard.primary)
    shard.write()
    shard.restart(shard.primary, files=damage(old, data_files(shard.primary)))
    shard.assert_nothing_lost()
    assert shard.owner() is shard.replica


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({"cluster_write_acks": "1"}, AOF),
        ({"cluster_write_acks": "1"}, {"cluster-write-acks": "0"}),
        ({}, {"cluster-write-acks": "1"}),
        (AOF, {"appendonly": "no"}),
    ],
)
def test_no_data_is_lost_if_settings_change_across_a_restart(before, after):
    shard = Shard(**before)
    shard.write()
    shard.changed = after
    shard.restart(shard.primary)
    shard.assert_nothing_lost()


@with_and_without_acks
@pytest.mark.parametrize(("settings", "how"), [(AOF, "NOSAVE"), ({}, "SAVE")], ids=["aof", "rdb"])
def test_primary_keeps_its_role_after_a_clean_shutdown(acks, settings, how):
    shard = Shard(cluster_write_acks=acks, cluster_node_timeout="15000", **settings)
    shard.write()
    shut_down(shard, shard.primary, how)
    shard.primary.start()
    shard.until(lambda: shard.is_ok(shard.primary), 2100)  # This is the usual delay after a restart.
    shard.assert_nothing_lost()
    assert shard.owner() is shard.primary


@with_and_without_acks
def test_complete_aof_keeps_the_role_despite_pings_and_a_rewrite(acks):
    shard = Shard(cluster_write_acks=acks, repl_ping_replica_period="1", **AOF)
    shard.write()
    shard.primary.call("BGREWRITEAOF")
    shard.run(2500)
    shard.restart(shard.primary)
    shard.assert_nothing_lost()
    assert shard.owner() is shard.primary


@pytest.mark.parametrize("restarts", [1, 3])
def test_lagging_replica_does_not_replace_a_primary_that_has_more(restarts):
    shard = Shard(**AOF)
    shard.write()
    shard.isolate(shard.replica)
    for _ in range(restarts):
        shard.until(lambda: shard.is_ok(shard.primary), 10_000)
        shard.write()
        shard.restart(shard.primary)
    shard.network.heal()
    shard.run(2000)
    shard.assert_nothing_lost()
    assert shard.owner() is shard.primary


@pytest.mark.parametrize("lagging", [0, 1])
def test_the_replica_with_the_most_data_takes_over(lagging):
    shard = Shard(replicas=2)
    shard.write()
    shard.isolate(shard.replicas[lagging])
    shard.write()
    shard.primary.crash()
    shard.replicas[lagging].call("CLIENT", "KILL", "TYPE", "master")
    shard.network.heal()
    shard.restart(shard.primary)
    shard.assert_nothing_lost()
    assert shard.owner() is shard.replicas[1 - lagging]


@with_and_without_acks
def test_a_replica_restarted_without_data_does_not_hide_one_that_has_the_data(acks):
    shard = Shard(replicas=2, cluster_write_acks=acks)
    shard.write()
    shard.restart(shard.primary, shard.replicas[0])
    shard.assert_nothing_lost()
    assert shard.owner() is shard.replicas[1]


@with_and_without_acks
@pytest.mark.parametrize("shards", [1, 2, 3])
def test_no_data_is_lost_if_all_primaries_restart_at_once(acks, shards):
    shard = Shard(shards, cluster_write_acks=acks)
    keys = ["a", "b", "c"]  # These keys are in different thirds of the slot range.
    for key in keys:
        shard.set(key, key)
    shard.write()
    shard.restart(*shard.hosts[:shards])
    shard.assert_nothing_lost()
    assert [shard.get(key) for key in keys] == [key.encode() for key in keys]


@with_and_without_acks
@pytest.mark.parametrize("loser", ["nobody", "primary", "replica"])
def test_no_data_is_lost_if_all_nodes_restart_at_once(acks, loser):
    shard = Shard(cluster_write_acks=acks, **AOF)
    shard.write()
    if loser != "nobody":
        host = getattr(shard, loser)
        host.crash()
        put_files(host, {})
    shard.restart(*shard.hosts)
    shard.assert_nothing_lost()
    assert shard.owner() is (shard.replica if loser == "primary" else shard.primary)


def test_the_newer_snapshot_wins_when_snapshots_become_the_first_aof():
    shard = Shard()
    for host in (shard.primary, shard.replica):
        shard.write()
        shard.settle()
        host.call("SAVE")
    for host in (shard.primary, shard.replica):
        host.crash()
        put_files(host, {"appendonly.aof": data_files(host)["dump.rdb"]})
    shard.changed = AOF
    shard.restart(shard.primary, shard.replica)
    shard.assert_nothing_lost()
    assert shard.owner() is shard.replica


def test_an_rdb_file_saved_while_waiting_for_replicas_does_not_count_as_newer():
    shard = Shard(cluster_write_acks="1")
    shard.write()
    shard.primary.call("SET", "{06S}short", "x", "PX", "500")
    shard.primary.call("SAVE")
    shard.write()
    shard.replica.call("SAVE")
    shard.replica.crash()
    shard.primary.crash()
    shard.run(600)
    shard.primary.start()  # Loading deletes the expired key, which advances the offset.
    shut_down(shard, shard.primary, "SAVE")
    shard.primary.start()
    shard.replica.start()
    shard.assert_nothing_lost()


def test_without_acks_an_unreachable_replica_is_awaited_for_one_node_timeout():
    shard = Shard(cluster_allow_reads_when_down="yes")
    shard.write()
    shard.replica.crash()
    shard.restart(shard.primary)
    shard.run(TIMEOUT_MS - 500)
    for request in (["LLEN", KEY], ["SCAN", "0"], ["FLUSHALL"]):
        assert is_down(shard.primary.call(*request))
    assert shard.primary.call("SYNC").startswith(b"NOMASTERLINK")
    shard.until(lambda: shard.is_ok(shard.primary), 600)


def test_a_late_replica_takes_over_if_nothing_was_written_meanwhile():
    shard = Shard()
    shard.write()
    shard.isolate(shard.replica)
    shard.restart(shard.primary)
    shard.until(lambda: shard.is_ok(shard.primary), 10_000)
    shard.network.heal()
    shard.until(lambda: shard.owner() is shard.replica, 20_000)
    shard.assert_nothing_lost()


def test_with_acks_a_restarted_primary_waits_for_its_replica_until_a_takeover():
    shard = Shard(cluster_write_acks="1", appendonly="yes")
    shard.write()
    shard.replica.crash()
    shard.restart(shard.primary)
    shard.run(4 * TIMEOUT_MS)
    assert is_down(shard.primary.call("LLEN", KEY))
    assert shard.primary.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    shard.until(lambda: shard.is_ok(shard.primary), 5000)
    shard.replica.start()
    shard.assert_nothing_lost()


@with_and_without_acks
@pytest.mark.parametrize("keep", ["primary", "replica"])
def test_no_failover_leaves_the_choice_to_the_operator(acks, keep):
    """A primary restarts from an old backup while its replica, which has newer data, has
    cluster-replica-no-failover set. The operator chooses whose data to keep; keeping the primary's is the
    documented way to restore a backup.
    """
    shard = Shard(cluster_write_acks=acks)
    shard.write()
    shard.primary.call("SAVE")
    backup, backed_up = data_files(shard.primary), list(shard.written)
    shard.write()
    shard.replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    shard.run(500)
    shard.restart(shard.primary, files=backup)
    shard.run(4 * TIMEOUT_MS)
    assert is_down(shard.primary.call("LLEN", KEY))
    assert shard.held_by(shard.replica) == shard.written
    assert getattr(shard, keep).call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    if keep == "primary":
        shard.written = backed_up
    shard.assert_nothing_lost()
    assert shard.owner() is getattr(shard, keep)
    shard.write()


def test_a_replica_moved_from_another_shard_does_not_take_over_with_that_data():
    shard = Shard(cluster_allow_replica_migration="no")
    for _ in range(5):
        shard.set("c", "x" * 1000)
    shard.replica.crash()
    shard.write()
    shard.primary.call("SAVE")
    shard.primary.crash()
    mover = shard.hosts[4]
    assert mover.call("CLUSTER", "REPLICATE", shard.primary.node.core.me.node_id) == b"OK"
    shard.primary.start()
    shard.assert_nothing_lost()
    assert shard.held_by(mover) == shard.written


@with_and_without_acks
@pytest.mark.parametrize("successor", ["new id", "reset", "standalone"])
def test_replica_does_not_sync_from_another_node_at_its_primarys_address(acks, successor):
    shard = Shard(cluster_write_acks=acks)
    shard.write()
    shard.primary.crash()
    if successor == "new id":
        shard.primary.disk.contents.clear()
    if successor == "standalone":
        shard.changed = {"cluster-enabled": "no"}
    shard.primary.start()
    if successor == "reset":
        assert shard.primary.call("CLUSTER", "RESET", "SOFT") == b"OK"
    shard.until(lambda: not shard.replica.node.core.me.is_replica, 20_000)
    assert shard.replica.call("DBSIZE") == 1


def test_a_restarted_primary_does_not_yield_to_the_branch_of_a_primary_that_it_has_replaced(monkeypatch):
    shard = Shard(replicas=2, cluster_write_acks="1", cluster_fast_failover="yes", **AOF)
    shard.run(2000)
    shard.write()
    old = shard.primary
    for host in shard.replicas:  # The winner is to be cut off before it has an in-sync record.
        monkeypatch.setattr(host.node.core._components.in_sync, "_propose", lambda _members: None)
    shard.isolate(old)
    assert old.call("RPUSH", KEY, "read").startswith(b"UNCERTAIN")
    shard.until(lambda: shard.owner() is not old, 30_000)
    shard.run(100)
    shard.owner().node.replication.feed_control([b"PING"])
    shard.network.heal()
    shard.isolate(*shard.replicas)
    monkeypatch.undo()
    shard.until(lambda: shard.owner() is old and old.node.core.agreed_in_sync, 30_000)
    shard.run(500)
    shard.written.append(b"read")
    assert old.call("LRANGE", KEY, "0", "-1") == shard.written
    shard.restart(old)
    shard.network.heal()
    shard.run(4 * TIMEOUT_MS)
    shard.assert_nothing_lost()
