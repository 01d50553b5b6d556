"""Tests for routed clients while slots move and nodes fail."""

import os

import pytest

from starling.cluster.node.standalone.routing.node_stream import LOST
from starling.protocol.keyslot import key_slot
from tests.cluster.node.simulated import config_set, restart
from tests.cluster.node.standalone.routing.cluster import Routed, ask, replica_of, scan

pytestmark = pytest.mark.slow

SEEDS = range(1, 1 + int(os.environ.get("STARLING_ROUTING_RUNS", "1")))


@pytest.mark.parametrize("seed", SEEDS)
def test_scaling_is_invisible(seed):
    cluster = Routed(5, seed=seed)
    clients = [cluster.plain(host) for host in cluster.hosts]
    keys = [b"k%d" % n for n in range(8)]
    blocked = [cluster.plain().send("BLPOP", b"{%b}list" % key, 0) for key in keys]
    count = 0
    for shards in (5, 3):
        cluster.scale(shards, 0)
        while len(cluster.layout()) != shards or not cluster.is_stable():
            client = clients[count // 3 % 5]
            for _ in range(2):
                client.send_all(*(("INCR", key) for key in keys))
                cluster.run(10)
            for key in keys:
                client.send_all(["MULTI"], ["INCR", key], ["EXEC"])
            assert [client.reply() for _ in range(16)] == [count + 1] * 8 + [count + 2] * 8
            count += 3
            assert [client.reply() for _ in range(24)] == [b"OK", b"QUEUED", [count]] * 8
            assert [client.call("MGET", *keys), client.call("DBSIZE")] == [[b"%d" % count] * 8, 8]
            assert sorted(scan(client)) == keys
    for key, each in zip(keys, blocked, strict=True):
        clients[0].call("RPUSH", b"{%b}list" % key, key)
        assert each.reply()[1] == key


def test_a_crash_fails_only_what_was_under_way():
    cluster = Routed(6, replicas=1, cluster_write_acks="0")
    victim, (_, lost, other) = cluster.shards[1], cluster.shard_keys()
    client, watcher, subscriber = cluster.plain(), cluster.plain(), cluster.plain()
    subscriber.call("SUBSCRIBE", "c")
    tagged = {b"{%b}%d" % (lost.encode(), n) for n in range(60)}
    client.call("MSET", *(arg for key in sorted(tagged) for arg in (key, 1)))
    cursor, seen = client.call("SCAN", key_slot(lost.encode()))
    assert ask(watcher, f"INCR {lost}", f"WATCH {lost}") == [1, b"OK"]
    victim.world.pause()
    client.send_all(("INCR", lost), ("INCR", other))
    cluster.run(20)
    victim.crash()
    assert [client.reply(), client.reply()] == [LOST, 1]
    assert LOST.startswith(b"UNCERTAIN ")
    assert ask(client, f"INCR {lost}", f"INCR {other}", f"INCR {lost}", "PUBLISH c m") == [2, 2, 3, 1]
    assert ask(watcher, "MULTI", f"INCR {lost}", "EXEC", "WAIT 0 0")[2:] == [None, 0]
    assert tagged <= {*seen, *scan(client, cursor=cursor)}
    assert subscriber.reply() == [b"message", b"c", b"m"]


def test_a_hung_primary_delays_only_its_own_clients_until_it_is_replaced():
    cluster = Routed(6, replicas=1, cluster_write_acks="0")
    hung, (_, key, other) = cluster.shards[1], cluster.shard_keys()
    entry = replica_of(cluster, cluster.shards[0])
    known, new = cluster.plain(entry), cluster.plain(entry)
    assert known.call("INCR", key) == 1
    cluster.run(20)
    hung.world.pause()
    known.send("INCR", key)
    new.send("INCR", key)
    assert (cluster.plain(entry).call("INCR", other), known.replies) == (1, [])
    assert [known.reply(), new.reply()] == [LOST, 2]
    hung.world.resume()
    cluster.until(lambda: hung.core.me.is_replica, 5000)
    assert cluster.plain(hung).call("INCR", key) == 3


def test_a_planned_failover_keeps_clients_and_their_timeouts():
    cluster = Routed(6, replicas=1)
    old, key, client = cluster.shards[0], cluster.shard_keys()[0], cluster.plain()
    blocked, began_ms = cluster.plain().send("BLPOP", f"{{{key}}}list", 2), old.world.now_ms()
    cluster.run(1000)
    assert replica_of(cluster, old).call("CLUSTER", "FAILOVER") == b"OK"
    assert [client.call("INCR", key) for _ in range(100)] == list(range(1, 101))
    assert (blocked.reply(), blocked.is_closed, old.core.me.is_replica) == (None, False, True)
    assert 2000 <= old.world.now_ms() - began_ms < 2300


def test_a_blocked_xread_misses_no_entry_when_its_slot_moves():
    cluster = Routed()
    (_, source, target), key, client = cluster.shards, cluster.shard_keys()[1], cluster.plain()
    slot, new = str(key_slot(key.encode())), f"{{{key}}}new"
    assert source.call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    client.call("XADD", key, "1-1", "f", "v")
    client.send("XREAD", "BLOCK", 3000, "STREAMS", key, new, "$", "$")
    cluster.until(lambda: source.node.server.waiters, 1000)
    assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == b"OK"
    assert source.call("MIGRATE", target.host, "7000", key, "0", "1000") == b"OK"
    assert ask(cluster.plain(), f"XADD {key} 2-1 f v", f"XADD {new} 2-1 f v") == [b"2-1"] * 2
    assert target.call("CLUSTER", "SETSLOT", slot, "NODE", target.node_id) == b"OK"
    assert client.reply() == [[each.encode(), [[b"2-1", [b"f", b"v"]]]] for each in (key, new)]


def test_requests_follow_a_key_by_key_move():
    cluster = Routed()
    (_, source, target), old, client = cluster.shards, cluster.shard_keys()[1], cluster.plain()
    slot, new = str(key_slot(old.encode())), f"{{{old}}}new"
    assert source.call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    client.call("SET", old, 10)
    assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == b"OK"
    assert ask(client, *[f"INCR {new}", f"INCR {old}"] * 2) == [1, 11, 2, 12]
    assert ask(client, f"WATCH {new}", "MULTI", f"INCR {new}", "EXEC")[-1] == [3]
    client.send_all(("MGET", old, new), ("INCR", old))
    cluster.run(100)
    assert source.call("MIGRATE", target.host, "7000", old, "0", "1000") == b"OK"
    assert [client.reply(), client.reply()] == [[b"12", b"3"], 13]
    config_set(cluster.hosts, "standalone-wait-ms", "200")
    for _ in range(4):  # The last refusal is the source's ASK or the target's TRYAGAIN.
        assert client.call("MGET", old, f"{{{old}}}absent").endswith((b"move", b"rehashing of slot"))


def test_a_flush_that_times_out_during_a_key_by_key_move_deletes_nothing():
    cluster = Routed(standalone_wait_ms="200")
    (_, source, target), keys, client = cluster.shards, cluster.shard_keys(), cluster.plain()
    slot = str(key_slot(keys[1].encode()))
    assert source.call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    ask(client, *(f"SET {key} v" for key in keys))
    assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == b"OK"
    assert client.call("FLUSHALL").endswith(b"run `starling fix`")
    assert client.call("EXISTS", *keys) == 3
    assert target.call("CLUSTER", "SETSLOT", slot, "STABLE") == b"OK"
    assert ask(client, "FLUSHALL", "DBSIZE") == [b"OK", 0]


def test_a_flush_deletes_nothing_if_a_shard_hangs_and_dies():
    cluster = Routed(standalone_wait_ms="200", cluster_require_full_coverage="no")
    victim, keys, client = cluster.shards[1], cluster.shard_keys(), cluster.plain()
    ask(client, *(f"SET {key} v" for key in keys))
    victim.world.pause()
    client.send("FLUSHALL")
    cluster.run(20)
    victim.crash()
    assert client.reply() == LOST
    assert client.call("EXISTS", keys[0], keys[2]) == 2


def test_requests_for_a_dead_shard_time_out_together_and_change_nothing():
    cluster = Routed(standalone_wait_ms="2500", cluster_require_full_coverage="no", timeout="1")
    entry, (own, dead, _) = cluster.shards[0], cluster.shard_keys()
    cluster.shards[1].crash()
    client, began_ms = cluster.plain(), entry.world.now_ms()
    *errors, count = ask(client, *[f"INCR {dead}"] * 5, f"INCR {own}")
    assert entry.world.now_ms() - began_ms < 3200
    errors += ask(client, "FLUSHALL", "DBSIZE")
    assert all(each.startswith(b"MASTERDOWN No primary") and b"unreachable" in each for each in errors)
    assert (count, client.call("GET", own), client.info()["relay_wait_timeouts"]) == (1, b"1", "7")


def test_a_transaction_for_a_dead_shard_closes_the_connection_as_a_dead_redis_would():
    cluster = Routed(standalone_wait_ms="500", cluster_require_full_coverage="no")
    cluster.shards[1].crash()
    client = cluster.plain()
    assert client.call("BLPOP", cluster.shard_keys()[1], 0).startswith(b"MASTERDOWN")
    assert ask(client, "MULTI", f"RPUSH {cluster.shard_keys()[1]} job") == [b"OK", b"QUEUED"]
    client.send("EXEC")
    cluster.until(lambda: client.is_closed or client.replies, 5000)
    assert not client.replies


def test_an_isolated_node_accepts_no_login_and_drops_subscribers():
    cluster = Routed(standalone_wait_ms="200")
    client, subscriber = cluster.plain(), cluster.plain()
    subscriber.call("SUBSCRIBE", "c")
    cluster.isolate(cluster.shards[0])
    cluster.until(lambda: subscriber.is_closed, 10_000)
    assert b"majority" in client.call("AUTH", "default", "x")
    assert b"majority" in cluster.plain().call("PING")


def test_an_owner_needs_no_port_but_keeps_its_protection():
    cluster = Routed()
    owner, key = cluster.shards[1], cluster.shard_keys()[1]
    restart(owner, standalone_port="0")
    assert not owner.core.settings.relay_key
    assert cluster.plain().call("INCR", key) == 1
    admin = cluster.client(owner.host)
    assert admin.call("PING") == b"PONG"
    owner.node.options.protected_mode = True  # As its files would; a command is shared.
    assert cluster.plain().call("INCR", key).startswith(b"DENIED")
    owner.node.server.users.require_password("local")
    assert cluster.plain().call("INCR", key).startswith(b"NOPERM")
    assert admin.call("GET", key) == b"1"


def end_input(cluster, client):
    client.half_close()
    cluster.run(50)


def test_a_stall_of_the_entry_node_drops_no_request_of_a_closed_client():
    cluster = Routed(cluster_node_timeout="10000")
    (entry, owner, _), key, gone = cluster.shards, cluster.shard_keys()[1], cluster.plain()
    assert gone.call("GET", key) is None
    owner.world.pause()
    gone.send_all(*[("INCR", key)] * 500)
    end_input(cluster, gone)
    entry.world.pause()
    cluster.run(2000)
    entry.world.resume()
    cluster.run(50)
    owner.world.resume()
    cluster.run(500)
    assert cluster.plain().call("GET", key) == b"500"


def test_an_end_behind_a_long_pipeline_cuts_off_nothing_unless_a_command_blocks():
    cluster = Routed(cluster_node_timeout="10000")
    owner, key, client = cluster.shards[1], cluster.shard_keys()[1], cluster.plain()
    assert client.call("RPUSH", key, "job") == 1
    owner.world.pause()
    client.send("BLPOP", key, 0)
    for _ in range(10):
        client.send("RPUSH", key, "x" * 50_000)
    cluster.run(200)
    end_input(cluster, client)
    cluster.run(2500)
    owner.world.resume()
    assert [client.reply() for _ in range(11)] == [[key.encode(), b"job"], *range(1, 11)]


@pytest.mark.parametrize("command", [("BLPOP", "jobs", 0), ("WAIT", 0, 0)])
def test_blocking_commands_that_are_answered_at_once_keep_the_backpressure(command):
    client = Routed(client_query_buffer_limit="1mb").plain()
    for _ in range(100):
        client.send_all(("RPUSH", "jobs", "x" * 50_000), command, ("INCR", "{jobs}count"))
    assert [client.reply() for _ in range(300)][2::3] == list(range(1, 101))


@pytest.mark.parametrize("padding", [0, 10])
def test_a_client_that_leaves_during_wait_runs_nothing_more(padding):
    cluster = Routed(cluster_node_timeout="10000")
    entry, key, gone = cluster.shards[0], cluster.shard_keys()[1], cluster.plain()
    gone.send_all(("SET", key, "first"), ("WAIT", 1, 3000), ("SET", key, "late"))
    for _ in range(padding):
        gone.send("PING", "x" * 50_000)
    end_input(cluster, gone)
    cluster.run(200)
    assert not entry.node.cluster.standalone._routed.connected
    cluster.run(3500)
    assert cluster.plain().call("GET", key) == b"first"


def test_maxclients_counts_a_client_only_on_its_entry_node():
    cluster = Routed()
    config_set(cluster.hosts, "maxclients", "3")
    for host in cluster.hosts * 2:
        assert cluster.plain(host).call("MGET", *cluster.shard_keys()) == [None] * 3
    clients = [cluster.plain(), cluster.plain()]
    assert clients[1].reply() == b"MASTERDOWN max number of clients reached"
