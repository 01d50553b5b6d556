from __future__ import annotations

import pytest

from starling.protocol.resp.types import NULL_ARRAY, OK, QUEUED, ErrorReply, Verbatim
from tests.support.engine_harness import Client, EngineHarness


def test_queued_commands_run_together_at_exec(harness: EngineHarness) -> None:
    assert harness.call("MULTI") == OK
    assert harness.call("SET", "k", "1") == QUEUED
    assert harness.call("INCR", "k") == QUEUED
    assert Client(harness).call("GET", "k") is None
    assert harness.call("EXEC") == [OK, 2]
    assert harness.call("GET", "k") == b"2"


def test_a_runtime_error_does_not_stop_later_commands(harness: EngineHarness) -> None:
    for argv in (("MULTI",), ("SET", "k", "x"), ("INCR", "k"), ("GET", "k")):
        harness.call(*argv)
    assert harness.call("EXEC") == [OK, b"ERR value is not an integer or out of range", b"x"]


@pytest.mark.parametrize("argv", [("nosuch",), ("GET",), ("CONFIG", "nosuch"), ("SAVE",)])
def test_an_error_while_queueing_aborts_exec(argv: tuple[str, ...], harness: EngineHarness) -> None:
    harness.call("MULTI")
    assert isinstance(harness.call(*argv), ErrorReply)
    assert harness.call("EXEC") == b"EXECABORT Transaction discarded because of previous errors."
    assert harness.call("EXEC") == b"ERR EXEC without MULTI"


def test_misplaced_transaction_commands_are_rejected(harness: EngineHarness) -> None:
    assert harness.call("DISCARD") == b"ERR DISCARD without MULTI"
    harness.call("MULTI")
    assert harness.call("MULTI") == b"ERR MULTI calls can not be nested"
    assert harness.call("WATCH", "k") == b"ERR WATCH inside MULTI is not allowed"
    assert harness.call("DISCARD") == OK
    assert harness.call("EXEC") == b"ERR EXEC without MULTI"


@pytest.mark.parametrize(
    "argv",
    [
        ("SET", "k", "w"),
        ("DEL", "k"),
        ("FLUSHALL",),
        ("FLUSHDB",),
        ("RENAME", "k", "j"),
        ("SWAPDB", "0", "1"),
    ],
)
def test_a_watched_key_that_changes_stops_exec(argv: tuple[str, ...], harness: EngineHarness) -> None:
    harness.call("SET", "k", "v")
    harness.call("WATCH", "k")
    Client(harness).call(*argv)
    harness.call("MULTI")
    harness.call("PING")
    assert harness.call("EXEC") is NULL_ARRAY
    harness.call("MULTI")
    assert harness.call("EXEC") == []


def test_subscribe_confirmations_keep_their_position_in_the_exec_reply(harness: EngineHarness) -> None:
    for line in ("MULTI", "PING", "SUBSCRIBE a b", "PING"):
        harness.call(*line.split())
    confirmations = b"".join(
        b"*3\r\n$9\r\nsubscribe\r\n$1\r\n%b\r\n:%d\r\n" % (b"ab"[n : n + 1], n + 1) for n in (0, 1)
    )
    pong = b"*2\r\n$4\r\npong\r\n$0\r\n\r\n"
    assert harness.client.raw("EXEC") == b"*3\r\n+PONG\r\n" + confirmations + pong


def test_a_watched_key_that_expires_stops_exec(harness: EngineHarness) -> None:
    harness.call("SET", "k", "v", "PX", 5)
    harness.call("WATCH", "k")
    harness.clock.now_ms += 10
    harness.call("MULTI")
    assert harness.call("EXEC") is NULL_ARRAY


def test_a_key_already_expired_at_watch_does_not_abort_exec(harness: EngineHarness) -> None:
    harness.server.active_expiry = False
    harness.call("SET", "k", "v", "PX", 5)
    harness.clock.now_ms += 10
    harness.call("WATCH", "k")
    harness.engine.tick()
    harness.call("MULTI")
    assert harness.call("EXEC") == []


def test_reads_and_writes_to_other_keys_do_not_abort_exec(harness: EngineHarness) -> None:
    harness.call("WATCH", "k", "k")
    other = Client(harness)
    other.call("GET", "k")
    other.call("SET", "j", "v")
    harness.call("MULTI")
    assert harness.call("EXEC") == []


def test_unwatch(harness: EngineHarness) -> None:
    harness.call("WATCH", "k")
    harness.call("SET", "k", "v")
    assert harness.call("UNWATCH") == OK
    harness.call("MULTI")
    assert harness.call("EXEC") == []


def test_client_info_inside_exec_shows_the_transaction(harness: EngineHarness) -> None:
    for command in ("MULTI", "CLIENT INFO", "PING"):
        harness.call(*command.split())
    within, after = harness.call("EXEC"), harness.call("CLIENT", "INFO")
    assert isinstance(within, list)
    assert isinstance(within[0], Verbatim)
    assert isinstance(after, Verbatim)
    assert (b"flags=x" in within[0].text, b"multi=2" in within[0].text) == (True, True)
    assert b"multi=-1" in after.text
