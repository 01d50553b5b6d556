"""Tests that replicas share a full sync, and that none of them holds up another."""

from __future__ import annotations

import pytest

from starling.cluster.node.replication import sync_sender, sync_sharing
from starling.tools.sim.nodes import world
from starling.tools.sim.nodes.network import SimLink
from tests.cluster.node.replication.pairs import keys
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import crash_all, logged, standalone, start_all

pytestmark = pytest.mark.slow

FORK, DROP = "Starting BGSAVE for SYNC", "holds up"


@pytest.mark.parametrize(
    ("other", "least_ms", "most_ms"), [("late", 500, 900), ("dead", 1000, 1200), ("online", 200, 400)]
)
def test_a_sync_waits_in_proportion_to_the_data(monkeypatch, other, least_ms, most_ms):
    cluster = Unsharded()
    primary, (first, second) = cluster.primary, cluster.replicas
    monkeypatch.setattr(sync_sharing, "KEYS_PER_MS", 1)
    monkeypatch.setattr(sync_sharing, "BYTES_PER_MS", 1 << 40)
    primary.call("MSET", *map(str, range(20_000)))  # A sync now seems to take 10 s.
    if other != "online":
        crash_all([second])
    forks = logged(primary, FORK)
    first.node.server.replica_side.link.wants_full_sync = True
    first.call("CLIENT", "KILL", "TYPE", "master")
    cluster.run(least_ms - 50)
    assert logged(primary, FORK) == forks
    if other == "late":
        start_all([second])
    cluster.until(lambda: logged(primary, FORK) > forks, most_ms - least_ms)
    cluster.settle()
    assert logged(primary, FORK) == forks + 1
    assert keys(first.node) == keys(primary.node)


@pytest.fixture
def syncing(monkeypatch):
    """Returns a function that starts two syncs of 100 chunks. It takes each replica's time per chunk."""
    monkeypatch.setattr(world, "_CHUNK_BYTES", 1000)
    monkeypatch.setattr(sync_sender, "UNSENT_BYTES_PAUSE", 8000)
    monkeypatch.setattr(sync_sender, "gathering_ms", lambda *_: 200)
    cluster, (primary, *replicas) = standalone(3, rdbcompression="no", repl_diskless_sync_delay="0")
    primary.call("SET", "k", "x" * 100_000)
    schedule, delays_ms = SimLink._schedule_delivery, {}

    def delayed(link, when_us):
        is_chunk = len(link._leaving[0][1] or b"") >= 1000
        delay_us = is_chunk * delays_ms.get(link.peer.owner.host, 0) * 1000
        schedule(link, max(when_us, cluster.simulation.now_us + delay_us))

    def start(*chunk_ms, apart_ms=50):
        for replica, each in zip(replicas, chunk_ms, strict=True):
            delays_ms[replica.host] = each
            replica.call("REPLICAOF", primary.host, "7000")
            cluster.run(apart_ms)
        return cluster, primary, *replicas

    monkeypatch.setattr(SimLink, "_schedule_delivery", delayed)
    return start


def test_equally_slow_replicas_share_one_fork(syncing):
    cluster, primary, one, two = syncing(100, 100)
    cluster.until(lambda: keys(one.node) == keys(two.node) == {b"k"}, 12_000)
    assert (logged(primary, FORK), logged(primary, DROP)) == (1, 0)


def test_a_slow_replica_gets_a_sync_of_its_own(syncing):
    cluster, primary, slow, fast = syncing(100, 0)
    cluster.until(lambda: keys(fast.node) == {b"k"}, 3000)
    cluster.until(lambda: keys(slow.node) == {b"k"}, 15_000)
    assert (logged(primary, FORK), logged(primary, DROP)) == (2, 1)


@pytest.mark.parametrize("apart_ms", [50, 5000])
def test_a_hung_replica_gives_way_once_another_needs_a_sync(syncing, apart_ms):
    cluster, primary, _, fast = syncing(100_000, 0, apart_ms=apart_ms)
    cluster.until(lambda: keys(fast.node) == {b"k"}, 3000)
    assert logged(primary, DROP) == 1
