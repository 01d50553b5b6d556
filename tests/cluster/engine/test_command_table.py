"""Tests command lookup, `rename-command`, and the computation of a request's hash slot."""

from __future__ import annotations

import random

import pytest

from starling.cluster.engine.command_table import CommandTable, common_slot
from starling.cluster.server.statistics import Statistics
from starling.cluster.session.session import NO_KEYS, SEVERAL_SLOTS


@pytest.fixture
def table() -> CommandTable:
    return CommandTable(Statistics())


@pytest.mark.parametrize(
    ("argv", "name"),
    [
        ((b"GeT", b"k"), "get"),
        ((b"config", b"Get", b"port"), "config|get"),
        ((b"CONFIG",), "config"),
        ((b"CONFIG", b"nosuch"), None),
        ((b"nosuch",), None),
    ],
)
def test_commands_and_subcommands_are_found_in_any_case(
    table: CommandTable, argv: tuple[bytes, ...], name: str | None
) -> None:
    found = table.find(argv)
    assert (found.name if found else None) == name


def test_handler_arguments_start_after_the_command_name(table: CommandTable) -> None:
    firsts = {
        argv: found.first_arg_index
        for argv in ((b"GET",), (b"CONFIG", b"GET"))
        if (found := table.find(argv))
    }
    assert firsts == {(b"GET",): 1, (b"CONFIG", b"GET"): 2}


def test_the_fast_path_table_has_simple_commands_in_upper_and_lower_case(table: CommandTable) -> None:
    assert table.get(b"gEt") is table.hot([b"GET"]) is table.hot([b"get"]) is not None
    assert table.get(b"CONFIG") and table.get(b"DEBUG")
    assert [table.hot([name]) for name in (b"gEt", b"CONFIG", b"DEBUG", b"")] == [None] * 4


def test_the_fast_path_serves_only_unprotected_subcommands(table: CommandTable) -> None:
    assert table.get(b"OBJECT") and table.get(b"MODULE")
    assert table.hot([b"Object", b"FREQ", b"key"]) is table.find((b"OBJECT", b"FREQ"))
    for argv in ((b"MODULE", b"LOAD", b"x"), (b"OBJECT",), (b"OBJECT", b"x"), (b"nothing", b"x")):
        assert table.hot(list(argv)) is None


@pytest.mark.parametrize(
    ("argv", "slot"),
    [
        ((b"GET", b"a"), 15495),
        ((b"DEL", b"{a}b", b"a", b"{a}c"), 15495),
        ((b"DEL", b"a", b"a", b"b"), SEVERAL_SLOTS),
        ((b"MSET", b"a", b"b", b"{a}b", b"b"), 15495),
        ((b"RENAME", b"a", b"b"), SEVERAL_SLOTS),
        ((b"EVAL", b"", b"1", b"a", b"b"), 15495),
        ((b"EVAL", b"", b"0"), NO_KEYS),
    ],
)
def test_the_slot_of_a_request(table: CommandTable, argv: tuple[bytes, ...], slot: int) -> None:
    found = table.find(argv)
    assert found is not None
    assert found.slot(list(argv)) == slot


def test_the_slot_shortcut_agrees_with_the_key_specs(table: CommandTable) -> None:
    """CommandEntry.slot() must compute the same hash slot as extracting the keys by the command's key specs.
    Every command is tried with random arguments, including invalid ones.
    """
    args = (b"a", b"{a}b", b"b", b"2", b"", b"store", b"keys", b"streams")
    rng = random.Random(1)
    for name, spec in table.specs.items():
        for one in (spec, *spec.subcommands.values()):
            named = [name, *([one.name.split("|")[1].encode()] if one is not spec else [])]
            found = table.find(named)
            for _ in range(50 if found is not None and found.is_keyed else 0):
                count = one.argc_min - len(named) + (0 if one.has_fixed_arity else rng.randrange(5))
                argv = named + rng.choices(args, k=count)
                assert found is not None
                assert found.slot(argv) == common_slot(one.keys(argv)), argv


def test_each_subcommand_has_its_own_statistics() -> None:
    statistics = Statistics()
    found = CommandTable(statistics).find((b"CONFIG", b"SET"))
    assert found is not None
    assert found.stats is statistics.of("config|set")
    assert found.stats is not statistics.of("config|get")


def test_rename_command_renames_and_removes_commands(table: CommandTable) -> None:
    renamed = CommandTable(Statistics(), (("GET", "fetch"), ("FLUSHALL", "")))
    fetch = renamed.get(b"FETCH")
    assert fetch is not None
    assert (fetch.name, renamed.get(b"get"), renamed.get(b"flushall")) == ("get", None, None)
    assert [renamed.hot([name]) for name in (b"FETCH", b"fetch", b"GET")] == [fetch, fetch, None]
    assert set(table.specs) - set(renamed.specs) == {b"get", b"flushall"}


@pytest.mark.parametrize(
    ("renamed", "reason"),
    [
        ((("nosuch", "x"),), "No such command in rename-command"),
        ((("get", "set"),), "Target command name already exists"),
    ],
)
def test_invalid_renames_are_rejected(renamed: tuple[tuple[str, ...], ...], reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        CommandTable(Statistics(), renamed)
