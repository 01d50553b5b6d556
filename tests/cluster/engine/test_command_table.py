"""The twin of cluster/engine/command_table.py."""

from __future__ import annotations

import random

import pytest

from starling.cluster.engine.command_table import NO_KEYS, SEVERAL_SLOTS, CommandTable, common_slot
from starling.cluster.server.statistics import Statistics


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
def test_names_in_any_case_and_subcommands(
    table: CommandTable, argv: tuple[bytes, ...], name: str | None
) -> None:
    found = table.find(argv)
    assert (found.name if found else None) == name


def test_a_handler_gets_what_stands_behind_the_commands_words(table: CommandTable) -> None:
    firsts = {argv: found.first for argv in ((b"GET",), (b"CONFIG", b"GET")) if (found := table.find(argv))}
    assert firsts == {(b"GET",): 1, (b"CONFIG", b"GET"): 2}


def test_the_hot_path_knows_plain_commands_in_two_spellings(table: CommandTable) -> None:
    assert table.get(b"gEt") is table.hot[b"GET"] is table.hot[b"get"]
    assert table.get(b"CONFIG") and table.get(b"DEBUG")
    assert table.hot.keys() == {b"GET", b"get"}


def test_the_hot_path_serves_subcommands_that_are_not_protected(table: CommandTable) -> None:
    assert table.get(b"OBJECT") and table.get(b"MODULE")
    assert table.hot_subcommand((b"Object", b"FREQ", b"key")) is table.find((b"OBJECT", b"FREQ"))
    for argv in ((b"MODULE", b"LOAD", b"x"), (b"OBJECT",), (b"OBJECT", b"x"), (b"nothing", b"x")):
        assert table.hot_subcommand(argv) is None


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


def test_the_slot_is_that_of_the_keys_which_the_declaration_names(table: CommandTable) -> None:
    """Of each command, and of requests that it will refuse as well."""
    words = (b"a", b"{a}b", b"b", b"2", b"", b"store", b"keys", b"streams")
    rng = random.Random(1)
    for name, spec in table.specs.items():
        for one in (spec, *spec.subcommands.values()):
            named = [name, *([one.name.split("|")[1].encode()] if one is not spec else [])]
            found = table.find(named)
            for _ in range(50 if found is not None and found.is_keyed else 0):
                count = one.argc_min - len(named) + (0 if one.has_fixed_arity else rng.randrange(5))
                argv = named + rng.choices(words, k=count)
                assert found is not None
                assert found.slot(argv) == common_slot(one.keys(argv)), argv


def test_each_command_counts_for_itself() -> None:
    statistics = Statistics()
    found = CommandTable(statistics).find((b"CONFIG", b"SET"))
    assert found is not None
    assert found.stats is statistics.of("config|set")
    assert found.stats is not statistics.of("config|get")


def test_renamed_and_removed(table: CommandTable) -> None:
    renamed = CommandTable(Statistics(), (("GET", "fetch"), ("FLUSHALL", "")))
    fetch = renamed.get(b"FETCH")
    assert fetch is not None
    assert (fetch.name, renamed.get(b"get"), renamed.get(b"flushall")) == ("get", None, None)
    assert renamed.hot.keys() == {b"FETCH", b"fetch"}
    assert set(table.specs) - set(renamed.specs) == {b"get", b"flushall"}


@pytest.mark.parametrize(
    ("renamed", "reason"),
    [
        ((("nosuch", "x"),), "No such command in rename-command"),
        ((("get", "set"),), "Target command name already exists"),
    ],
)
def test_names_that_cannot_be_given(renamed: tuple[tuple[str, ...], ...], reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        CommandTable(Statistics(), renamed)
