"""Tests that an unsharded cluster runs requests as one server does, on simulated nodes."""

import pytest

from starling.cluster.engine import engine
from starling.protocol.keyslot import key_slot
from tests.cluster.node.replication.unsharded import Unsharded

pytestmark = pytest.mark.slow

COPY_A_TO_B = "redis.call('SET', 'b', redis.call('GET', 'a')) return redis.call('MGET', 'a', 'b')"


@pytest.fixture
def cluster():
    return Unsharded(enable_debug_command="yes")


@pytest.fixture
def call(cluster):
    """Sends a command to the primary. Afterwards the replicas must have the same data."""
    yield cluster.client(cluster.primary.host).call
    cluster.run(100)
    assert len({host.call("DEBUG", "DIGEST") for host in cluster.hosts}) == 1
    assert not any(host.node.replication.divergence.count for host in cluster.hosts)


def blocked(cluster, *requests):
    """Sends requests of which the last blocks. Returns a function that waits for its reply."""
    client = cluster.client(cluster.primary.host)
    client.call("PING")
    for request in requests[:-1]:
        client.call(*request)
    client.send(*requests[-1])
    cluster.until(lambda: cluster.primary.node.server.waiters.all, 1000)
    return client.reply


def test_commands_span_slots(call):
    assert call("MSET", "a", "1", "b", "2") == b"OK"
    assert call("RENAME", "a", "c") == b"OK"
    assert call("MGET", "a", "b", "c") == [None, b"2", b"1"]
    call("SADD", "x", "1")
    call("SADD", "y", "2")
    assert call("ZUNIONSTORE", "z", "2", "x", "y") == 2


@pytest.mark.parametrize(("is_changed", "replies"), [(False, [b"OK", b"OK", 1]), (True, None)])
def test_a_transaction_spans_slots_and_databases(cluster, call, is_changed, replies):
    call("WATCH", "w", "x")
    for request in (["MULTI"], ["SET", "a", "1"], ["SELECT", "2"], ["INCR", "b"]):
        assert call(*request) in (b"OK", b"QUEUED")
    if is_changed:
        cluster.primary.call("SET", "x", "1")
    assert (call("EXEC") or None) == replies


@pytest.mark.parametrize("flags", [None, "", "no-cluster", "allow-cross-slot-keys"])
def test_scripts_and_functions_use_any_keys(call, flags):
    call("SET", "a", "1")
    shebang = "" if flags is None else f"#!lua flags={flags}\n"
    for keys in (["0"], ["1", "c"], ["2", "a", "b"]):
        assert call("EVAL", shebang + COPY_A_TO_B, *keys) == [b"1", b"1"]
    listed = f"'{flags}'" if flags else ""
    function = f"function_name='f', callback=function() {COPY_A_TO_B} end, flags={{{listed}}}"
    call("FUNCTION", "LOAD", f"#!lua name=library\nredis.register_function{{{function}}}")
    assert call("FCALL", "f", "1", "c") == [b"1", b"1"]


def test_sort_patterns_lead_to_other_slots(call):
    call("RPUSH", "ids", "1", "2")
    call("MSET", "weight:1", "9", "weight:2", "3", "name:1", "one", "name:2", "two")
    assert call("SORT", "ids", "BY", "weight:*", "GET", "name:*", "STORE", "sorted") == 2
    assert call("LRANGE", "sorted", "0", "-1") == [b"two", b"one"]


@pytest.mark.parametrize(
    "wake",
    [["COPY", "b", "b", "DB", "3"], ["MOVE", "b", "3"], ["SWAPDB", "0", "3"]],
    ids=lambda each: each[0],
)
def test_a_client_blocks_on_several_slots_of_another_database(cluster, call, wake):
    reply = blocked(cluster, ["SELECT", "3"], ["BLPOP", "a", "b", "0"])
    call("RPUSH", "b", "job")
    cluster.run(500)
    assert cluster.primary.node.server.waiters.all
    call(*wake)
    assert reply() == [b"b", b"job"]


def test_databases_are_separate(call):
    call("SET", "k", "zero")
    assert call("SELECT", "16") == b"ERR DB index is out of range"
    assert call("SELECT", "15") == b"OK"
    call("MSET", "k", "fifteen", "{k}2", "")
    slot = str(key_slot(b"k"))
    assert call("CLUSTER", "COUNTKEYSINSLOT", slot) == 2
    assert sorted(call("CLUSTER", "GETKEYSINSLOT", slot, "9")) == [b"k", b"{k}2"]
    assert call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", slot, slot)[0][1][:2] == [b"key-count", 3]
    call("FLUSHDB")
    call("SELECT", "0")
    assert call("GET", "k") == b"zero"


def test_keys_of_another_database_expire_with_events(cluster, call):
    call("CONFIG", "SET", "notify-keyspace-events", "Ex")
    listener = cluster.client(cluster.primary.host)
    listener.call("PSUBSCRIBE", "__keyevent@*")
    call("SELECT", "7")
    call("SET", "brief", "", "PX", "50")
    assert listener.reply()[2:] == [b"__keyevent@7__:expired", b"brief"]


def test_a_replica_redirects_unless_the_client_reads_with_readonly(cluster, call):
    call("SELECT", "4")
    call("MSET", "a", "1", "b", "2")
    replica = cluster.client(cluster.replica.host).call
    moved = f"MOVED {key_slot(b'a')} {cluster.primary.host}:7000".encode()
    assert replica("SELECT", "4") == b"OK"
    assert replica("MGET", "a", "b") == moved
    replica("READONLY")
    assert replica("MGET", "a", "b") == [b"1", b"2"]
    assert replica("EVAL_RO", "return redis.call('MGET', 'a', 'b')", "0") == [b"1", b"2"]
    assert replica("MSET", "a", "3", "b", "4") == moved
    assert replica("SWAPDB", "0", "4").startswith(b"READONLY")


def test_a_primary_without_a_majority_serves_no_cross_slot_request():
    cluster = Unsharded(cluster_write_acks="0")
    call = cluster.client(cluster.primary.host).call
    call("MGET", "a", "b")
    for request in (["MULTI"], ["SET", "a", "1"], ["SET", "b", "1"]):
        call(*request)
    cluster.isolate(cluster.primary)
    cluster.until(lambda: not cluster.is_ok(cluster.primary), 10_000)
    assert call("EXEC").startswith(b"CLUSTERDOWN")
    assert call("MGET", "a", "b").startswith(b"CLUSTERDOWN")
    assert b"cluster is down" in call("EVAL", "return redis.call('MSET', 'a', 1, 'b', 1)", "0")


def test_cross_slot_requests_take_the_fast_path(call, monkeypatch):
    script = ["EVAL", COPY_A_TO_B, "2", "a", "b"]
    requests = [["MSET", "a", "1", "b", "2"], script, ["MULTI"], ["INCR", "a"], ["INCR", "b"], ["EXEC"]]
    for request in requests:
        call(*request)  # The first use of a command takes the slow path.
    checked = set()
    monkeypatch.setattr(
        engine, "CHECKS", [lambda _, request: checked.add(request.entry.name), *engine.CHECKS]
    )
    assert [call(*request) for request in requests][-1] == [2, 2]
    call("STRLEN", "a")
    assert checked - {"replconf"} == {"strlen"}


def test_slots_cannot_be_moved(cluster, call):
    other = cluster.replica.node.core.me.node_id
    for request in (
        f"SETSLOT 1 MIGRATING {other}",
        f"SETSLOT 1 IMPORTING {other}",
        f"SETSLOT 1 NODE {other}",
        "MIGRATION IMPORT 1 2",
        f"MIGRATESLOTS SLOTSRANGE 1 2 NODE {other}",
    ):
        for host in (cluster.primary, cluster.replica):
            assert b"no database is spread" in host.call("CLUSTER", *request.split())
    assert call("CLUSTER", "MIGRATION", "STATUS", "ALL") == []


@pytest.mark.parametrize("meanwhile", ["nothing", "full syncs", "reset"])
def test_a_new_primary_continues_the_counts_of_requests_that_need_one_shard(cluster, meanwhile):
    old = cluster.primary
    call = cluster.client(old.host).call
    for request in (("MGET", "a", "b"), ("MSET", "a", "1", "b", "2"), ("SELECT", "1")):
        call(*request)
    cluster.run(200)
    others = [host for host in cluster.hosts if host is not old]
    if meanwhile == "reset":
        call("CONFIG", "RESETSTAT")
    elif meanwhile == "full syncs":
        for host in others:
            cluster.restart(host)
            cluster.settle()
    cluster.run(2000)
    old.crash()
    cluster.until(lambda: any(host.node.replication.primary is None for host in others), 30_000)
    [server] = (host.node.server for host in others if host.node.replication.primary is None)
    expected = (0, 0) if meanwhile == "reset" else (2, 1)
    assert (server.shard_log.cross_slot_requests, server.statistics.other_database_requests) == expected
