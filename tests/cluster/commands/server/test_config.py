"""Tests CONFIG GET, SET and REWRITE, with the socket and file operations faked."""

from __future__ import annotations

import pytest

from starling.cluster.spec.options import BY_NAME
from starling.protocol.resp.types import OK, ErrorReply
from tests.support.engine_harness import EngineHarness


def test_config_get_combines_patterns_and_ignores_case(harness: EngineHarness) -> None:
    found = harness.call("CONFIG", "GET", "MAXMEM*-policy", "port", "PORT", "nosuch")
    assert found == {b"maxmemory-policy": b"noeviction", b"port": b"6379"}


def test_config_get_returns_values_in_canonical_form(harness: EngineHarness) -> None:
    assert harness.call("CONFIG", "SET", "maxmemory", "1kb", "appendfsync", "ALWAYS") == OK
    found = harness.call("CONFIG", "GET", "maxmemory", "appendfsync")
    assert found == {b"maxmemory": b"1024", b"appendfsync": b"always"}


@pytest.mark.parametrize("patterns", [("*",), ("?*",), ("[m-z]*", "[a-m]*")])
def test_config_get_lists_the_current_value_of_every_parameter(
    harness: EngineHarness, patterns: tuple[str, ...]
) -> None:
    options = harness.server.options
    names = [name for name, option in BY_NAME.items() if not option.hidden]
    for size in (1, 2, 0):
        limit = f"normal {size}gb 0 0"
        assert harness.call("CONFIG", "SET", "timeout", str(size), "client-output-buffer-limit", limit) == OK
        options.replicaof = ("primary", size) if size else None  # A role change assigns it directly.
        expected = [(name.encode(), text.encode()) for name, text in options.get(names).items()]
        assert list(harness.call("CONFIG", "GET", *patterns).items()) == expected


def test_hidden_parameters_match_only_their_exact_name(harness: EngineHarness) -> None:
    assert harness.call("CONFIG", "GET", "*-key-save-delay") == {}
    assert harness.call("CONFIG", "GET", "RDB-key-save-delay") == {b"rdb-key-save-delay": b"0"}


def test_a_legacy_name_is_an_alias(harness: EngineHarness) -> None:
    assert harness.call("CONFIG", "SET", "slave-priority", "7") == OK
    assert harness.call("CONFIG", "GET", "replica-priority") == {b"replica-priority": b"7"}


@pytest.mark.parametrize(
    ("args", "error"),
    [
        (("nosuch", "1"), "ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'"),
        (("port",), "ERR wrong number of arguments for 'config|set' command"),
        (
            ("hz", "10", "hz", "20"),
            "ERR CONFIG SET failed (possibly related to argument 'hz') - duplicate parameter",
        ),
        (
            ("maxclients", "5", "hz", "x"),
            "ERR CONFIG SET failed (possibly related to argument 'hz') - argument couldn't be parsed into an "
            "integer",
        ),
    ],
)
def test_a_failed_config_set_changes_nothing(
    harness: EngineHarness, args: tuple[str, ...], error: str
) -> None:
    before = harness.call("CONFIG", "GET", "*")
    error_reply = harness.call("CONFIG", "SET", *args)
    assert isinstance(error_reply, ErrorReply)
    assert error_reply == error.encode()
    assert harness.call("CONFIG", "GET", "*") == before


def test_a_change_that_cannot_be_applied_is_rolled_back(harness: EngineHarness) -> None:
    harness.host.refuses = "Unable to listen on this port"
    assert isinstance(harness.call("CONFIG", "SET", "port", "7001"), ErrorReply)
    assert harness.call("CONFIG", "GET", "port") == {b"port": b"6379"}


def test_persistence_settings_cannot_change_while_loading(harness: EngineHarness) -> None:
    harness.server.loading = True
    error = ErrorReply(b"LOADING Redis is loading the dataset in memory")
    for name, value in (("appendonly", "yes"), ("dir", "/tmp"), ("repl-diskless-load", "swapdb")):
        assert harness.call("CONFIG", "SET", "maxmemory", "1kb", name, value) == error
    assert harness.host.changed == []
    assert harness.call("CONFIG", "GET", "appendonly", "maxmemory") == {
        b"appendonly": b"no",
        b"maxmemory": b"0",
    }
    assert harness.call("CONFIG", "SET", "save", "60 1") == OK


def test_config_set_notifies_the_host_and_is_atomic(harness: EngineHarness) -> None:
    assert harness.call("CONFIG", "SET", "maxclients", "10", "hz", "20") == OK
    assert harness.host.changed == ["maxclients", "hz"]
    harness.host.refuses = "Address already in use"
    assert harness.call("CONFIG", "SET", "port", "7000") == (
        b"ERR CONFIG SET failed (possibly related to argument 'port') - Address already in use"
    )
    assert harness.options.port == 6379
    assert harness.call("CONFIG", "GET", "MAXCL*", "port") == {b"port": b"6379", b"maxclients": b"10"}


@pytest.mark.parametrize(
    ("args", "reply"),
    [
        (("nosuch", "1"), b"ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'"),
        (("user", "x"), b"ERR Unknown option or number of arguments for CONFIG SET - 'user'"),
        (("hz", "1", "x"), b"ERR syntax error"),
        (
            ("hz", "1", "hz", "2"),
            b"ERR CONFIG SET failed (possibly related to argument 'hz') - duplicate parameter",
        ),
        (
            ("port", "x"),
            b"ERR CONFIG SET failed (possibly related to argument 'port') - argument couldn't be parsed into "
            b"an integer",
        ),
    ],
)
def test_config_set_rejects_invalid_arguments(args: tuple[str, ...], reply: bytes) -> None:
    assert EngineHarness().call("CONFIG", "SET", *args) == reply


def test_config_rewrite(harness: EngineHarness) -> None:
    assert harness.call("CONFIG", "REWRITE") == OK
    harness.host.refuses = "The server is running without a config file"
    assert harness.call("CONFIG", "REWRITE") == b"ERR The server is running without a config file"
