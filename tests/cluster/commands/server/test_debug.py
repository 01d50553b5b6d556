"""Tests the DEBUG subcommands. tests/parity checks DEBUG DIGEST and DEBUG OBJECT against Redis."""

from __future__ import annotations

import pytest

from starling.cluster.commands.server.debug import _SUBCOMMANDS
from starling.protocol.resp.types import NULL_ARRAY, OK, ErrorReply
from tests.support.engine_harness import Client, EngineHarness
from tests.support.local import Local


@pytest.fixture
def local() -> Local:
    node = Local()
    node.options.enable_debug_command = "yes"
    return node


def test_populate_adds_missing_keys_without_replicating(local: Local) -> None:
    local.call("SET", "key:1", "mine")
    local.written.clear()
    assert local.call("DEBUG", "POPULATE", 3) == OK
    assert local.call("MGET", "key:0", "key:1", "key:2") == [b"value:0", b"mine", b"value:2"]
    assert local.call("DEBUG", "POPULATE", 1, "long", 10) == OK
    assert local.call("GET", "long:0") == b"value:0\0\0\0"
    assert local.written == []


def test_populate_aborts_a_watching_transaction(local: Local) -> None:
    watcher = local.connect()
    local.call("WATCH", "key:0", session=watcher)
    local.call("DEBUG", "POPULATE", 1)
    local.call("MULTI", session=watcher)
    local.call("GET", "key:0", session=watcher)
    assert local.call("EXEC", session=watcher) is NULL_ARRAY


def test_debug_error_and_debug_log(local: Local) -> None:
    assert local.call("DEBUG", "ERROR", "MINE of my own") == ErrorReply(b"MINE of my own")
    assert local.call("DEBUG", "LOG", "a line") == OK
    assert ("warning", "DEBUG LOG: a line") in local.host.lines


def test_change_repl_id(local: Local) -> None:
    before = local.replication.id
    assert local.call("DEBUG", "CHANGE-REPL-ID") == OK
    assert local.replication.id != before
    assert local.replication.id2 == "0" * 40


def test_missing_keys_and_bad_subcommands_are_rejected(local: Local) -> None:
    assert local.call("DEBUG", "OBJECT", "none") == ErrorReply(b"ERR no such key")
    for args in (("WHAT",), ("OBJECT",), ("DIGEST", "x"), ("POPULATE", 1, "p", 1, 1)):
        reply = local.call("DEBUG", *args)
        assert isinstance(reply, ErrorReply)
        assert reply.startswith(b"ERR unknown subcommand or wrong number of arguments for")


def test_reload_and_loadaof_abort_watchers_and_report_errors(harness: EngineHarness) -> None:
    harness.options.enable_debug_command = "yes"
    other = Client(harness)
    for command in (("RELOAD",), ("RELOAD", "MERGE", "NOSAVE"), ("LOADAOF",)):
        other.call("SET", "key", "value")
        other.call("WATCH", "key")
        assert harness.call("DEBUG", *command) == OK
        other.call("MULTI")
        assert other.call("EXEC") is NULL_ARRAY
    assert b"only supports" in harness.client.raw("DEBUG", "RELOAD", "NOW")
    harness.host.refuses = "corrupt"
    assert harness.client.raw("DEBUG", "RELOAD") == b"-ERR Error trying to load the RDB dump\r\n"
    assert b"check server logs" in harness.client.raw("DEBUG", "LOADAOF")


def test_debug_sleep_stalls_the_process(harness: EngineHarness) -> None:
    harness.options.enable_debug_command = "yes"
    now_ms = harness.clock.now_ms
    assert harness.call("DEBUG", "SLEEP", "1.5") == OK
    assert harness.clock.now_ms == now_ms + 1500
    for nonsense in ("-1", "inf", "soon", "0"):
        assert harness.call("DEBUG", "SLEEP", nonsense) == OK
    assert harness.clock.now_ms == now_ms + 1500


def test_active_expiry_can_be_stopped(local: Local) -> None:
    for arg, active in (("0", False), ("1", True)):
        assert local.call("DEBUG", "SET-ACTIVE-EXPIRE", arg) == OK
        assert local.server.active_expiry is active
    assert local.call("DEBUG", "JMAP") == OK


def test_a_push_comes_before_the_reply(harness: EngineHarness) -> None:
    harness.options.enable_debug_command = "yes"
    harness.client.call("HELLO", 3)
    assert harness.client.raw("DEBUG", "PROTOCOL", "push") == (
        b">2\r\n$16\r\nserver-cpu-usage\r\n:42\r\n$40\r\nSome real reply following the push reply\r\n"
    )


def test_help_names_each_subcommand(local: Local) -> None:
    reply = local.call("DEBUG", "HELP")
    assert isinstance(reply, list)
    names = {line.split()[0] for line in reply[1:] if isinstance(line, bytes) and line[:1] != b" "}
    assert names == set(_SUBCOMMANDS)


def test_a_listpack_is_described_in_the_log(local: Local) -> None:
    local.call("HSET", "key", "field", "value")
    assert local.call("DEBUG", "LISTPACK", "key") == b"Listpack structure printed on stdout"
    assert ("notice", "Listpack: 1 elements, 22 bytes") in local.host.lines
