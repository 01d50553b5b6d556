"""Tests for what the request path reports per slot: CLUSTER SLOT-STATS counters and observed writes."""

from starling.protocol.keyslot import key_slot
from starling.protocol.resp.primitives import encode_command
from tests.support.local import Local
from tests.support.oracle import to_argv


def test_each_request_counts_once_for_its_slot():
    local = Local(cluster=True)
    stats = local.server.slot_stats
    stats.enable(True)
    requests = [("SET", "k", "1"), ("GET", "k"), ("EVAL", "return redis.call('GET', KEYS[1])", 1, "k")]
    for _ in range(2):  # A command's first use takes the slow path.
        for request in requests:
            local.call(*request)
        local.call("PING")
        local.call("MGET", "k", "other")
        local.call("MULTI")
        local.call("INCR", "k")
        local.call("EXEC")
    size = sum(len(encode_command(to_argv(each))) for each in (*requests, ("INCR", "k"), ("EXEC",)))
    assert stats.bytes_in[key_slot(b"k")] == sum(stats.bytes_in) == 2 * size
    stats.reset(key_slot(b"k"))
    assert not any(stats.bytes_in)


def test_an_observer_gets_the_writes_of_each_request_together():
    local, seen = Local(), []
    local.engine.observe_writes(seen.append)
    local.call("PUBLISH", "channel", "message")
    local.call("EVAL", "redis.set_repl(0) redis.call('SET', 'a', 1) redis.call('DEL', 'a')", 0)
    assert seen == [[(0, [b"SET", b"a", b"1"]), (0, [b"DEL", b"a"])]]
    assert local.written == [[b"PUBLISH", b"channel", b"message"]]
    local.engine.observe_writes(None)
    local.call("SET", "a", 1)
    assert len(seen) == 1


def test_changes_in_a_hidden_slot_notify_nobody():
    local, pushes = Local(cluster=True), []
    local.call("CONFIG", "SET", "notify-keyspace-events", "EAn")
    subscriber = local.connect()
    local.call("PSUBSCRIBE", "*", session=subscriber)
    subscriber.deliver = pushes.append
    local.server.databases[0].hide_slot(key_slot(b"k"))
    local.call("XADD", "k", "*", "f", "v")
    local.call("XGROUP", "CREATE", "k", "g", "0")
    local.call("SET", "other", "v")
    assert [push[3] for push in pushes] == [b"other", b"other"]
