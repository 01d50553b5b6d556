from __future__ import annotations

import pytest

from starling.cluster.spec.command import COMMANDS
from starling.protocol.resp.writer import encode
from tests.support.engine_harness import EngineHarness
from tests.support.local import Local


def test_every_command_describes_itself(harness: EngineHarness) -> None:
    assert harness.call("COMMAND", "COUNT") == len(COMMANDS)
    for name in ("COMMAND", "COMMAND INFO", "COMMAND DOCS"):
        reply = harness.call(*name.split())
        assert isinstance(reply, (list, dict))
        assert len(reply) == len(COMMANDS)
    names = harness.call("COMMAND", "LIST")
    assert isinstance(names, list)
    assert {b"config", b"config|get"} < set(names)


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("get", (1, 1, 1)),
        ("mset", (1, -1, 2)),
        ("rename", (1, 2, 1)),
        ("ping", (0, 0, 0)),
        ("del", (1, -1, 1)),
    ],
)
def test_legacy_first_key_last_key_and_step(name: str, expected: tuple[int, int, int]) -> None:
    reply = EngineHarness().call("COMMAND", "INFO", name)
    assert isinstance(reply, list)
    row = reply[0]
    assert isinstance(row, list)
    assert tuple(row[3:6]) == expected


@pytest.mark.parametrize(
    ("argv", "reply"),
    [
        (("SET", "a", "b"), [b"a"]),
        (("MSET", "a", "1", "b", "2"), [b"a", b"b"]),
        (("ZUNIONSTORE", "d", "2", "a", "b"), [b"d", b"a", b"b"]),
        (("PING", "a"), b"ERR The command has no key arguments"),
        (("NOSUCH", "a"), b"ERR Invalid command specified"),
        (("GET", "a", "b"), b"ERR Invalid number of arguments specified for command"),
        (("ZUNIONSTORE", "d", "x", "a"), b"ERR Invalid arguments specified for command"),
    ],
)
def test_getkeys(argv: tuple[str, ...], reply: object) -> None:
    assert EngineHarness().call("COMMAND", "GETKEYS", *argv) == reply


def test_getkeysandflags() -> None:
    assert EngineHarness().call("COMMAND", "GETKEYSANDFLAGS", "GET", "a") == [[b"a", [b"RO", b"access"]]]


def test_list_filters(harness: EngineHarness) -> None:
    assert harness.call("COMMAND", "LIST", "FILTERBY", "PATTERN", "getex*") == [b"getex"]
    assert harness.call("COMMAND", "LIST", "FILTERBY", "MODULE", "x") == []
    found = harness.call("COMMAND", "LIST", "FILTERBY", "ACLCAT", "transaction")
    assert isinstance(found, list)
    assert set(found) == {b"multi", b"exec", b"discard", b"watch", b"unwatch"}
    assert harness.call("COMMAND", "LIST", "FILTERBY", "X", "y") == b"ERR syntax error"


def test_command_info_finds_subcommands_and_returns_null_for_unknown_names() -> None:
    reply = EngineHarness().call("COMMAND", "INFO", "config|get", "nosuch", "get|x")
    assert isinstance(reply, list)
    assert isinstance(reply[0], list)
    assert (reply[0][0], reply[1]) == (b"config|get", None)


def test_help_comes_from_the_declarations() -> None:
    reply = EngineHarness().call("CONFIG", "HELP")
    assert isinstance(reply, list)
    assert reply[0] == b"CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"
    assert b"SET <parameter> <value> [<parameter> <value> ...]" in reply


@pytest.mark.parametrize("argv", [("COMMAND",), ("COMMAND", "DOCS"), ("COMMAND", "INFO", "get", "none")])
def test_entries_are_built_once_for_each_protocol(argv, monkeypatch):
    local, expected = Local(), {2: bytearray(), 3: bytearray()}
    for protocol, out in expected.items():
        local.call("HELLO", protocol)
        encode(local.call(*argv), protocol, out)
        assert local.raw(*argv) == out
    monkeypatch.delattr("starling.cluster.commands.server.introspection._statuses")
    assert local.raw(*argv) == expected[3]
