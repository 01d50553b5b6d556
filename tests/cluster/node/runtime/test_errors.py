"""Tests that an exception in a timer, cron step or job is reported and stops nothing else."""

from __future__ import annotations

import random

import pytest

from starling.cluster.node.runtime.errors import LOG_INTERVAL_MS
from starling.hot_path import IS_COMPILED
from starling.protocol.gossip.messages import Vote
from starling.tools.sim.nodes.cluster import NoReplyError
from starling.tools.sim.nodes.injection import injected
from tests.cluster.node.simulated import formed_cluster, logged, standalone, synced_pair
from tests.cluster.node.single import SingleNode


def broken(*_):
    raise injected(RuntimeError("broken"))


class Broken:
    """A proxy that forwards to the object `real`, except that the named method raises. It is needed because
    Cython-compiled classes cannot be monkeypatched.
    """

    def __init__(self, real, method):
        self._real = real
        setattr(self, method, broken)

    def __getattr__(self, name):
        return getattr(self._real, name)


@pytest.mark.parametrize("part", ["replicas", "write_acks", "failover", "aof_rewriter", "rdb", "clients"])
def test_a_failing_cron_step_does_not_skip_the_other_steps(part):
    single = SingleNode(appendonly="yes")
    raw = single.connect()
    owner = single.node.persistence if part in ("aof_rewriter", "rdb") else single.node
    setattr(owner, part, Broken(getattr(owner, part), "tick"))
    assert raw.send(b"SET short lived PX 50\r\nBLPOP nothing 1.2\r\n", 2500) == b"+OK\r\n*-1\r\n"
    assert raw.send(b"DBSIZE\r\n") == b":0\r\n"
    assert not any(name.endswith(".aof") for name in single.disk.unsynced)
    assert single.node.errors.count >= 2


def test_failing_expiry_does_not_stop_fsync_or_blocking_timeouts():
    single = SingleNode(appendonly="yes")
    raw = single.connect()
    raw.send(b"SET key value\r\n")
    single.node.engine._cron._start_cycle = broken
    assert raw.send(b"BLPOP nothing 1.2\r\n", 2500) == b"*-1\r\n"
    assert not any(name.endswith(".aof") for name in single.disk.unsynced)
    assert logged(single, "Unhandled error in cron (keyspace)") == 1


def test_errors_are_all_counted_and_logged_at_a_limited_rate_with_a_traceback(single, raw):
    single.node._idleness.tick = lambda: False
    single.node.failover.tick = broken
    single.simulation.run_for(LOG_INTERVAL_MS)
    assert logged(single, "Unhandled error in cron (failover): RuntimeError('broken')") == 1
    assert logged(single, "in broken") == 1
    single.node.engine_host.soon(broken)
    single.simulation.run_for(100)
    assert logged(single, "Unhandled error in a callback") == 1
    assert logged(single, "(99 more since the last report)") == 1
    del single.node.failover.tick, single.node._usual_steps
    assert b"background_errors:102\r\n" in raw.send(b"INFO stats\r\n")
    assert b"background_errors:0\r\n" in raw.send(b"CONFIG RESETSTAT\r\nINFO stats\r\n")


def test_a_bug_in_a_cron_step_fails_the_simulation(single):
    single.node.failover.tick = lambda: 1 / 0
    with pytest.raises(ZeroDivisionError):
        single.simulation.run_for(200)


def test_a_failing_background_job_is_reported_and_the_others_finish():
    single, steps = SingleNode(), []
    single.node.engine_host.in_background(map(broken, [1]))
    single.node.engine_host.in_background(map(steps.append, range(3)))
    single.simulation.run_for(100)
    assert steps == [0, 1, 2]
    assert logged(single, "Unhandled error in a background job") == 1


def test_a_client_whose_queued_request_fails_is_disconnected_not_left_hanging(single, raw):
    raw.send(b"BLPOP nothing 0.2\r\nPING\r\n")
    single.node.clients.before_requests = broken
    single.simulation.run_for(500)
    assert raw.is_closed


def test_a_shutdown_that_raises_is_aborted(single, raw):
    single.node.persistence.rdb.stop = broken
    assert raw.send(b"SHUTDOWN\r\nSET key value\r\n").endswith(b"Check logs.\r\n+OK\r\n")


def test_replies_are_sent_after_a_failed_flush_of_the_replication_stream():
    cluster, primary, replica = synced_pair()

    def once():
        primary.node.replicas._bound_flush = primary.node.replicas.flush
        broken()

    primary.node.replicas._bound_flush = once
    assert primary.call("SET", "key", "value") == b"OK"
    assert primary.node.errors.count == 1
    cluster.until(lambda: replica.call("DBSIZE") == 1, 1000)


def test_the_cluster_timer_keeps_running_after_errors_without_a_busy_loop():
    cluster = formed_cluster(3, primaries=3, cluster_node_timeout="2000")
    node = cluster.hosts[0].node
    node.core.tick = broken
    cluster.simulation.run_for(3000)
    assert 5 < node.errors.count <= 31
    del node.core.tick
    cluster.hosts[1].crash()
    dead = node.core.peers[cluster.hosts[1].node.core.me.node_id]
    cluster.until(lambda: dead.failed, 10_000)


def test_a_failed_role_change_is_retried():
    cluster, primary, replica = synced_pair()
    primary.node.cluster.core_host.role_changed = broken
    assert replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    cluster.until(lambda: primary.node.errors.count > 0, 10_000)
    del primary.node.cluster.core_host.role_changed
    cluster.until(lambda: primary.node.server.replica_side.link_up, 10_000)


@pytest.mark.parametrize("error", ["EMFILE", "ENOMEM", "MemoryError"])
def test_no_vote_is_sent_until_it_is_saved_and_the_voter_stays_alive(error):
    cluster, voter, replica = synced_pair()
    voter.disk.errors.fail(error, ["files.write_atomically", "files.replace"])
    assert replica.call("CLUSTER", "FAILOVER") == b"OK"
    cluster.simulation.run_for(1000)
    assert voter.node.core.epochs.last_vote
    assert replica.node.core.me.is_replica
    assert b"cluster_config_save_status:err" in voter.call("CLUSTER", "INFO")
    assert voter.call("CLUSTER", "SAVECONFIG").startswith(b"ERR error saving")
    voter.disk.errors.clear()
    cluster.until(lambda: not replica.node.core.me.is_replica, 1000)
    assert b"cluster_config_save_status:ok" in voter.call("CLUSTER", "INFO")
    voter.disk.cut_power(random.Random(1))
    assert b"lastVoteEpoch %d " % voter.node.core.epochs.last_vote in voter.disk.contents["nodes.conf"]


def test_a_vote_is_saved_before_it_is_sent_even_if_the_core_fails_right_after_casting_it():
    cluster, voter, replica = synced_pair()
    election, bus, saved = voter.node.core._components.voter, voter.node.cluster.bus, []
    vote, send = election.receive_request, bus.send

    def watched(to, message, **how):
        if isinstance(message, Vote):
            saved.append(voter.disk.contents["nodes.conf"])
        send(to, message, **how)

    election.receive_request, bus.send = lambda *request: broken(vote(*request)), watched
    replica.call("CLUSTER", "FAILOVER")
    cluster.until(lambda: bool(saved), 5000)
    assert b"lastVoteEpoch %d " % voter.node.core.epochs.last_vote in saved[0]


def test_a_rejected_manifest_that_reached_the_disk_is_rolled_back():
    single = SingleNode(appendonly="yes")
    raw = single.connect()
    errors = single.disk.errors
    errors.fail("ENOSPC", ["file.write"])
    raw.send(b"SET first 1\r\n")
    # The new base's own fsync succeeds. The one after the manifest's rename does not.
    errors.fail("EIO", ["files.sync_folder"], skip=1, times=1)
    raw.send(b"BGREWRITEAOF\r\n")
    assert ("files.sync_folder", "EIO") in errors.failed
    errors.clear()
    raw.take(1200)
    assert raw.send(b"SET second 2\r\n") == b"+OK\r\n"
    single.restart()
    assert single.connect().send(b"EXISTS first second\r\n") == b":2\r\n"


@pytest.mark.parametrize("error", ["ENOSPC", "MemoryError"])
@pytest.mark.parametrize("call", ["file.write", "file.sync"])
def test_with_appendfsync_always_a_write_that_is_not_on_disk_is_never_acknowledged(call, error):
    single = SingleNode(appendonly="yes", appendfsync="always")
    raw = single.connect()
    single.disk.errors.fail(error, [call])
    assert raw.send(b"SET key value\r\n").startswith(b"-UNCERTAIN The write could not be stored")
    assert single.world.alive


def test_a_shutdown_completes_even_if_its_handover_fails():
    cluster, primary, _replica = synced_pair()
    primary.node.after_requests = broken
    primary.node.shutdown(save=False, now=False, force=False, failover=True)
    cluster.until(lambda: primary.world.exit_code == 0, 20_000)


def test_a_replica_reconnects_even_if_handling_the_disconnect_raises():
    cluster, primary, replica = synced_pair()
    replica.node.primary_link_changed = broken
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    cluster.until(lambda: replica.node.errors.count > 0, 1000)
    del replica.node.primary_link_changed
    cluster.until(lambda: replica.node.server.replica_side.link_up, 10_000)


def test_a_full_sync_that_fails_to_start_is_started_again():
    cluster, (primary, replica) = standalone(2, seed=1)
    primary.node.replicas._sync_sender._compatible = broken
    replica.call("REPLICAOF", primary.host, "7000")
    cluster.until(lambda: primary.node.errors.count > 0, 10_000)
    del primary.node.replicas._sync_sender._compatible
    cluster.until(lambda: replica.node.server.replica_side.link_up, 10_000)


def test_a_node_exits_if_it_has_no_memory_to_propagate_an_executed_write():
    def no_memory():
        raise injected(MemoryError())

    _cluster, primary, _replica = synced_pair(appendonly="yes")
    primary.node.replication.links.flush_stream_soon = no_memory
    with pytest.raises(NoReplyError):
        primary.call("SET", "key", "value")
    assert primary.world.exit_code == 1
    assert "Out of memory propagating a write" in primary.world.lines[-1]


@pytest.mark.skipif(IS_COMPILED, reason="a compiled class cannot be patched")
def test_a_primary_exits_if_its_backlog_misses_a_write():
    def no_memory(_data):
        raise injected(MemoryError())

    _cluster, primary, _replica = synced_pair()
    primary.node.replication.backlog.append = no_memory
    with pytest.raises(NoReplyError):
        primary.call("SET", "key", "value")
    assert primary.world.exit_code == 1
    assert "Out of memory propagating a write" in primary.world.lines[-1]
