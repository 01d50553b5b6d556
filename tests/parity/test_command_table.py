"""Compares every declared command with a real redis-server's COMMAND and COMMAND DOCS."""

from __future__ import annotations

from pprint import pformat
from typing import Any

import pytest

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.commands.server.introspection import document
from starling.cluster.spec.command import COMMANDS, CommandSpec
from starling.protocol.resp.writer import encode
from tests.parity.drive import is_newer, newer_tokens
from tests.parity.replies import value
from tests.support.frames import Frame, parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def specs() -> list[CommandSpec]:
    top = COMMANDS.values()
    return [*top, *(child for spec in top for child in spec.subcommands.values())]


def facts(row: list[Any]) -> dict[str, Any]:
    """Converts one command's entry in the COMMAND reply to a comparable dict. Unordered parts become sets,
    and the notes of key specs are dropped because their wording differs from Redis's.
    """
    key_specs = [
        {name: fact for name, fact in spec.items() if name != "notes"} | {"flags": set(spec["flags"])}
        for spec in row[8]
    ]
    return {
        "name": row[0],
        "arity": row[1],
        "flags": set(row[2]),
        "first key, last key, step": row[3:6],
        "categories": set(row[6]),
        "tips": sorted(row[7]),
        "key specs": key_specs,
        "subcommands": {child[0] for child in row[9]},
    }


def whole_table(reply: Frame) -> dict[str, dict[str, Any]]:
    """Returns all commands and subcommands in the reply of COMMAND, by name."""
    rows = value(reply)
    return {row[0]: facts(row) for top in rows for row in (top, *top[9])}


OWN_COMMANDS = {
    *("cluster|events", "cluster|rumors", "cluster|import", "cluster|importapply", "config|startup"),
    *("cluster|shape", "cluster|shared", "cluster|drain", "cluster|undrain", "cluster|autopilot"),
}
"""Commands that no version of Redis or Valkey has."""


def newer() -> set[str]:
    """Returns the names of the commands that Redis 7.0 lacks."""
    return OWN_COMMANDS | {spec.name for spec in specs() if is_newer(spec.since)}


@pytest.fixture(scope="module")
def tables(request: pytest.FixtureRequest) -> tuple[dict[str, Any], dict[str, Any]]:
    """The parsed COMMAND replies of Starling and of redis-server, each keyed by command name."""
    server: Oracle = request.getfixturevalue("oracle")
    ours = whole_table(parse_reply(Local(protocol=3).raw("COMMAND")))
    return ours, whole_table(server.call("COMMAND", protocol=3))


def test_every_command_is_as_in_redis_7_4(redis_7_4: Oracle, newest: list[Oracle]) -> None:
    """A command must also be accepted in every state in which Redis 8.8 or Valkey 9.1 accepts it."""
    ours = whole_table(parse_reply(Local(protocol=3).raw("COMMAND")))
    theirs, *later = (whole_table(each.call("COMMAND", protocol=3)) for each in (redis_7_4, *newest))
    theirs["wait"]["categories"].remove("@blocking")
    for name in ("httl", "hpttl"):  # Redis 8.8 has this tip.
        theirs[name]["tips"] = ["nondeterministic_output"]
    unequal = {}
    for name, there in theirs.items():
        here = ours[name]
        here["subcommands"] &= there["subcommands"]
        for table in later:
            there["flags"] |= table[name]["flags"] & {"loading", "stale", "allow_busy"}
            there["flags"] -= {"noscript", "no_multi", "denyoom"} - table[name]["flags"]
        if here != there:
            unequal[name] = [(fact, here[fact], there[fact]) for fact in here if here[fact] != there[fact]]
    assert not unequal, pformat(unequal)


def test_flags_and_categories_are_in_the_order_of_redis(redis_7_4: Oracle) -> None:
    ours = {row[0]: row for row in value(parse_reply(Local(protocol=3).raw("COMMAND")))}
    for row in value(redis_7_4.call("COMMAND", protocol=3)):
        for at in (2, 6):
            here, there = ours[row[0]][at], row[at]
            assert [each for each in here if each in there] == [each for each in there if each in here]


def test_no_command_has_changed_its_acl_categories(tables: tuple[dict[str, Any], dict[str, Any]]) -> None:
    ours, theirs = tables
    assert not [name for name in theirs if ours[name]["categories"] != theirs[name]["categories"]]


def test_no_command_is_missing_or_made_up(tables: tuple[dict[str, Any], dict[str, Any]]) -> None:
    ours, theirs = tables
    assert not theirs.keys() - ours.keys()
    assert ours.keys() - theirs.keys() == newer()


OWN_ARGUMENTS = {
    ("shutdown", "failover"),
    ("set", "condition"),
    ("bitcount", "index"),
    ("bitop", "operation"),
    ("client|kill", "filter"),
    ("bgsave", "schedule"),
    ("bgsave", "operation"),
    *((name, part) for name in ("geosearch", "geosearchstore") for part in ("from", "by")),
    *((name, part) for name in ("command|getkeys", "command|getkeysandflags") for part in ("command", "arg")),
    *((name, "aggregate") for name in ("zunion", "zunionstore", "zinter", "zinterstore")),
}
"""The (command, argument) pairs left out of the COMMAND DOCS comparison, because Starling declares them as
Valkey or a later Redis does, not as Redis 7.0 does.
"""
FACTS = ("since", "group", "doc_flags", "deprecated_since", "replaced_by")
"""The COMMAND DOCS fields that must equal Redis's. The summary, complexity and history texts are not
compared, because Starling words them itself.
"""


def our_arguments(spec: CommandSpec) -> list[Any]:
    """Returns the command's arguments from COMMAND DOCS, as a client decodes them."""
    out = bytearray()
    docs = document(spec)
    assert isinstance(docs, dict)
    encode(docs.get(b"arguments", []), 3, out)
    described: list[Any] = value(parse_reply(bytes(out)))
    return described


def compared(name: str, arguments: list[Any]) -> list[Any]:
    """Returns a command's COMMAND DOCS arguments in comparable form, without those that deliberately differ
    from Redis 7.0.
    """
    return [tree(described) for described in arguments if (name, described["name"]) not in OWN_ARGUMENTS]


def tree(argument: dict[str, Any]) -> dict[str, Any]:
    """Normalises an argument of COMMAND DOCS: sorts its flags and drops its versions, which clients do not
    need, and the display text, which Redis 7.0 lacks.
    """
    dropped = ("since", "deprecated_since", "display_text")
    described = {name: fact for name, fact in argument.items() if name not in dropped}
    if "flags" in described:
        described["flags"] = sorted(described["flags"])
    if "arguments" in described:
        described["arguments"] = [tree(child) for child in described["arguments"]]
    return described


def is_known(argument: dict[str, Any], newer: frozenset[str]) -> bool:
    """Returns whether a COMMAND DOCS argument exists in Redis 7.0.

    `newer` holds the option keywords that were added later. An argument with nested arguments exists only if
    at least one of those does.
    """
    parts = argument.get("arguments", [])
    return argument.get("token") not in newer and (not parts or any(is_known(part, newer) for part in parts))


def all_docs(reply: Frame) -> dict[str, Any]:
    """Returns the entries of COMMAND DOCS by name, with those of the subcommands."""
    found = value(reply)
    for docs in list(found.values()):
        found.update(docs.get("subcommands", {}))
    return found


def test_arguments_are_documented_as_in_redis_7_0(oracle: Oracle) -> None:
    theirs = all_docs(oracle.call("COMMAND", "DOCS", protocol=3))
    for spec in specs():
        if spec.name in theirs:
            ours = [each for each in our_arguments(spec) if is_known(each, newer_tokens(spec))]
            assert compared(spec.name, ours) == compared(spec.name, theirs[spec.name].get("arguments", []))


def leaves(docs: dict[str, Any]) -> list[dict[str, Any]]:
    return [leaf for each in docs.get("arguments", []) for leaf in leaves(each) or [each]]


def test_docs_have_the_facts_and_options_of_redis_7_4(redis_7_4: Oracle) -> None:
    ours = all_docs(parse_reply(Local(protocol=3).raw("COMMAND", "DOCS")))
    for name, there in all_docs(redis_7_4.call("COMMAND", "DOCS", protocol=3)).items():
        here = ours[name]
        assert [here.get(fact) for fact in FACTS] == [there.get(fact) for fact in FACTS], name
        assert dict(there.get("history", [])).keys() <= dict(here.get("history", [])).keys(), name
        assert all("display_text" in each for each in leaves(here)), name
        tokens = [each["token"] for each in leaves(there) if "token" in each]
        assert not [token for token in tokens if repr(token) not in repr(here)], name
