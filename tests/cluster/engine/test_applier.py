from __future__ import annotations

from sys import getrefcount

from starling.cluster.spec.options import Options
from starling.protocol.keyslot import key_slot
from tests.support.engine_harness import EngineHarness
from tests.support.local import Local


def apply(served: EngineHarness, *commands: str) -> None:
    for command in commands:
        served.engine.apply([arg.encode() for arg in command.split()])


def replica() -> EngineHarness:
    served = EngineHarness()
    served.replication.replicate_from("127.0.0.1", 7000, 0)
    served.engine.role_changed()
    return served


def test_the_primarys_stream_skips_the_pre_execution_checks() -> None:
    served = replica()
    apply(served, "SELECT 2", "SET k v", "SELECT 0", "SET j w")
    assert served.call("GET", "j") == b"w"
    served.call("SELECT", 2)
    assert served.call("GET", "k") == b"v"


def test_a_transaction_is_applied_only_at_exec() -> None:
    served = replica()
    apply(served, "MULTI", "SET a 1", "INCR a")
    assert served.call("GET", "a") is None
    apply(served, "EXEC")
    assert served.call("GET", "a") == b"2"


def test_restarting_the_stream_discards_an_incomplete_transaction() -> None:
    served = replica()
    apply(served, "SELECT 1", "MULTI", "SET a 1")
    served.engine.restart_stream()
    apply(served, "EXEC", "SET b 2")
    assert (served.call("GET", "a"), served.call("GET", "b")) == (None, b"2")


def test_the_primary_decides_when_a_key_expires() -> None:
    served = replica()
    apply(served, f"SET k 5 PXAT {served.clock.now_ms + 10}")
    served.clock.now_ms += 20
    assert served.call("GET", "k") is None
    apply(served, "INCR k")
    assert served.server.databases[0].slots[key_slot(b"k")][b"k"].expire_ms > 0
    apply(served, "DEL k")
    assert served.call("DBSIZE") == 0


def test_commands_that_fail_to_apply_are_logged() -> None:
    served = replica()
    apply(served, "NOSUCH x", "GET", "CONFIG", "SET k v", "INCR k")
    assert len(served.host.logged) == 4
    assert served.call("GET", "k") == b"v"


def test_applied_commands_are_not_propagated_to_replicas_again() -> None:
    served = EngineHarness(Options())
    served.feeds()
    apply(served, "SET k v")
    assert served.feeds() == b""


def library(name: str) -> bytes:
    return f"#!lua name={name}\nredis.register_function('{name}', function() return 1 end)".encode()


def test_function_libraries_are_applied_and_appended_to_the_aof() -> None:
    served = replica()
    aof_buffer = served.server.aof_buffer
    aof_buffer.is_open = True
    served.engine.apply([b"FUNCTION", b"LOAD", library("mine")])
    served.engine.apply([b"FUNCTION", b"LOAD", library("other")])
    assert bytes(aof_buffer.pending).count(b"\r\nFUNCTION\r\n") == 2
    apply(served, "FUNCTION DELETE mine")
    assert served.server.scripting.libraries.codes() == [library("other")]


def test_the_applier_keeps_no_reference_to_a_commands_arguments() -> None:
    local, value = Local(), bytes(10_000)
    references = getrefcount(value)
    local.engine.replay([b"SET", b"key", value])
    assert local.call("DEL", "key") == 1
    assert getrefcount(value) == references
