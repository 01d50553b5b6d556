"""Tests for MGET, EXISTS and TOUCH on standalone-port, which send each shard one request."""

from functools import partial

import pytest

from starling.protocol.keyslot import key_slot
from tests.cluster.node.simulated import config_set, info_fields
from tests.cluster.node.standalone.routing.cluster import Routed, ask, replica_of

pytestmark = pytest.mark.slow

Splitting = partial(Routed, standalone_split_transactions="yes")
"""MSET fills these clusters."""


def filled(cluster):
    """Returns a client, and three keys of each shard whose values are their names."""
    keys = [cluster.key_on(host, prefix).encode() for prefix in "abc" for host in cluster.shards]
    client = cluster.plain()
    assert client.call("MSET", *(arg for key in keys for arg in (key, key))) == b"OK"
    return client, keys


def mget_calls(cluster):
    stats = (info_fields(host.call("INFO", "commandstats"))["cmdstat_mget"] for host in cluster.shards)
    return [int(each.split(",")[0].removeprefix("calls=")) for each in stats]


@pytest.mark.parametrize("pause", [[], ["CLIENT", "PAUSE", "60000", "WRITE"]])
def test_each_shard_gets_one_request(pause):
    cluster = Splitting()
    client, keys = filled(cluster)
    for host in cluster.shards * bool(pause):  # This leaves the fast path.
        assert host.call(*pause) == b"OK"
    assert client.call("MGET", *keys, "none", keys[0]) == [*keys, None, keys[0]]
    assert [client.call(name, *keys, "none", keys[0]) for name in ("EXISTS", "TOUCH")] == [10, 10]
    assert mget_calls(cluster) == [1, 1, 1]
    assert cluster.shards[0].call("MGET", *keys[::3]).startswith(b"CROSSSLOT")


def test_a_refused_read_stays_between_the_writes_around_it():
    cluster = Splitting()
    (_, source, target), (client, keys) = cluster.shards, filled(cluster)
    slot = str(key_slot(keys[1]))
    assert source.call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == b"OK"
    assert source.call("MIGRATE", target.host, "7000", keys[1], "0", "1000") == b"OK"
    appends = [["APPEND", key, "+"] for key in keys]
    replies = client.pipeline(["MGET", *keys], *appends, ["MGET", *keys], *appends)
    assert [replies[0], replies[10]] == [keys, [key + b"+" for key in keys]]


def test_expired_keys_of_several_slots_are_not_one_transaction():
    cluster = Splitting(6, replicas=1, enable_debug_command="yes")
    (client, keys), primary = filled(cluster), cluster.shards[0]
    replica = replica_of(cluster, primary)
    assert primary.call("DEBUG", "SET-ACTIVE-EXPIRE", "0") == b"OK"
    assert ask(client, *(f"PEXPIRE {key.decode()} 50" for key in keys)) == [1] * 9
    cluster.run(100)
    assert replica.call("CONFIG", "RESETSTAT") == b"OK"
    assert client.call("MGET", *keys) == [None] * 9
    cluster.until(lambda: replica.call("DBSIZE") == 0, 1000)
    assert "cmdstat_multi" not in info_fields(replica.call("INFO", "commandstats"))


def test_slot_statistics_count_each_key_as_a_request_of_its_own():
    cluster = Splitting()
    (client, keys), owner = filled(cluster), cluster.shards[1]
    config_set([owner], "cluster-slot-stats-enabled", "yes")
    slots = [str(key_slot(key)) for key in keys[1::3]]

    def traffic():
        rows = [owner.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", slot, slot)[0][1] for slot in slots]
        return [row[row.index(b"network-bytes-" + way) + 1] for row in rows for way in (b"in", b"out")]

    client.call("MGET", *keys)
    together = traffic()
    client.pipeline(*(["MGET", key] for key in keys))
    assert all(together)
    assert traffic() == [2 * count for count in together]


def test_a_read_of_many_open_slots_does_not_back_off_while_it_progresses():
    cluster = Splitting(standalone_wait_ms="3000")
    (_, source, target), client = cluster.shards, cluster.plain()
    keys = [cluster.key_on(source, f"{number}:").encode() for number in range(60)]
    assert source.call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    assert client.call("MSET", *(arg for key in keys for arg in (key, key))) == b"OK"
    for key in keys:
        slot = str(key_slot(key))
        assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == b"OK"
        assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == b"OK"
        assert source.call("MIGRATE", target.host, "7000", key, "0", "1000") == b"OK"
    assert client.call("MGET", *keys) == keys
    assert client.call("DEL", *keys) == len(keys)


def test_a_large_read_backs_off_and_times_out_as_one_while_the_cluster_is_down():
    cluster = Splitting(standalone_wait_ms="3000", cluster_require_full_coverage="yes")
    (entry, _, victim), client = cluster.shards, cluster.plain()
    keys = [cluster.key_on(entry, f"{number}:") for number in range(500)]
    victim.crash()
    cluster.until(lambda: not entry.core.is_ok, 30_000)
    client.send("MGET", *keys)
    cluster.run(3600)
    assert client.replies[0].endswith(b"The cluster is down")
    assert int(info_fields(entry.call("INFO", "stats"))["total_error_replies"]) < 60 * len(keys)


def test_a_dead_shard_does_not_hold_back_the_parts_for_others():
    cluster = Splitting(standalone_wait_ms="1000", cluster_require_full_coverage="no")
    (entry, healthy, dead), client = cluster.shards, cluster.plain()
    keys = {cluster.key_on(healthy, f"{number}:") for number in range(600)}
    key = cluster.key_on(dead)
    dead.crash()
    cluster.until(entry.core.peers[dead.node_id].seems_down, 30_000)
    reply = client.call("MSET", key, 1, *(arg for each in sorted(keys) for arg in (each, 1)))
    assert reply.startswith(b"UNCERTAIN No primary took ")
    assert reply.endswith(b"(it may have been applied on other slots)")
    assert healthy.call("DBSIZE") == len(keys)
