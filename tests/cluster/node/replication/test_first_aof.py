"""Tests that with cluster-write-acks and `appendfsync always`, only what a restart loads is acknowledged."""

import pytest

from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.protocol.aof import position_line
from starling.protocol.position import Position
from tests.cluster.node.replication.shard import AOF, KEY, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import hold_children, power_off, start_all

pytestmark = pytest.mark.slow


def sharded(**settings):
    return Shard(cluster_write_acks="1", **AOF | settings)


def resync_slowly(shard, replica):
    shard.restart(replica)
    replica.node.server.replica_side.link.wants_full_sync = True
    release = hold_children(replica)
    shard.until(lambda: replica.node.persistence.aof_rewriter.is_running, 10_000)
    shard.run(3000)
    return release


def is_refused(shard):
    return shard.owner().call("SET", "{06S}refused", "1").startswith((b"NOREPLICAS", b"UNCERTAIN"))


def cut_power(shard):
    power_off(shard.alive(), shard.simulation.random)
    start_all(shard.hosts)


def assert_serves_and_keeps_writes(shard):
    shard.run(300)
    shard.settle()
    shard.write(10)
    cut_power(shard)
    shard.assert_nothing_lost()


@pytest.mark.parametrize("rewrites_end", [False, True])
@pytest.mark.parametrize(
    "settings", [{}, {"repl_diskless_load": "swapdb", "aof_use_rdb_preamble": "no"}], ids=["file", "socket"]
)
def test_a_failover_between_resynced_replicas_loses_no_write(settings, rewrites_end):
    shard = Unsharded(**AOF | settings)
    shard.write()
    releases = [resync_slowly(shard, replica) for replica in shard.replicas]
    shard.replica.call("CLUSTER", "FAILOVER")
    shard.until(lambda: shard.owner() is shard.replica, 10_000)
    shard.run(500)
    shard.primary.crash()
    shard.run(5000)
    assert is_refused(shard)
    if rewrites_end:
        for release in releases:
            release()
    else:
        cut_power(shard)
    assert_serves_and_keeps_writes(shard)


def test_writes_continue_without_a_replica_that_has_no_aof_yet():
    shard = sharded(replicas=2)
    shard.write()
    release = resync_slowly(shard, shard.replica)
    shard.write()
    core = shard.primary.node.core
    assert core.agreed_in_sync == (shard.replicas[1].node.core.me.node_id,)
    assert "AOF" in why_not_ready(shard.replica.node.server)
    release()
    shard.until(lambda: len(core.agreed_in_sync) == 2, 100)
    assert why_not_ready(shard.replica.node.server) == ""


@pytest.mark.parametrize("role", ["primary", "replica"])
@pytest.mark.parametrize("is_saving", [False, True])
def test_enabling_the_aof_stops_writes_but_not_reads_until_it_exists(role, is_saving):
    shard = sharded()
    host = getattr(shard, role)
    host.call("CONFIG", "SET", "appendonly", "no")
    shard.write()
    release = hold_children(host)
    if is_saving:
        host.call("BGSAVE")
    host.call("CONFIG", "SET", "appendonly", "yes")
    assert is_refused(shard)
    assert shard.primary.call("LRANGE", KEY, "0", "-1") == shard.written
    release()
    assert_serves_and_keeps_writes(shard)


def test_writes_resume_soon_after_rewrites_stop_failing():
    shard = sharded()
    shard.write()
    shard.replica.disk.errors.fail("ENOSPC", ["child"])
    shard.restart(shard.replica)
    shard.replica.node.server.replica_side.link.wants_full_sync = True
    shard.until(lambda: shard.replica.node.persistence.aof_rewriter.failures == 3, 10_000)
    assert is_refused(shard)
    shard.replica.disk.errors.clear()
    shard.run(5000)
    assert_serves_and_keeps_writes(shard)


def test_no_appendfsync_on_rewrite_does_not_apply_to_acknowledged_writes():
    shard = sharded(no_appendfsync_on_rewrite="yes")
    for host in (shard.primary, shard.replica):
        hold_children(host)
        host.call("BGREWRITEAOF")
    assert_serves_and_keeps_writes(shard)


def test_a_replica_that_skips_its_fsyncs_counts_again_after_its_rewrite():
    shard = sharded(no_appendfsync_on_rewrite="yes")
    release = hold_children(shard.replica)
    shard.replica.call("CONFIG", "SET", "cluster-write-acks", "0")
    shard.replica.call("BGREWRITEAOF")
    assert is_refused(shard)
    shard.until(lambda: shard.primary.node.server.lacks_in_sync_replicas, 10_000)
    release()
    assert_serves_and_keeps_writes(shard)


def test_waitaof_ignores_what_a_replica_had_fsynced_before_its_full_sync():
    shard = Shard(repl_diskless_load="swapdb", **AOF)
    shard.isolate(shard.primary)
    shard.primary.call("SET", "{06S}discarded", "x" * 10_000)
    shard.until(lambda: shard.owner() is shard.replica, 30_000)
    release = hold_children(shard.primary)
    shard.network.heal()
    shard.until(lambda: shard.primary.node.persistence.aof_rewriter.is_running, 30_000)
    client = shard.client(shard.replica.host)
    assert client.call("RPUSH", KEY, "0") == 1
    assert client.call("WAITAOF", "0", "1", "500") == [1, 0]
    release()
    assert client.call("WAITAOF", "0", "1", "500") == [1, 1]


def test_waitaof_waits_for_a_first_rewrite_that_is_only_scheduled():
    """MIGRATE takes an error to mean that the target has no AOF, and deletes its keys."""
    shard = Shard()
    release = hold_children(shard.primary)
    shard.primary.call("BGSAVE")
    shard.primary.call("CONFIG", "SET", "appendonly", "yes")
    shard.write()
    assert shard.primary.call("WAITAOF", "1", "0", "500") == [0, 0]
    assert not shard.primary.node.server.aof_buffer.pending
    release()
    assert shard.primary.call("WAITAOF", "1", "0", "2000") == [1, 0]


def test_a_replica_that_is_killed_before_its_first_aof_keeps_its_old_files():
    shard = sharded()
    shard.write()
    resync_slowly(shard, shard.replica)
    shard.restart(shard.primary, shard.replica, files={})
    shard.assert_nothing_lost()


def test_a_rewritten_aof_has_a_position_from_the_start():
    shard = sharded(aof_use_rdb_preamble="no")
    shard.write()
    node = shard.primary.node
    shard.primary.call("BGREWRITEAOF")
    shard.until(lambda: not node.persistence.aof_rewriter.is_running, 1000)
    shard.restart(shard.primary)
    assert shard.primary.node.replication.position().id == node.replication.id


def test_files_from_an_abandoned_branch_do_not_replace_the_in_sync_ones():
    """A replica has such files if it was promoted, and then lost the slots to its re-elected primary."""
    shard = sharded(replicas=2)
    shard.write()
    position = shard.replica.node.replication.position()
    shard.replica.crash()
    shard.write()
    branch = Position("a" * 40, position.offset + 10, position.lineage)
    files = shard.replica.disk.contents
    files[max(name for name in files if name.endswith("incr.aof"))] += position_line(branch.encode())
    cut_power(shard)
    shard.assert_nothing_lost()
