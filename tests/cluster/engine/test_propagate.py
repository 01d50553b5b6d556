from __future__ import annotations

from starling.protocol.resp.primitives import encode_command
from tests.support.engine_harness import EngineHarness


def stream(*commands: str) -> bytes:
    return b"".join(encode_command([arg.encode() for arg in command.split()]) for command in commands)


def test_a_write_is_propagated_once_after_a_select() -> None:
    served = EngineHarness()
    served.feeds()
    served.call("SET", "k", "v")
    served.call("GET", "k")
    served.call("DEL", "nokey")
    assert served.feeds() == stream("SELECT 0", "SET k v")
    served.call("SELECT", 3)
    served.call("SET", "k", "v")
    assert served.feeds() == stream("SELECT 3", "SET k v")


def test_a_rewritten_command_is_propagated_instead_of_the_request() -> None:
    served = EngineHarness()
    served.feeds()
    served.call("SADD", "s", "only")
    served.call("SPOP", "s")
    fed = served.feeds()
    assert b"SPOP" not in fed
    assert fed.endswith((stream("SREM s only"), stream("DEL s")))


def test_several_writes_in_a_transaction_are_wrapped_in_multi_exec() -> None:
    served = EngineHarness()
    served.feeds()
    for command in ("MULTI", "SET a 1", "GET a", "INCR a", "EXEC"):
        served.call(*command.split())
    assert served.feeds() == stream("SELECT 0", "MULTI", "SET a 1", "INCR a", "EXEC")
    for command in ("MULTI", "SET a 1", "EXEC"):
        served.call(*command.split())
    assert served.feeds() == stream("SET a 1")


def test_a_failed_commands_rewrite_does_not_leak_into_the_next_request() -> None:
    served = EngineHarness()
    served.feeds()
    served.call("LPUSH", "l", "x")
    served.call("EXPIRE", "l", "notanumber")
    served.call("SET", "k", "v")
    assert served.feeds() == stream("SELECT 0", "LPUSH l x", "SET k v")


def test_an_expired_key_is_deleted_for_the_replicas() -> None:
    served = EngineHarness()
    served.feeds()
    served.call("SET", "k", "v", "PX", 5)
    served.feeds()
    served.clock.now_ms += 10
    served.call("GET", "k")
    assert served.feeds() == stream("DEL k")
    served.options.lazyfree_lazy_expire = True
    served.call("SET", "k", "v", "PX", 5)
    served.feeds()
    served.clock.now_ms += 10
    served.engine.tick()
    assert served.feeds() == stream("UNLINK k")


def test_a_write_to_an_expired_key_is_one_transaction_with_the_deletion() -> None:
    served = EngineHarness()
    served.feeds()
    served.call("SET", "k", "v", "PX", 5)
    served.feeds()
    served.clock.now_ms += 10
    served.call("INCR", "k")
    assert served.feeds() == stream("MULTI", "DEL k", "INCR k", "EXEC")


def test_nothing_is_propagated_without_replicas_or_an_aof() -> None:
    served = EngineHarness()
    served.call("SET", "k", "v")
    assert served.replication.offset == 0
    assert served.server.dirty == 1


def test_a_client_knows_the_offset_of_its_last_write() -> None:
    served = EngineHarness()
    served.feeds()
    served.call("SET", "k", "v")
    assert served.client.session.write_offset == served.replication.offset > 0
