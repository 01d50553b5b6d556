"""Tests on real processes that neither expired keys nor queues for a hung peer or client evict live keys."""

from __future__ import annotations

import socket

import pytest

from starling.tools.lib.client.connection import info
from starling.tools.lib.local.ports import free_port
from tests.e2e.cluster import RunningCluster
from tests.support.slow_disk import SlowDisks
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

SLOT_0 = "{06S}"
MESSAGE = bytes(100_000)
UNSHARDED = {"cluster-unsharded": "yes", "cluster-replicas": "2", "cluster-settle-ms": "200"}
CACHE = ("--maxmemory", "4mb", "--maxmemory-policy", "allkeys-lru")


@pytest.mark.parametrize("appendonly", ["no", "yes"])
def test_expired_keys_in_the_files_evict_nothing(launch, appendonly):
    server = launch("starling", "--appendonly", appendonly)
    server.run("DEBUG SET-ACTIVE-EXPIRE 0")
    server.client.pipeline([b"SET", b"live%d" % number, b"v"] for number in range(1000))
    server.client.pipeline([b"SET", b"%02000d" % number, b"v", b"PX", b"1"] for number in range(4000))
    server.shutdown()
    server.start(*CACHE)
    server.ok("SET", "new", "v")
    until("expiry", lambda: int(server.do("DBSIZE")[1:]) <= 1001)
    server.ok("SET", "new", "v")
    assert server.info("stats", "evicted_keys") == "0"
    assert server.info("persistence", "rdb_last_load_keys_expired") == ("4000" if appendonly == "no" else "0")


@pytest.mark.portable
def test_a_replica_that_lags_by_many_times_maxmemory_evicts_nothing(launch):
    server = launch("starling", "--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru")
    with socket.create_connection(("127.0.0.1", server.port)) as hung:
        hung.sendall(b"PSYNC ? -1\r\n")
        until("the sync", lambda: b"state=online" in server.do("INFO", "replication"))
        for number in range(2000):
            server.ok("SET", f"key{number % 20}", MESSAGE)
        assert int(server.info("memory", "mem_not_counted_for_evict")) > 150e6
        assert server.info("stats", "evicted_keys") == "0"


@pytest.mark.parametrize(("unsharded", "shape"), [(False, (3, 0)), (True, (1, 2))])
def test_messages_for_hung_peers_evict_nothing_and_are_reported_once(tmp_path, unsharded, shape):
    first, options = free_port(3), {"cluster-write-acks": "0", "shutdown-on-sigterm": "now"}
    if unsharded:
        options |= UNSHARDED | {"cluster-seeds": " ".join(f"127.0.0.1:{first + each}" for each in range(3))}
    with RunningCluster(tmp_path, *shape, port=first, **options) as cluster:
        for port in cluster.ports:
            cluster.client(port).call("CONFIG", "SET", "cluster-node-timeout", 60_000)
        port = next(each for each in cluster.primaries() if 0 in each.slots).address[1]
        primary, (one, other) = cluster.client(port), set(cluster.ports) - {port}
        primary.call("CONFIG", "SET", "maxmemory", "20mb", "maxmemory-policy", "allkeys-lru")
        for number in range(100):
            primary.call("SET", f"{SLOT_0}{number}", MESSAGE)
        with cluster.paused(one), cluster.paused(other):
            for _ in range(250):
                primary.call("PUBLISH", "news", MESSAGE)
            primary.call("SET", SLOT_0, "v")
            assert info(primary, "stats")["evicted_keys"] == "0"
            assert 25e6 < int(info(primary, "memory")["mem_cluster_links"]) < 50e6
        until("the queue to drain", lambda: int(info(primary, "memory")["mem_cluster_links"]) < 1e6)


def test_maxmemory_drops_no_message_for_a_busy_peer(tmp_path):
    with RunningCluster(tmp_path, 3, 0, maxmemory="128mb") as cluster:
        for port in cluster.ports:
            cluster.client(port).call("CONFIG", "SET", "cluster-node-timeout", 60_000)
        sender = cluster.client(cluster.ports[0])
        with cluster.paused(cluster.ports[1]), cluster.paused(cluster.ports[2]):
            for _ in range(450):
                sender.call("PUBLISH", "news", MESSAGE)
            late_us = int(info(sender, "server")["server_time_usec"]) + 1_200_000
            until("the peers to lag", lambda: int(info(sender, "server")["server_time_usec"]) > late_us)
            sender.call("PUBLISH", "news", MESSAGE)
        until("the queue to drain", lambda: int(info(sender, "memory")["mem_cluster_links"]) < 1e6)
        assert "cluster_stats_publish_dropped:0" in str(sender.call("CLUSTER", "INFO"))


@pytest.mark.parametrize("size", [100_000, 2_000_000])
def test_a_message_for_many_hung_subscribers_makes_no_room_for_data(launch, size):
    server = launch("starling", "--maxmemory", "1gb")
    server.run("DEBUG POPULATE 200 key 100000")
    for _ in range(8):
        server.connect().raw("SUBSCRIBE", "news")
    for _ in range(10_000_000 // size):
        server.do("PUBLISH", "news", bytes(size))

    def counted_bytes() -> int:
        exempt = int(server.info("memory", "mem_not_counted_for_evict"))
        return int(server.info("memory", "used_memory")) - exempt

    until("the data to count", lambda: counted_bytes() > 12e6)


@pytest.mark.parametrize(("size", "subscribers"), [(100_000, 1), (500_000, 3)])
@pytest.mark.portable
def test_output_for_a_hung_client_evicts_nothing(launch, size, subscribers):
    server = launch("starling", *CACHE)
    server.run("DEBUG POPULATE 1000")
    clients = [server.connect() for _ in range(subscribers)]
    for client in clients:
        client.raw("SUBSCRIBE", "news")
    for _ in range(20_000_000 // size):
        server.do("PUBLISH", "news", bytes(size))
    server.ok("SET", "new", "v")
    assert server.info("stats", "evicted_keys") == "0"
    assert 4e6 < int(server.info("memory", "mem_not_counted_for_evict")) < 24e6
    for client in clients[1:]:
        client.close()
    for _ in range(20_000_000 // size):
        clients[0].next_reply()
    until("the output to be forgotten", lambda: server.info("memory", "mem_not_counted_for_evict") == "0")


def test_large_replies_that_were_read_do_not_make_later_output_evict(launch):
    server = launch("starling", *CACHE)
    server.run("DEBUG POPULATE 1 large 500000")
    hung = server.connect()
    hung.raw("MGET", *["large:0"] * 40)
    hung.raw("SUBSCRIBE", "news")
    for _ in range(200):
        server.do("PUBLISH", "news", MESSAGE)
    server.ok("SET", "new", "v")
    assert server.info("stats", "evicted_keys") == "0"


@pytest.mark.portable
def test_tracked_keys_evict_nothing(launch):
    server = launch("starling", *CACHE)
    server.run("DEBUG POPULATE 1000", "CLIENT TRACKING ON")
    for first in range(0, 40_000, 500):
        server.do("EXISTS", *[f"{number:050}" for number in range(first, first + 500)])
    server.ok("SET", "new", "v")
    assert server.info("stats", "evicted_keys") == "0"
    assert int(server.info("memory", "mem_tracking_table")) > 4 << 20
    server.ok("FLUSHALL")
    assert server.info("memory", "mem_tracking_table") == "0"


def test_a_migrate_to_a_hung_target_evicts_nothing(launch):
    server = launch("starling", *CACHE, "--maxmemory", "30mb", "--rdbcompression", "no")
    server.run("DEBUG POPULATE 200 key 100000")
    with socket.create_server(("127.0.0.1", 0)) as target:
        keys = [f"key:{number}" for number in range(200)]
        server.connect().send("MIGRATE", *target.getsockname(), "", 0, 60_000, "KEYS", *keys)
        until("the payload", lambda: int(server.info("memory", "used_memory_peak")) > 35e6)
        server.ok("SET", "new", "v")
        assert server.info("stats", "evicted_keys") == "0"


@pytest.mark.portable
def test_a_large_unread_reply_evicts_nothing(launch):
    server = launch("starling", *CACHE)
    server.run("DEBUG POPULATE 20 key 100000")
    server.connect().send("MGET", *["key:0"] * 200)
    until("the reply", lambda: server.info("stats", "keyspace_hits") == "200")
    server.ok("SET", "new", "v")
    assert server.info("stats", "evicted_keys") == "0"


@pytest.mark.portable
def test_a_stored_value_counts_while_a_reply_refers_to_it(launch):
    server = launch("starling")
    server.ok("SET", "large", bytes(20 << 20))
    server.connect().send("GET", "large")
    until("the reply", lambda: int(server.info("memory", "mem_clients_normal")) > 1 << 20)
    assert int(server.info("memory", "mem_not_counted_for_evict")) < 1 << 20


@pytest.mark.both_builds
def test_postponed_aof_writes_evict_nothing(launch, tmp_path):
    disks = SlowDisks(tmp_path)
    aof = ("--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
    server = launch("starling", *CACHE, *aof, command=disks.command())
    disks.hang(server.folder.name)
    for number in range(20):
        server.ok("SET", number, MESSAGE)
    server.wait_for("persistence", "aof_pending_bio_fsync", "1")
    for _ in range(1200):
        server.ok("SET", 0, MESSAGE)
    assert server.info("stats", "evicted_keys") == "0"
    server.wait_for("memory", "mem_aof_buffer", "0")  # The buffer does not wait for the fsync forever.
    assert server.info("stats", "evicted_keys") == "0"
