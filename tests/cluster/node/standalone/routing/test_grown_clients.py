"""Tests for listeners and Sentinel clients on a cluster with whole and spread databases."""

import pytest

from tests.cluster.node.standalone.clients import Client
from tests.cluster.node.standalone.routing.cluster import ask, replica_of
from tests.cluster.node.standalone.routing.grown import Growing
from tests.cluster.node.standalone.sentinels import NAME, READS, SENTINEL, address, address_of

pytestmark = pytest.mark.slow

PORTS = {"sentinel_port": str(SENTINEL), "standalone_replica_port": str(READS)}


def listen(cluster, host, database):
    client = cluster.plain(host)
    assert client.call("SUBSCRIBE", f"__keyevent@{database}__:set")[0] == b"subscribe"
    return client


def test_a_listener_of_whole_databases_needs_only_the_home_shard():
    cluster = Growing(notify_keyspace_events="E$").grow()
    entry, lost = cluster.shards[1], cluster.shards[2]
    whole, spread = listen(cluster, entry, 0), listen(cluster, entry, 1)
    assert cluster.plain(cluster.home).info()["pubsub_clients"] == "0"
    lost.crash()
    cluster.until(lambda: spread.is_closed, 500)
    late = listen(cluster, entry, 0)
    assert not entry.core.peers[lost.node_id].failing
    ask(cluster.plain(), "SET k 1")
    assert [whole.reply()[2], late.reply()[2]] == [b"k", b"k"]


def test_listeners_counts_and_caches_outlast_a_shrink():
    cluster = Growing(notify_keyspace_events="E$").grow()
    entry, key = cluster.shards[1], cluster.key_on(cluster.shards[1])
    listener, cache = listen(cluster, entry, 1), cluster.plain(entry)
    ask(cache, "HELLO 3", "SELECT 1", "CLIENT TRACKING ON")
    cluster.shrink()
    cluster.run(2000)
    assert cache.call("GET", key) is None
    relayed = cluster.plain(entry)
    assert ask(relayed, "SELECT 1", f"SET {key} 1", "PUBLISH __keyevent@1__:set end")[-1] == 1
    cluster.run(100)
    assert sorted(each[2] for each in listener.replies) == [b"end", key.encode()]
    assert cache.replies == [[b"invalidate", [key.encode()]]]
    listener.close()
    cluster.until(lambda: cluster.home.node.server.pubsub.count_remote is None, 2000)


def test_notifications_cross_nodes_that_need_a_password():
    cluster = Growing(notify_keyspace_events="E$").grow()
    writer, listener, key = cluster.plain(), cluster.plain(), cluster.key_on(cluster.shards[1])
    assert ask(writer, "CONFIG SET requirepass secret", "AUTH secret") == [b"OK", b"OK"]
    ask(listener, "AUTH secret", "PSUBSCRIBE __key*")
    ask(writer, "SELECT 1", f"SET {{{key}}}{'x' * 50_000} 1")
    assert len(listener.reply()[3]) > 50_000


def test_every_sentinel_describes_the_home_shard():
    cluster = Growing(**PORTS).grow()
    old, other = cluster.home, cluster.shards[1]
    new, events = replica_of(cluster, old), Client(cluster, cluster.shards[2], SENTINEL)
    for host in cluster.hosts:
        assert address(cluster, host) == address_of(old)
        (listed,) = Client(cluster, host, SENTINEL).call("SENTINEL", "REPLICAS", NAME)
        assert [listed[3], listed[5]] == address_of(new, READS)
    events.call("SUBSCRIBE", "+switch-master", "+slave")
    events.reply()
    successor = replica_of(cluster, other)
    other.crash()
    cluster.until(lambda: successor.core.me.owned, 30_000)
    other.start()
    cluster.run(5000)
    assert not events.replies
    old.crash()
    assert events.reply()[2].split()[1:] == address_of(old) + address_of(new)
    assert address(cluster, successor) == address_of(new)


def test_the_replica_port_serves_whole_databases_itself_and_routes_the_others():
    cluster, keys = Growing(**PORTS), [f"k{number}" for number in range(20)]
    pairs = " ".join(f"{key} 1" for key in keys)
    ask(cluster.plain(), f"MSET {pairs}", "SELECT 1", f"MSET {pairs}")
    before = Client(cluster, replica_of(cluster, cluster.home), READS)
    cluster.grow()
    assert before.is_closed
    for host in cluster.hosts:
        client = Client(cluster, host, READS)
        for database in (0, 1):
            replies = ask(client, f"SELECT {database}", "DBSIZE", f"MGET {' '.join(keys)}", "KEYS *")
            assert (replies[1], replies[2], len(replies[3])) == (20, [b"1"] * 20, 20)
            assert client.info()[f"db{database}"].startswith("keys=20,")
        is_replica = host.core.me.is_replica
        assert client.call("ROLE")[0] == (b"slave" if is_replica else b"master")
        assert [each[:8] for each in ask(client, "SET k0 1", "SET k0 1")] == [
            b"READONLY" if is_replica else b"OK"
        ] * 2
    client = Client(cluster, replica_of(cluster, cluster.home), READS)
    cluster.home.world.pause()
    began_ms = cluster.shards[1].world.now_ms()
    assert ask(client, "GET k0", "GET k1", "DBSIZE", "EVAL return(redis.call('get','k2')) 0") == [
        b"1",
        b"1",
        20,
        b"1",
    ]
    assert cluster.shards[1].world.now_ms() < began_ms + 100
