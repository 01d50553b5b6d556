"""Tests that redis-py's client-side cache (`cache_config`) drops a value that has changed.

Invalidations are asynchronous, so each test waits for the new value. A missed one would never arrive.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest
import redis
from redis.cache import CacheConfig

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster, Server
from tests.support.waiting import until

pytestmark = pytest.mark.e2e
KEY, MISSING = "{a}key", "{a}missing"


@pytest.fixture(scope="module")
def running() -> Iterator[Cluster]:
    with Cluster(replicas=1, write_acks=0) as cluster:
        yield cluster


@pytest.fixture
def cluster(running: Cluster) -> Cluster:
    running.reset()
    return running


def lookups(node):
    stats = node.info("stats")
    return stats["keyspace_hits"] + stats["keyspace_misses"]


def caching(server: Server | Cluster):
    """Returns a client that has cached KEY as "old", and MISSING as missing."""
    server.client().set(KEY, "old")
    client = server.client(protocol=3, cache_config=CacheConfig(), socket_timeout=2)
    assert (client.get(KEY), client.strlen(MISSING)) == (b"old", 0)
    with redis.Redis(port=(server if isinstance(server, Server) else server.primary_of(KEY)).port) as node:
        before = lookups(node)
        assert (client.get(KEY), client.strlen(MISSING)) == (b"old", 0)
        assert lookups(node) == before
    return client


def await_value(read, key, value):
    errors = redis.ConnectionError, redis.TimeoutError, redis.exceptions.ClusterDownError
    until(f"{key} to be {value}", lambda: read(key) == value, despite=errors)


def write_and_await(cluster, client):
    cluster.client().mset({KEY: "new", MISSING: "new"})
    await_value(client.strlen, MISSING, 3)
    await_value(client.get, KEY, b"new")


@pytest.mark.parametrize("is_cluster", [False, True])
def test_writes_expiry_and_flushes(is_cluster, request):
    server = request.getfixturevalue("cluster" if is_cluster else "starling_server")
    client, writer = caching(server), server.client()
    write_and_await(server, client)
    writer.flushall()
    await_value(client.get, KEY, None)
    writer.hset("hash", mapping={"kept": 1, "brief": 2})
    assert len(client.hgetall("hash")) == 2
    writer.hpexpire("hash", 200, "brief")
    until("the field to expire", lambda: len(client.hgetall("hash")) == 1)
    writer.pexpire("hash", 200)
    until("the key to expire", lambda: not client.hgetall("hash"))


def test_swapdb(starling_server):
    client = caching(starling_server)
    starling_server.client().swapdb(0, 1)
    await_value(client.get, KEY, None)


def other_primary(cluster):
    return next(node for node in cluster.primaries() if node is not cluster.primary_of(KEY))


@pytest.mark.parametrize("method", ["keys", "atomic"])
def test_a_slot_move(cluster, method):
    client, source = caching(cluster), cluster.primary_of(KEY)
    cluster.move_slots(1, source, other_primary(cluster), method)
    assert cluster.primary_of(KEY) is not source
    write_and_await(cluster, client)


def test_writes_on_the_target_of_an_unfinished_migration(cluster):
    client, source, target = caching(cluster), cluster.primary_of(KEY), other_primary(cluster)
    slot = key_slot(KEY.encode())
    target.admin.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.admin.call("CLUSTER", "MYID"))
    source.admin.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.admin.call("CLUSTER", "MYID"))
    cluster.client().set(MISSING, "new")
    await_value(client.strlen, MISSING, 3)
    assert client.get(KEY) == b"old"
    source.admin.call("MIGRATE", target.address, target.port, KEY, 0, 5000)
    cluster.client().set(KEY, "new")
    await_value(client.get, KEY, b"new")


def test_a_manual_failover(cluster):
    client, replica = caching(cluster), cluster.replicas_of(KEY)[0]
    replica.admin.call("CLUSTER", "FAILOVER")
    until("the promotion", lambda: cluster.primary_of(KEY) is replica)
    write_and_await(cluster, client)


def test_a_killed_primary(cluster):
    client = caching(cluster)
    cluster.primary_of(KEY).kill()
    cluster.wait_failover()
    write_and_await(cluster, client)


def test_a_paused_primary_that_returns(cluster):
    client, primary = caching(cluster), cluster.primary_of(KEY)
    primary.admin.call(
        "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong"
    )  # No sync may invalidate.
    primary.pause()
    cluster.wait_failover()
    primary.resume()
    try:
        write_and_await(cluster, client)
    finally:
        primary.admin.call("CONFIG", "SET", "masteruser", "", "masterauth", "")


def test_a_primary_that_is_cut_off_from_the_cluster(cluster):
    client, primary, replica = caching(cluster), cluster.primary_of(KEY), cluster.replicas_of(KEY)[0]
    cluster.partition([primary])
    cluster.wait_failover()
    replica.admin.call("SET", KEY, "new")

    def is_dropped():
        try:
            return client.get(KEY) == b"new"
        except redis.exceptions.ClusterDownError:
            return True

    until("the old value to be dropped", is_dropped)
