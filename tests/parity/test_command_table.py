"""What every declared command says of itself, compared with a real server's COMMAND and COMMAND DOCS."""

from __future__ import annotations

from pprint import pformat
from typing import Any

import pytest

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.commands.server.introspection import document
from starling.cluster.spec.command import COMMANDS, CommandSpec
from starling.protocol.resp.writer import encode
from tests.parity.drive import is_newer, newer_words
from tests.support.frames import Frame, parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def specs() -> list[CommandSpec]:
    top = COMMANDS.values()
    return [*top, *(child for spec in top for child in spec.subcommands.values())]


def value(frame: Frame) -> Any:
    """A reply as plain Python values."""
    if frame.kind == b"%":
        children = [value(child) for child in frame.children]
        return dict(zip(children[::2], children[1::2], strict=True))
    if frame.kind in b"*~":
        return [value(child) for child in frame.children]
    return int(frame.text) if frame.kind == b":" else frame.text.decode()


def facts(row: list[Any]) -> dict[str, Any]:
    """One command of COMMAND's reply. Flags, categories and tips are in no order; notes on keys are in our
    own words."""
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
    """All commands and subcommands of COMMAND's reply by name."""
    rows = value(reply)
    return {row[0]: facts(row) for top in rows for row in (top, *top[9])}


OWN_COMMANDS = {"cluster|events", "cluster|rumors"}
"""Neither Redis nor Valkey has them, in any version."""


def newer() -> set[str]:
    """What the server cannot know."""
    return OWN_COMMANDS | {spec.name for spec in specs() if is_newer(spec.since)}


@pytest.fixture(scope="module")
def tables(request: pytest.FixtureRequest) -> tuple[dict[str, Any], dict[str, Any]]:
    """What COMMAND replies here and there."""
    server: Oracle = request.getfixturevalue("oracle")
    ours = whole_table(parse_reply(Local(protocol=3).raw("COMMAND")))
    return ours, whole_table(server.call("COMMAND", protocol=3))


def test_every_command_is_the_same(tables: tuple[dict[str, Any], dict[str, Any]]) -> None:
    ours, theirs = tables
    unequal = {}
    for name in ours.keys() & theirs.keys():
        here, there = ours[name], theirs[name]
        here["subcommands"] -= newer()
        if here != there:
            unequal[name] = [(fact, here[fact], there[fact]) for fact in here if here[fact] != there[fact]]
    assert not unequal, pformat(unequal)
    assert len(ours.keys() & theirs.keys()) > 300


def test_no_command_is_missing_or_made_up(tables: tuple[dict[str, Any], dict[str, Any]]) -> None:
    ours, theirs = tables
    assert not theirs.keys() - ours.keys()
    assert ours.keys() - theirs.keys() == newer()


OWN_ARGUMENTS = {
    ("shutdown", "failover"),
    ("set", "condition"),
    *((name, "aggregate") for name in ("zunion", "zunionstore", "zinter", "zinterstore")),
}
"""As Valkey has them, and later versions of Redis."""
FACTS = ("since", "group", "doc_flags", "deprecated_since", "replaced_by")
"""Summary, complexity and the texts of the history are in our own words, and tell of our own structures."""


def our_arguments(spec: CommandSpec) -> list[Any]:
    """The arguments as a client reads them off the wire."""
    out = bytearray()
    docs = document(spec)
    assert isinstance(docs, dict)
    encode(docs.get(b"arguments", []), 3, out)
    told: list[Any] = value(parse_reply(bytes(out)))
    return told


def compared(name: str, arguments: list[Any]) -> list[Any]:
    """A command's arguments without those that differ for a reason."""
    return [tree(told) for told in arguments if (name, told["name"]) not in OWN_ARGUMENTS]


def tree(argument: dict[str, Any]) -> dict[str, Any]:
    """An argument as COMMAND DOCS has it, but for the versions in which it came and went: those no client
    needs to form a request. Its flags are in no order."""
    told = {name: fact for name, fact in argument.items() if name not in ("since", "deprecated_since")}
    if "flags" in told:
        told["flags"] = sorted(told["flags"])
    if "arguments" in told:
        told["arguments"] = [tree(child) for child in told["arguments"]]
    return told


def is_known(argument: dict[str, Any], newer: frozenset[str]) -> bool:
    """Whether the server knows an argument, or one of those that it consists of."""
    parts = argument.get("arguments", [])
    return argument.get("token") not in newer and (not parts or any(is_known(part, newer) for part in parts))


def ours_as_docs(spec: CommandSpec) -> dict[str, Any]:
    facts = {
        "since": spec.since,
        "group": spec.group,
        "doc_flags": sorted(spec.doc_flags),
        "deprecated_since": spec.deprecated_since,
        "replaced_by": spec.replaced_by,
        "history": [version for version, _ in spec.history if not is_newer(version)],
        "arguments": compared(
            spec.name, [told for told in our_arguments(spec) if is_known(told, newer_words(spec))]
        ),
    }
    return {name: fact for name, fact in facts.items() if fact}


def docs_facts(name: str, docs: dict[str, Any]) -> dict[str, Any]:
    facts = {name: docs[name] for name in FACTS if name in docs}
    if "history" in docs:
        facts["history"] = [version for version, _ in docs["history"]]
    if "arguments" in docs:
        facts["arguments"] = compared(name, docs["arguments"])
    return facts


def test_docs(oracle: Oracle) -> None:
    theirs = value(oracle.call("COMMAND", "DOCS", *(name.decode() for name in COMMANDS), protocol=3))
    for docs in list(theirs.values()):
        theirs.update(docs.get("subcommands", {}))
    unequal = {
        spec.name: (ours, docs_facts(spec.name, theirs[spec.name]))
        for spec in specs()
        if spec.name in theirs and (ours := ours_as_docs(spec)) != docs_facts(spec.name, theirs[spec.name])
    }
    assert not unequal, pformat(unequal)
