"""Several databases through one address of a sharded cluster."""

import pytest

from starling.protocol.keyslot import key_slot
from tests.cluster.node.standalone.routing.cluster import Routed, ask, scan


@pytest.fixture
def cluster():
    return Routed(standalone_split_transactions="yes")


def stored(cluster):
    """Returns the number of keys on each shard, for each database that has any."""
    counts = zip(*(map(len, host.node.server.databases) for host in cluster.shards), strict=True)
    return {index: list(each) for index, each in enumerate(counts) if any(each)}


def test_the_selected_database_reaches_every_shard(cluster):
    client, (a, b, c) = cluster.plain(), cluster.shard_keys()
    ask(client, f"SET {a} zero", f"SET {b} zero", "SELECT 15", f"MSET {a} 1 {b} 2 {c} 3")
    assert stored(cluster) == {0: [1, 1, 0], 15: [1, 1, 1]}
    assert ask(client, f"MGET {a} {b} {c}", "DBSIZE") == [[b"1", b"2", b"3"], 3]
    assert sorted(scan(client)) == sorted(client.call("KEYS", "*")) == sorted(map(str.encode, (a, b, c)))
    assert ask(client, f"MOVE {c} 1", f"COPY {b} {b} DB 2", "FLUSHDB") == [1, 1, b"OK"]
    assert stored(cluster) == {0: [1, 1, 0], 1: [0, 0, 1], 2: [0, 1, 0]}
    assert ask(client, "RESET", f"GET {b}", "SWAPDB 0 1")[1:] == [
        b"zero",
        b"ERR SWAPDB is not allowed in cluster mode",
    ]


def test_select_in_a_transaction_lasts_and_in_a_script_does_not(cluster):
    client, (a, b, c) = cluster.plain(), cluster.shard_keys()
    ask(client, f"GET {a}", "MULTI", f"SET {b} 0", "SELECT 1", f"SET {b} 1", "EXEC", f"SET {a} 1")
    ask(client, "MULTI", "SELECT 2", "DISCARD", f"SET {c} 1")
    ask(client, f"EVAL redis.call('select',3)redis.call('set',KEYS[1],3) 1 {c}")
    assert ask(client, f"GET {c}") == [b"1"]
    assert stored(cluster) == {0: [0, 1, 0], 1: [1, 1, 1], 3: [0, 0, 1]}


def test_each_part_of_a_split_transaction_begins_in_the_clients_database(cluster):
    client, shard = cluster.plain(), cluster.shards[1]
    a, b = cluster.key_on(shard, "a"), cluster.key_on(shard, "b")
    lines = f"INCR {a}", f"INCRBY {b} 2", "SELECT 1", f"INCRBY {a} 3", f"MGET {a} {b}", "SELECT 2"
    assert ask(client, "MULTI", *lines, "EXEC")[-1] == [1, 2, b"OK", 3, [b"3", None], b"OK"]
    ask(client, f"SET {b} 4")
    assert stored(cluster) == {0: [0, 2, 0], 1: [0, 1, 0], 2: [0, 1, 0]}


def test_watch_and_blocking_see_only_their_database(cluster):
    client, other, key = cluster.plain(), cluster.plain(), cluster.shard_keys()[1]
    ask(client, "SELECT 1", f"WATCH {key}", "SELECT 2")
    ask(other, f"RPUSH {key} zero")
    assert ask(client, "MULTI", "SELECT 1", "EXEC", f"WATCH {key}", "SELECT 2")[2] == [b"OK"]
    ask(other, "SELECT 1", f"RPUSH {key} one")
    assert ask(client, "MULTI", "SELECT 1", "EXEC")[2] is None
    client.send("BLPOP", key, 0)
    cluster.until(lambda: cluster.shards[1].node.server.waiters.all, 1000)
    ask(other, "SELECT 2", f"RPUSH {key} two")
    cluster.until(lambda: client.replies, 1000)
    assert client.replies == [[key.encode(), b"two"]]


def test_search_covers_only_database_0(cluster):
    client, (a, b, _) = cluster.plain(), cluster.shard_keys()
    ask(client, "FT.CREATE i SCHEMA t TAG", f"HSET {a} t x", "SELECT 1", f"HSET {b} t x")
    found = [1, a.encode()]
    assert ask(client, "FT.SEARCH i * NOCONTENT", "FT.CREATE j SCHEMA t TAG", "FT.DROPINDEX i DD") == [
        found,
        b"Cannot create index on db != 0",
        b"Cannot delete the documents of an index on db != 0",
    ]
    assert ask(client, "FLUSHDB", "SELECT 0", "FT.SEARCH i * NOCONTENT")[2] == found


def test_a_script_does_not_create_a_key_that_has_yet_to_move(cluster):
    source, target, _ = cluster.shards
    client, key = cluster.plain(), cluster.key_on(source)
    ask(client, "SELECT 1", f"SET {key} 5", "SELECT 0")
    target.call("CLUSTER", "SETSLOT", str(key_slot(key.encode())), "IMPORTING", source.node_id)
    source.call("CLUSTER", "SETSLOT", str(key_slot(key.encode())), "MIGRATING", target.node_id)
    script = "redis.call('select',1)redis.call('incr',KEYS[1])"
    assert ask(client, f"EVAL {script} 1 {key}")[0].startswith(b"ABORTED ")
    assert ask(client, "MULTI", "SELECT 1", f"INCR {key}", "EXEC")[-1] == [b"OK", 6]
    assert stored(cluster) == {1: [1, 0, 0]}


def test_a_shard_that_lacks_the_database_runs_nothing(cluster):
    client, shard = cluster.plain(), cluster.shards[1]
    del shard.node.server.databases[4:]
    key = cluster.key_on(shard)
    assert b"Database 4 does not exist here" in ask(client, "SELECT 4", f"SET {key} 1")[1]
    assert ask(client, "SELECT 3", f"GET {key}", "SELECT 0", f"GET {key}") == [b"OK", None] * 2
