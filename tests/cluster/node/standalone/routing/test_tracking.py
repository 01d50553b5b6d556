"""Tests that no stale value stays in the cache of a client of one address."""

import pytest

from tests.cluster.node.standalone.routing.cluster import Routed, ask, replica_of

pytestmark = pytest.mark.slow


class Cache:
    """A client that caches what it reads, in the order in which replies and invalidations arrive."""

    def __init__(self, cluster, *options):
        self.client, self.values, self._asked = cluster.plain(), {}, []
        self.client.call("HELLO", 3)
        assert self.client.call("CLIENT", "TRACKING", "ON", *options) == b"OK"
        self._cluster = cluster

    def send(self, *keys):
        self._asked += keys
        self.client.send_all(*(("GET", key) for key in keys))

    def read(self, *keys):
        self.send(*keys)
        self._cluster.until(lambda: self.current() is not None and not self._asked, 30_000)

    def current(self):
        replies, self.client.replies = self.client.replies, []
        for reply in replies:
            if not isinstance(reply, list):
                self.values[self._asked.pop(0)] = reply
            else:
                for key in list(self.values) if reply[1] is None else map(bytes.decode, reply[1]):
                    self.values.pop(key, None)
        return self.values

    def settled(self):
        self._cluster.run(50)
        return self.current()


def test_each_shard_invalidates_what_the_client_has_read():
    cluster = Routed()
    cache, writer, keys = Cache(cluster), cluster.plain(), cluster.shard_keys()
    cache.read(*keys)
    for index, key in enumerate(keys):
        ask(writer, f"SET {key} 1")
        assert list(cache.settled()) == keys[index + 1 :]
    cache.read(*keys)
    ask(writer, "FLUSHALL")
    assert not cache.settled()
    client = cache.client
    assert client.call("MGET", *keys) == [None] * 3
    assert [client.call("SET", keys[1], 1), client.reply()] == [b"OK", [b"invalidate", [keys[1].encode()]]]
    client.call("CLIENT", "TRACKING", "OFF")
    ask(writer, f"SET {keys[2]} 1")
    cluster.run(50)
    assert not client.replies
    assert not any(host.node.server.tracking.clients for host in cluster.hosts)


def test_noloop_spares_the_writer_and_a_blocked_client_gets_invalidations():
    cluster = Routed()
    cache, (_, key, other) = Cache(cluster, "NOLOOP"), cluster.shard_keys()
    cache.read(key, other)
    cache.client.call("SET", key, 1)
    cache.client.send("BLPOP", f"{{{other}}}list", 0)
    ask(cluster.plain(), f"SET {other} 1")
    assert list(cache.settled()) == [key]


def test_an_invalidation_neither_waits_for_a_slow_shard_nor_overtakes_a_reply():
    cluster = Routed()
    cache, (_, slow, key) = Cache(cluster), cluster.shard_keys()
    cache.read(slow, key)
    cluster.shards[1].world.pause()
    cache.send(slow, key)
    cluster.run(20)
    ask(cluster.plain(), f"SET {key} 1")
    assert list(cache.settled()) == [slow]
    cluster.shards[1].world.resume()
    cache.read()
    assert list(cache.settled()) == [slow]


def test_no_stale_value_survives_scaling():
    cluster = Routed(5)
    cache, writer, keys = Cache(cluster), cluster.plain(), [f"k{number}" for number in range(40)]
    ask(writer, *(f"SET {key} 1" for key in keys[::2]))
    for shards in (5, 3):
        cache.read(*keys)
        cluster.scale(shards, 0)
        while len(cluster.layout()) != shards or not cluster.is_stable():
            cluster.run(100)
        assert cache.settled() or shards == 3, "A shard that only gives up slots invalidates only their keys."
        ask(writer, *(f"INCR {key}" for key in keys))
        assert not cache.settled()


@pytest.mark.parametrize("fault", ["handover", "crash", "freeze", "takeover"])
def test_no_stale_value_survives_a_failover(fault):
    cluster = Routed(6, replicas=1, cluster_write_acks="0")
    cache, old, key = Cache(cluster), cluster.shards[1], cluster.shard_keys()[1]
    new = replica_of(cluster, old)
    cache.read(key)
    if fault != "handover":
        old.crash() if fault == "crash" else old.world.pause()
    if fault in ("handover", "takeover"):
        assert (
            cluster.client(new.host).call("CLUSTER", "FAILOVER", *["TAKEOVER"] * (fault == "takeover"))
            == b"OK"
        )
    cluster.until(lambda: cluster.shards[0].core.peers[new.node_id].owned, 30_000)
    assert not cache.settled()
    cache.read(key)
    ask(cluster.plain(), f"SET {key} 1")
    assert (cache.settled(), cache.client.is_closed) == ({}, False)
