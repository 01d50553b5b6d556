from __future__ import annotations

import hashlib

import pytest

from tests.cluster.node.endpoints import encoded
from tests.support.engine_harness import EngineHarness
from tests.support.shadow import shadowing


def test_a_write_is_propagated_once_after_a_select(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("SET", "k", "v")
    harness.call("GET", "k")
    harness.call("DEL", "nokey")
    assert harness.feeds() == encoded("SELECT 0", "SET k v")
    harness.call("SELECT", 3)
    harness.call("SET", "k", "v")
    assert harness.feeds() == encoded("SELECT 3", "SET k v")


def test_a_rewritten_command_is_propagated_instead_of_the_request(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("SADD", "s", "only")
    harness.call("SPOP", "s")
    fed = harness.feeds()
    assert b"SPOP" not in fed
    assert fed.endswith((encoded("SREM s only"), encoded("DEL s")))


def test_several_writes_in_a_transaction_are_wrapped_in_multi_exec(harness: EngineHarness) -> None:
    harness.feeds()
    for command in ("MULTI", "SET a 1", "GET a", "INCR a", "EXEC"):
        harness.call(*command.split())
    assert harness.feeds() == encoded("SELECT 0", "MULTI", "SET a 1", "INCR a", "EXEC")
    for command in ("MULTI", "SET a 1", "EXEC"):
        harness.call(*command.split())
    assert harness.feeds() == encoded("SET a 1")


def test_a_failed_command_is_not_propagated(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("LPUSH", "l", "x")
    harness.call("EXPIRE", "l", "notanumber")
    harness.call("SET", "k", "v")
    assert harness.feeds() == encoded("SELECT 0", "LPUSH l x", "SET k v")


def test_an_expired_key_is_propagated_as_del_or_unlink(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("SET", "k", "v", "PX", 5)
    harness.feeds()
    harness.clock.now_ms += 10
    harness.call("GET", "k")
    assert harness.feeds() == encoded("DEL k")
    harness.options.lazyfree_lazy_expire = True
    harness.call("SET", "k", "v", "PX", 5)
    harness.feeds()
    harness.clock.now_ms += 10
    harness.engine.tick()
    assert harness.feeds() == encoded("UNLINK k")


def test_a_write_to_an_expired_key_is_one_transaction_with_the_deletion(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("SET", "k", "v", "PX", 5)
    harness.feeds()
    harness.clock.now_ms += 10
    harness.call("INCR", "k")
    assert harness.feeds() == encoded("MULTI", "DEL k", "INCR k", "EXEC")


def test_nothing_is_propagated_without_replicas_or_an_aof(harness: EngineHarness) -> None:
    harness.call("SET", "k", "v")
    assert harness.replication.offset == 0
    assert harness.server.dirty == 1


def test_a_client_knows_the_offset_of_its_last_write(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("SET", "k", "v")
    assert harness.client.session.write_offset == harness.replication.offset > 0


@pytest.mark.parametrize(
    "script",
    [("EVAL_RO", "return 1"), ("EVALSHA_RO", hashlib.sha1(b"return 1").hexdigest()), ("FCALL_RO", "one")],
)
def test_the_write_after_a_read_only_script_is_propagated(script, harness: EngineHarness) -> None:
    harness.call("SCRIPT", "LOAD", "return 1")
    function = "{function_name='one', callback=function() return 1 end, flags={'no-writes'}}"
    harness.call("FUNCTION", "LOAD", f"#!lua name=lib\nredis.register_function{function}")
    harness.feeds()
    assert harness.call(*script, 0) == 1
    harness.call("SET", "k", "1")
    assert harness.feeds() == encoded("SELECT 0", "SET k 1")


def test_replacement_commands_from_outside_a_call_are_ignored(harness: EngineHarness) -> None:
    harness.feeds()
    harness.client.session.context.rewritten = []
    harness.call("SET", "k", "1")
    assert harness.feeds() == encoded("SELECT 0", "SET k 1")


@pytest.mark.no_shadow("tests the shadow itself")
def test_the_shadow_finds_a_write_that_was_not_propagated() -> None:
    with pytest.raises(AssertionError, match=r"replica differs.*'k'.*\n.*AOF differs"), shadowing():
        EngineHarness().server.databases[0].put(b"k", b"v")
