"""Tests, on simulated nodes, that a primary hands its role to a replica before it shuts down."""

from __future__ import annotations

import os

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT, NoReplyError, SimHost
from tests.cluster.node.simulated import Cluster, config_set, formed_cluster, logged, owns_slots, start_all

pytestmark = pytest.mark.slow

KEY = "b"
"""This key hashes to slot 3300, which the first of three primaries owns."""


def formed(replicas: int = 1, **settings: str) -> tuple[Cluster, list[SimHost]]:
    """Returns three shards, and the nodes of the first."""
    cluster = formed_cluster(3 + 3 * replicas, primaries=3, seed=5, cluster_node_timeout="2000", **settings)
    cluster.until(lambda: all(count_online(host) == replicas for host in cluster.hosts[:3]), 10_000)
    return cluster, cluster.hosts[::3]


def count_online(host: SimHost) -> int:
    return sum(replica.is_online for replica in host.node.server.primary_side.replicas)


def sigterm(host: SimHost) -> None:
    host.node.shutdown(save=None, now=False, force=False, failover=True)


def test_the_replica_has_all_writes_and_paused_clients_are_redirected_to_it() -> None:
    cluster, (first, successor) = formed()
    writer = cluster.client(first.host)
    writer.call("SET", KEY, "before")
    sigterm(first)
    # The next write comes while the replica is about to take over.
    cluster.until(lambda: first.node.server.paused(writes=True), 1000)
    moved = ErrorReply(b"MOVED 3300 %s:%d" % (successor.host.encode(), PORT))
    started_ms = cluster.simulation.now_ms
    assert writer.call("SET", KEY, "meanwhile") == moved
    assert cluster.simulation.now_ms - started_ms < 200
    assert writer.call("GET", KEY) == moved
    assert first.world.alive
    assert successor.call("GET", KEY) == b"before"
    assert successor.call("SET", KEY, "after") == b"OK"
    cluster.until(lambda: not first.world.alive, 1000)
    assert first.world.exit_code == 0
    first.start()
    cluster.until(lambda: first.node.server.replica_side.link_up, 10_000)
    assert owns_slots(successor)
    assert not owns_slots(first)


def test_an_unresponsive_replica_is_skipped() -> None:
    cluster, (first, silent, other) = formed(replicas=2)
    # If two replicas have the same offset, the one with the newer ack is asked first.
    silent.call("PING")
    cluster.until(lambda: first.node.server.primary_side.replicas[0].ack_ms != 0, 2000)
    newest = max(first.node.server.primary_side.replicas, key=lambda each: each.ack_ms)
    if newest.host == other.host:
        silent, other = other, silent
    silent.world.pause()
    sigterm(first)
    cluster.until(lambda: owns_slots(other), 1000)
    silent.world.resume()


def test_a_second_handover_avoids_the_node_that_is_shutting_down() -> None:
    cluster, (first, *candidates) = formed(replicas=2)
    sigterm(first)
    cluster.until(lambda: any(map(owns_slots, candidates)), 1000)
    second, third = sorted(candidates, key=owns_slots, reverse=True)
    assert first.node.core is not None
    assert second.node.core is not None
    ending = second.node.core.peers[first.node.core.me.node_id]
    cluster.until(lambda: count_online(second) == 2 and ending.no_failover, 400)
    assert first.world.alive
    sigterm(second)
    cluster.until(lambda: owns_slots(third), 1000)


def test_a_no_failover_replica_is_not_asked() -> None:
    cluster, (first, replica) = formed()
    replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    assert first.node.core is not None
    core, id_ = first.node.core, str(replica.call("CLUSTER", "MYID"), "ascii")  # type: ignore[arg-type]
    cluster.until(lambda: core.peers[id_].no_failover, 2000)
    sigterm(first)
    cluster.until(lambda: not first.world.alive, 1000)
    assert logged(first, "Unable to find a replica")
    assert not owns_slots(replica)


def test_a_primary_without_replicas_exits_at_once() -> None:
    cluster, _ = formed(replicas=0)
    sigterm(cluster.hosts[0])
    cluster.until(lambda: not cluster.hosts[0].world.alive, 50)


def test_the_handover_waits_for_a_replica_in_full_sync() -> None:
    cluster, (first, replica) = formed()
    replica.crash()
    for number in range(50):
        first.call("SET", f"{{{KEY}}}{number}", os.urandom(100_000))
    replica.start()
    cluster.until(lambda: bool(first.node.server.primary_side.replicas), 5000)
    assert not first.node.server.primary_side.replicas[0].is_online
    sigterm(first)
    cluster.until(lambda: not first.world.alive, 5000)
    assert owns_slots(replica)
    assert replica.call("DBSIZE") == 50


def test_stopping_all_nodes_at_once_is_quick_and_loses_nothing() -> None:
    cluster, _ = formed(appendonly="yes")
    for number in range(30):
        cluster.set(f"key:{number}", str(number))
    for host in cluster.hosts:
        sigterm(host)
    cluster.until(lambda: not cluster.alive(), 2000)
    start_all(cluster.hosts)
    cluster.until(lambda: all(cluster.is_ok(host) for host in cluster.hosts), 20_000)
    assert [cluster.get(f"key:{number}") for number in range(30)] == [b"%d" % each for each in range(30)]


def test_an_aborted_shutdown_may_still_hand_over_and_loses_nothing() -> None:
    cluster, (first, successor) = formed()
    sigterm(first)
    cluster.until(lambda: first.node.server.paused(writes=True), 1000)
    assert first.call("SHUTDOWN", "ABORT") == b"OK"
    # If writes resumed now, this one would be acknowledged here and then lost in the handover.
    cluster.set(KEY, "after")
    cluster.until(lambda: owns_slots(successor), 1000)
    assert cluster.get(KEY) == b"after"
    cluster.simulation.run_for(2000)
    assert first.world.alive
    assert first.node.core is not None
    assert not first.node.core.me.no_failover


def test_with_write_acks_an_in_sync_replica_takes_over() -> None:
    cluster, _ = formed(replicas=2, cluster_write_acks="1")
    first = cluster.hosts[0]
    candidates = [cluster.hosts[3], cluster.hosts[6]]
    cluster.until(lambda: bool(first.node.core and first.node.core.agreed_in_sync), 10_000)
    first.call("SET", KEY, "1")
    sigterm(first)
    cluster.until(lambda: not first.world.alive, 10_000)
    assert sum(map(owns_slots, candidates)) == 1
    cluster.until(lambda: cluster.get(KEY) == b"1", 10_000)


def test_a_successful_shutdown_failover_gets_no_error_reply() -> None:
    cluster, _ = formed()
    with pytest.raises(NoReplyError):
        cluster.hosts[0].call("SHUTDOWN", "FAILOVER")
    cluster.until(lambda: not cluster.hosts[0].world.alive, 100)
    assert owns_slots(cluster.hosts[3])


@pytest.mark.parametrize("replica_returns", [False, True])
def test_no_write_is_accepted_so_late_that_a_replica_has_no_time_for_it(replica_returns):
    cluster, (first, replica) = formed()
    config_set(cluster.hosts, "cluster-node-timeout", "60000")
    writer = cluster.client(first.host)
    replica.world.pause()
    sigterm(first)
    cluster.simulation.run_for(2000)
    writer.send("SET", KEY, "late")
    if replica_returns:
        replica.world.resume()
        assert writer.reply().startswith(b"MOVED")
    cluster.until(lambda: not first.world.alive, 9000)
    assert not first.node.server.stored_count()


def test_a_node_whose_final_save_fails_after_the_hand_over_can_be_elected_again():
    cluster, (first, successor) = formed()
    first.node.shutdown(save=True, now=False, force=False, failover=True)
    cluster.until(lambda: first.node.server.replica_side.link_up, 1000)
    cluster.simulation.run_for(300)
    first.disk.fault = "full"
    cluster.until(lambda: not first.node.shutdown_manager.is_waiting, 1000)
    first.disk.fault = None
    successor.crash()
    cluster.until(lambda: owns_slots(first), 10_000)
