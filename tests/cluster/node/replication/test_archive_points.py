"""Tests the clock, the counters and the settings that a node reports to an archiver."""

import pytest

from starling.protocol.archiving import NodeState
from tests.cluster.node.replication.shard import AOF, KEY, Shard
from tests.cluster.node.simulated import standalone


def point(host):
    return NodeState.decode(host.call("REPLCONF", "archive-point", "none"))


def counters(host):
    state = point(host)
    return state.flushes, state.deletions


def test_a_node_reports_its_clock_and_its_changed_settings():
    _, (host,) = standalone(1)
    assert abs(point(host).clock_ms - int(host.call("TIME")[0]) * 1000) < 2000
    assert point(host).settings == {}
    host.call("CONFIG", "SET", "hll-sparse-max-bytes", "1kb", "timeout", "5")
    assert point(host).settings == {"hll-sparse-max-bytes": "1024"}


def test_the_answer_of_an_older_node_has_defaults():
    assert NodeState.decode(b'{"is_primary":true,"replication_id":"a","offset":1}') == NodeState(True, "a", 1)


@pytest.mark.parametrize(
    ("commands", "expected"),
    [
        ("SET a 1; SET b 1; DEL a b missing", (0, 2)),
        ("SET a 1; UNLINK a; SET a 1; GETDEL a; SET a 1; EXPIRE a -1", (0, 3)),
        ("RPUSH a 1 2; LPOP a; LPOP a; SADD a 1; SPOP a 5; HSET a f v; HDEL a f", (0, 3)),
        ("SET a 1; SINTERSTORE a b; SET a 1; SORT b STORE a; SET a 1; BITOP NOT a b", (0, 3)),
        ("JSON.SET a $ 1; JSON.DEL a", (0, 1)),
        ("SET a 1; SET b 1; FLUSHALL; FLUSHDB; CONFIG RESETSTAT", (2, 2)),
        ("SET a 1; SET a 2; RENAME a b; MOVE b 1; DEL missing", (0, 0)),
    ],
)
def test_the_deletions_of_clients_are_counted(commands, expected):
    _, (host,) = standalone(1)
    for command in commands.split("; "):
        host.call(*command.split())
    assert counters(host) == expected


@pytest.mark.slow
def test_expiry_replication_and_the_aof_count_nothing():
    shard = Shard(shards=1, **AOF)
    shard.primary.call("SET", KEY, "5", "PX", "1")
    shard.run(2)
    assert (shard.primary.call("GET", KEY), counters(shard.primary)) == (None, (0, 0))
    shard.primary.call("SET", KEY, "5")
    shard.primary.call("FLUSHDB")
    shard.run(2)
    assert (counters(shard.primary), counters(shard.replica)) == ((1, 1), (0, 0))
    shard.restart(shard.primary, shard.replica)
    assert counters(shard.primary) == (0, 0)
