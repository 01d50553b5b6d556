"""Tests that `rename-command` does not keep the server's own commands from its copies."""

import pytest

from starling.protocol.archiving import ALIASES_DIRECTIVE, NodeState, decode_aliases
from tests.cluster.node.endpoints import Raw, encoded
from tests.cluster.node.replication.shard import AOF, KEY, Shard
from tests.support.durability import options_like_redis
from tests.support.engine_harness import EngineHarness

pytestmark = pytest.mark.slow


class Renamed(Shard):
    def options(self):
        options = super().options()
        for pair in (["DEL", ""], ["UNLINK", ""], ["SELECT", "USE"], ["MULTI", ""], ["EXEC", ""]):
            options.set("rename-command", pair)
        return options


def test_an_expiry_reaches_the_replica_and_the_aof_although_del_is_disabled():
    shard = Renamed(shards=1, **AOF)
    shard.primary.call("SET", KEY, "5", "PX", "1")
    shard.run(2)
    shard.write()
    shard.assert_nothing_lost()
    shard.restart(shard.primary, shard.replica)
    shard.assert_nothing_lost()
    assert shard.primary.call("DEL", KEY).startswith(b"ERR unknown command")


def renaming(*pairs):
    options = options_like_redis()
    for pair in pairs:
        options.set("rename-command", pair.split(" "))
    harness = EngineHarness(options)
    harness.feeds()
    return harness


def test_a_renamed_write_reaches_a_replica_and_a_later_process_with_other_renames():
    shard = Shard(shards=1, **AOF)
    shard.changed["rename-command"] = "RPUSH first"
    shard.restart(shard.primary)
    shard.changed["rename-command"] = "RPUSH second"
    shard.restart(shard.replica)
    shard.settle()
    name = "first" if shard.owner() is shard.primary else "second"
    assert shard.owner().call(name, KEY, "a") == 1
    shard.written.append(b"a")
    shard.assert_nothing_lost()
    shard.changed.clear()
    shard.restart(shard.primary, shard.replica)
    shard.assert_nothing_lost()


@pytest.mark.parametrize(
    ("pairs", "request_", "propagated"),
    [
        (["INCR up"], "UP a", "INCR a"),
        (["SET put"], "put a 1 GET", "SET a 1"),
        (["FLUSHALL wipe"], "wipe", "FLUSHALL"),
        (["FUNCTION fn"], "fn FLUSH", "FUNCTION FLUSH"),
        (["XADD log"], "log a MAXLEN ~ 5 1-1 f v", "XADD a MAXLEN = 1 1-1 f v"),
        (["DECR ", "INCR DECR"], "DECR a", "INCR a"),
    ],
)
def test_the_stream_has_the_built_in_name(pairs, request_, propagated):
    harness = renaming(*pairs)
    harness.call(*request_.split())
    assert harness.feeds().endswith(encoded(propagated))
    assert harness.engine.aliases == {}


def test_a_name_stays_if_another_command_has_taken_the_built_in_one():
    harness = renaming("INCR up", "DECR INCR", "GET read", "STRLEN GET")
    assert harness.engine.aliases == {b"up": b"incr"}
    harness.call("up", "a")
    harness.call("INCR", "a")
    assert harness.feeds().endswith(encoded("up a", "DECR a"))


def test_a_redis_replica_gets_the_new_name():
    shard = Shard(shards=1)
    shard.changed["rename-command"] = "INCR up"
    shard.restart(shard.primary, shard.replica)
    shard.settle()
    replica = Raw(shard, host := shard.owner())
    replica.send("REPLCONF capa psync2 capa eof", "PSYNC ? -1")
    replica.take(10_000)
    replica.send("REPLCONF ACK 0")
    host.call("up", "a")
    assert encoded("up a") in replica.take(2000)
    state = NodeState.decode(host.call("REPLCONF", "archive-point", "none"))
    assert decode_aliases(state.settings[ALIASES_DIRECTIVE]) == {b"up": b"incr"}
    # A write that it misses must wait in the backlog under the same name.
    replica.close()
    shard.run(100)
    host.call("up", "missed")
    returned = Raw(shard, host)
    data = returned.send("REPLCONF capa psync2", f"PSYNC {state.replication_id} {state.offset + 1}")
    assert encoded("up missed") in data + returned.take(2000)


def test_an_old_aof_with_a_new_name_loads():
    harness = renaming("INCR up")
    harness.engine.replay([b"up", b"a"])
    harness.engine.replay([b"INCR", b"a"])
    assert harness.call("GET", "a") == b"2"
