"""A primary that ends has a replica take over first: whole nodes in the simulated World."""

from __future__ import annotations

import os

from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT, SimCluster, SimHost

KEY = "b"
"""Its slot is 3300: the first of three primaries owns it."""


def formed(replicas: int = 1, **settings: str) -> SimCluster:
    cluster = SimCluster(5, 3 + 3 * replicas, cluster_node_timeout="2000", **settings)
    cluster.form(primaries=3)
    cluster.until(lambda: all(count_online(host) == replicas for host in cluster.hosts[:3]), 10_000)
    return cluster


def count_online(host: SimHost) -> int:
    return sum(replica.is_online for replica in host.node.replication.replicas)


def sigterm(host: SimHost) -> None:
    host.node.shutdown(save=None, now=False, force=False, failover=True)


def leads(host: SimHost) -> bool:
    assert host.node.core is not None
    return bool(host.node.core.me.owned)


def test_the_replica_has_all_and_waiting_clients_are_sent_to_it() -> None:
    cluster = formed()
    first, heir = cluster.hosts[0], cluster.hosts[3]
    writer = cluster.client(first.host)
    writer.call("SET", KEY, "before")
    sigterm(first)
    # The next write comes while the replica is about to take over.
    cluster.until(lambda: first.node.server.paused(writes=True), 1000)
    moved = ErrorReply(b"MOVED 3300 %s:%d" % (heir.host.encode(), PORT))
    started_ms = cluster.simulation.now_ms
    assert writer.call("SET", KEY, "meanwhile") == moved
    assert cluster.simulation.now_ms - started_ms < 200
    assert writer.call("GET", KEY) == moved
    assert first.world.alive
    assert heir.call("GET", KEY) == b"before"
    assert heir.call("SET", KEY, "after") == b"OK"
    cluster.until(lambda: not first.world.alive, 1000)
    assert first.world.exit_code == 0
    first.start()
    cluster.until(lambda: first.node.replication.link_up, 10_000)
    assert leads(heir)
    assert not leads(first)


def test_a_replica_that_does_not_answer_is_passed_over() -> None:
    cluster = formed(replicas=2)
    first, silent, other = cluster.hosts[0], cluster.hosts[3], cluster.hosts[6]
    # Of two that have the same, the one heard of last is asked first.
    silent.call("PING")
    cluster.until(lambda: first.node.replication.replicas[0].ack_ms != 0, 2000)
    newest = max(first.node.replication.replicas, key=lambda each: each.ack_ms)
    if newest.host == other.host:
        silent, other = other, silent
    silent.world.pause()
    sigterm(first)
    cluster.until(lambda: leads(other), 1000)
    silent.world.resume()


def test_whoever_takes_over_and_ends_as_well_chooses_one_that_stays() -> None:
    cluster = formed(replicas=2)
    first, *heirs = cluster.hosts[0], cluster.hosts[3], cluster.hosts[6]
    sigterm(first)
    cluster.until(lambda: any(map(leads, heirs)), 1000)
    second, third = sorted(heirs, key=leads, reverse=True)
    assert first.node.core is not None
    assert second.node.core is not None
    ending = second.node.core.peers[first.node.core.me.node_id]
    cluster.until(lambda: count_online(second) == 2 and ending.no_failover, 400)
    assert first.world.alive
    sigterm(second)
    cluster.until(lambda: leads(third), 1000)


def test_a_replica_that_must_not_fail_over_is_not_asked() -> None:
    cluster = formed()
    first, replica = cluster.hosts[0], cluster.hosts[3]
    replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    assert first.node.core is not None
    core, id_ = first.node.core, str(replica.call("CLUSTER", "MYID"), "ascii")  # type: ignore[arg-type]
    cluster.until(lambda: core.peers[id_].no_failover, 2000)
    sigterm(first)
    cluster.until(lambda: not first.world.alive, 1000)
    assert any("Unable to find a replica" in line for line in first.world.lines)
    assert not leads(replica)


def test_without_a_replica_it_ends_at_once() -> None:
    cluster = formed(replicas=0)
    sigterm(cluster.hosts[0])
    cluster.until(lambda: not cluster.hosts[0].world.alive, 50)


def test_a_replica_that_gets_its_copy_is_waited_for() -> None:
    cluster = formed()
    first, replica = cluster.hosts[0], cluster.hosts[3]
    replica.crash()
    for number in range(50):
        first.call("SET", f"{{{KEY}}}{number}", os.urandom(100_000))
    replica.start()
    cluster.until(lambda: bool(first.node.replication.replicas), 5000)
    assert not first.node.replication.replicas[0].is_online
    sigterm(first)
    cluster.until(lambda: not first.world.alive, 5000)
    assert leads(replica)
    assert replica.call("DBSIZE") == 50


def test_all_at_once_end_soon_and_come_back_with_everything() -> None:
    cluster = formed(appendonly="yes")
    for number in range(30):
        cluster.set(f"key:{number}", str(number))
    for host in cluster.hosts:
        sigterm(host)
    cluster.until(lambda: not cluster.alive(), 2000)
    for host in cluster.hosts:
        host.start()
    cluster.until(lambda: all(cluster.is_ok(host) for host in cluster.hosts), 20_000)
    assert [cluster.get(f"key:{number}") for number in range(30)] == [b"%d" % each for each in range(30)]


def test_one_that_is_called_off_may_have_been_replaced_and_loses_nothing() -> None:
    cluster = formed()
    first, heir = cluster.hosts[0], cluster.hosts[3]
    sigterm(first)
    cluster.until(lambda: first.node.server.paused(writes=True), 1000)
    assert first.call("SHUTDOWN", "ABORT") == b"OK"
    # Released now, this write would be acknowledged here and be gone with the handover.
    cluster.set(KEY, "after")
    cluster.until(lambda: leads(heir), 1000)
    assert cluster.get(KEY) == b"after"
    cluster.simulation.run_for(2000)
    assert first.world.alive
    assert first.node.core is not None
    assert not first.node.core.me.no_failover


def test_with_write_acks_it_is_one_in_sync() -> None:
    cluster = formed(replicas=2, cluster_write_acks="1")
    first = cluster.hosts[0]
    heirs = [cluster.hosts[3], cluster.hosts[6]]
    cluster.until(lambda: bool(first.node.core and first.node.core.agreed_in_sync), 10_000)
    first.call("SET", KEY, "1")
    sigterm(first)
    cluster.until(lambda: not first.world.alive, 10_000)
    assert sum(map(leads, heirs)) == 1
    cluster.until(lambda: cluster.get(KEY) == b"1", 10_000)
