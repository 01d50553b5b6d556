"""Tests that no copy is lost to what happens while a replica stores or loads a full sync."""

import pytest

from starling.cluster.core.admin_commands import Reset
from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.lifecycle.sickness import ENDLESS, SETTINGS, await_replacement
from tests.cluster.node.replication.shard import AOF, KEY, Shard, data_files
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import standalone

pytestmark = pytest.mark.slow


def resync(host):
    host.node.server.replica_side.link.wants_full_sync = True
    host.call("CLIENT", "KILL", "TYPE", "master")


def begin_load(cluster, host):
    """Starts a full sync that stops once the old data is gone. Returns a function that lets it go on."""
    load, released = host.node.persistence.rdb.load, []

    def held_load(**options):
        while not released:
            yield False
        yield from load(**options)

    def release():
        released.append(True)
        host.node.persistence.loading.wake()

    host.node.persistence.rdb.load = held_load
    resync(host)
    cluster.until(lambda: host.node.server.loading, 5000)
    return release


def stored(host):
    return host.node.server.stored_count()


@pytest.mark.parametrize("kind", [Shard, Unsharded])
def test_a_load_outlasts_a_change_of_primary(kind):
    cluster = kind(**AOF) if kind is Unsharded else kind(replicas=2, **AOF)
    cluster.write()
    loading, successor = cluster.replicas
    release = begin_load(cluster, loading)
    cluster.primary.crash()
    cluster.until(lambda: loading.node.core.me.primary_id == successor.node.core.me.node_id, 20_000)
    successor.crash()
    release()
    cluster.run(500)
    assert stored(loading) == 1
    assert (
        not loading.node.core.local_copy.data.state.is_complete
    )  # It may lack writes that the successor has acknowledged.
    successor.start()
    cluster.primary.start()
    cluster.assert_nothing_lost()


def test_a_replica_that_is_elected_during_its_load_serves_the_snapshot():
    shard = Shard(**AOF)
    shard.write()
    for voter in shard.hosts[1:3]:
        voter.world.pause()
    shard.replica.call("CLUSTER", "FAILOVER", "FORCE")
    release = begin_load(shard, shard.replica)
    for voter in shard.hosts[1:3]:
        voter.world.resume()
    shard.until(lambda: shard.replica.node.core.me.owned, 5000)
    shard.run(1500)
    assert shard.replica.call("LLEN", KEY).startswith(b"LOADING")
    release()
    shard.assert_nothing_lost()
    shard.write()
    shard.restart(shard.primary, shard.replica, files={})
    shard.assert_nothing_lost()


def test_a_replica_that_leaves_its_cluster_gives_up_its_load():
    shard = Shard(**AOF)
    shard.write()
    begin_load(shard, shard.replica)
    shard.replica.node.core.execute(shard.replica.world.now_ms(), Reset(hard=True, keys=0))
    shard.run(500)
    assert shard.replica.call("DBSIZE") == 0
    shard.restart(shard.replica)
    assert shard.replica.call("DBSIZE") == 0


@pytest.mark.parametrize("readable", ["snapshot", "aof", "nothing"])
def test_a_promotion_after_a_failed_load_falls_back_on_the_files(readable):
    shard = Shard(**AOF)
    shard.write()
    replica = shard.replica
    replica.disk.errors.fail("EIO", ["files.read_parts"])
    resync(replica)
    shard.until(lambda: replica.node.replication.data.state.is_discarded, 10_000)
    shard.primary.crash()
    for refused in (shard.held_by(replica), *map(replica.call, ("DBSIZE", "SAVE", "BGSAVE", "SYNC"))):
        assert isinstance(refused, ErrorReply)
    if readable != "nothing":
        replica.disk.errors.clear()
    if readable == "aof":
        replica.disk.contents["dump.rdb"] = b"damaged"
    shard.send(replica.host, "CLUSTER", "FAILOVER", "TAKEOVER")
    shard.run(500)
    assert replica.world.alive == (readable != "nothing")
    if replica.world.alive:
        shard.write()
    replica.disk.errors.clear()
    shard.restart(replica)
    shard.assert_nothing_lost()


def test_a_waiting_sub_replica_is_not_sent_a_partly_loaded_snapshot():
    nodes, (primary, middle, last) = standalone(3, seed=1, repl_diskless_sync_delay="1")
    for host in (primary, last):
        host.call("SET", "key", "1")
    middle.call("REPLICAOF", primary.host, str(PORT))
    nodes.until(lambda: middle.node.server.replica_side.link_up, 5000)
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    last.call("REPLICAOF", middle.host, str(PORT))
    nodes.until(lambda: middle.node.server.primary_side.replicas, 500)
    release = begin_load(nodes, middle)
    nodes.simulation.run_for(3000)
    assert stored(last) == 1
    release()
    nodes.until(lambda: last.node.server.replica_side.link_up, 5000)


def newcomer(**settings):
    """Returns a shard whose `replica` is an empty primary, and a function that makes it a replica."""
    shard = Shard(**settings)
    host = shard.replica
    host.call("CONFIG", "SET", "save", "3600 1")
    host.call("CLUSTER", "RESET", "HARD")
    host.call("CLUSTER", "MEET", shard.primary.host, str(PORT))
    shard.run(3000)
    shard.write()
    return shard, lambda: host.call("CLUSTER", "REPLICATE", shard.primary.node.core.me.node_id)


@pytest.mark.parametrize("load", ["disabled", "on-empty-db", "swapdb"])
def test_an_empty_replica_keeps_a_whole_snapshot_if_its_primary_dies(load):
    shard, replicate = newcomer(repl_diskless_load=load)
    shard.replica.disk.fault, shard.replica.disk.slow_ms = "slow", 4000
    replicate()
    shard.run(500)
    shard.primary.crash()
    shard.replica.node.replicas._reconnect()  # A paused link notices the crash only later.
    shard.run(3000)
    shard.replica.disk.fault = None
    shard.assert_nothing_lost()


@pytest.mark.parametrize("load", ["disabled", "on-empty-db", "swapdb"])
def test_the_new_data_is_saved_only_after_the_new_role(load):
    shard, replicate = newcomer(repl_diskless_load=load, appendonly="yes")
    world, held = shard.replica.world, []

    def hold(*job):
        held.append(job)
        return lambda _timeout_ms: None

    world.in_background = hold
    replicate()
    shard.run(1000)
    files = data_files(shard.replica)
    assert not any(KEY.encode() in data for name, data in files.items() if not name.startswith("temp-"))
    del world.in_background
    for job in held:
        world.in_background(*job)
    shard.assert_nothing_lost()


@pytest.mark.parametrize("load", ["disabled", "on-empty-db", "swapdb"])
def test_the_snapshot_of_a_full_sync_survives_a_power_cut(load):
    shard, replicate = newcomer(repl_diskless_load=load)
    shard.replica.disk.fault = "slow"
    replicate()
    shard.until(lambda: shard.replica.node.server.replica_side.link_up, 10_000)
    if load != "disabled":
        shard.run(3000)
    assert KEY.encode() in shard.replica.disk.durable("dump.rdb")


@pytest.mark.parametrize("save", ["", "3600 1"])
@pytest.mark.parametrize("kind", [Shard, Unsharded])
def test_a_node_that_abandoned_a_script_syncs_without_disk_space(kind, save):
    cluster = kind(**SETTINGS | {"cluster_write_acks": "1" if kind is Shard else "2", "appendonly": "no"})
    cluster.write()
    cluster.primary.call("CONFIG", "SET", "save", save)
    cluster.primary.disk.errors.fail("ENOSPC", ["open_append", "fork_save"])
    cluster.send(cluster.primary.host, *ENDLESS)
    await_replacement(cluster, cluster.primary)
    cluster.settle(10_000)
    cluster.run(1000)
    cluster.write()
    cluster.assert_nothing_lost()
