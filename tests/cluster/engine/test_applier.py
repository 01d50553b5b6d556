from __future__ import annotations

from sys import getrefcount

from starling.cluster.spec.options import ServerOptions
from starling.protocol.keyslot import key_slot
from tests.cluster.scripting.sources import library
from tests.support.engine_harness import EngineHarness
from tests.support.local import Local


def apply(harness: EngineHarness, *commands: str) -> None:
    for command in commands:
        harness.engine.apply([arg.encode() for arg in command.split()])


def replica() -> EngineHarness:
    harness = EngineHarness()
    harness.server.replica_side.replicate_from("127.0.0.1", 7000, 0)
    harness.engine.role_changed()
    return harness


def test_the_primarys_stream_skips_the_pre_execution_checks() -> None:
    harness = replica()
    apply(harness, "SELECT 2", "SET k v", "SELECT 0", "SET j w")
    assert harness.call("GET", "j") == b"w"
    harness.call("SELECT", 2)
    assert harness.call("GET", "k") == b"v"


def test_a_transaction_is_applied_only_at_exec() -> None:
    harness = replica()
    apply(harness, "MULTI", "SET a 1", "INCR a")
    assert harness.call("GET", "a") is None
    apply(harness, "EXEC")
    assert harness.call("GET", "a") == b"2"


def test_restarting_the_stream_discards_an_incomplete_transaction() -> None:
    harness = replica()
    apply(harness, "SELECT 1", "MULTI", "SET a 1")
    harness.engine.restart_stream()
    apply(harness, "EXEC", "SET b 2")
    assert (harness.call("GET", "a"), harness.call("GET", "b")) == (None, b"2")


def test_the_primary_decides_when_a_key_expires() -> None:
    harness = replica()
    apply(harness, f"SET k 5 PXAT {harness.clock.now_ms + 10}")
    harness.clock.now_ms += 20
    assert harness.call("GET", "k") is None
    apply(harness, "INCR k")
    assert harness.server.databases[0].slots[key_slot(b"k")][b"k"].expire_ms > 0
    apply(harness, "DEL k")
    assert harness.call("DBSIZE") == 0


def test_commands_that_fail_to_apply_are_logged() -> None:
    harness = replica()
    apply(harness, "NOSUCH x", "GET", "CONFIG", "SET k v", "INCR k")
    assert len(harness.host.logged) == 4
    assert harness.call("GET", "k") == b"v"


def test_applied_commands_are_not_propagated_to_replicas_again() -> None:
    harness = EngineHarness(ServerOptions())
    harness.feeds()
    apply(harness, "SET k v")
    assert harness.feeds() == b""


def test_function_libraries_are_applied_and_appended_to_the_aof() -> None:
    harness = replica()
    aof_buffer = harness.server.aof_buffer
    aof_buffer.is_open = True
    harness.engine.apply([b"FUNCTION", b"LOAD", library("mine")])
    harness.engine.apply([b"FUNCTION", b"LOAD", library("other")])
    assert bytes(aof_buffer.pending).count(b"\r\nFUNCTION\r\n") == 2
    apply(harness, "FUNCTION DELETE mine")
    assert harness.server.scripting.libraries.codes() == [library("other")]


def test_the_applier_keeps_no_reference_to_a_commands_arguments() -> None:
    local, value = Local(), bytes(10_000)
    references = getrefcount(value)
    local.engine.replay([b"SET", b"key", value])
    assert local.call("DEL", "key") == 1
    assert getrefcount(value) == references
