"""Compares the Lua libraries (cjson, cmsgpack, struct, bit) with redis-server: results, errors and key order.

Each case is a Lua expression, either from lua_calls.txt or random. One script runs many cases, one per line,
so that error messages show the line.

STARLING_PARITY_LUA_CASES sets the number of random cases per generator.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from functools import cache
from pathlib import Path
from random import Random

import pytest

from tests.parity.lua_expressions import GENERATORS, SHOW
from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle

pytestmark = pytest.mark.both_builds

CASES = int(os.environ.get("STARLING_PARITY_LUA_CASES", "600"))
FIRST_SEED = int(os.environ.get("STARLING_PARITY_SEED", "0"))
CASES_PER_SCRIPT = 200


def listed_calls() -> dict[str, list[str]]:
    """Returns the Lua test expressions in lua_calls.txt, grouped by library."""
    parts = re.split("^== ", Path(__file__).with_name("lua_calls.txt").read_text(), flags=re.MULTILINE)[1:]
    return {lines[0]: lines[1:] for lines in (part.splitlines() for part in parts)}


@cache
def our_node() -> Local:
    """Returns the Starling node that all tests share.

    cjson's settings persist between scripts. The tests share one redis-server, so they must also share one
    Starling node, or the two servers' settings would differ.
    """
    return Local()


def compare(oracle: Oracle, cases: list[str]) -> None:
    """Evaluates each Lua expression on Starling and on redis-server, and fails with the first five whose
    results differ.
    """
    differences = []
    for start in range(0, len(cases), CASES_PER_SCRIPT):
        some = cases[start : start + CASES_PER_SCRIPT]
        lines = [f"try(function() return all({case}) end)" for case in some]
        script = "\n".join([SHOW, *lines, "return table.concat(results, '\\n')"]).encode("latin-1")
        theirs = oracle.call("EVAL", script, 0).text.split(b"\n")
        ours = parse_reply(our_node().raw("EVAL", script, 0)).text.split(b"\n")
        assert len(theirs) == len(some), theirs[:3]
        assert len(ours) == len(some), ours[:3]
        differences += [each for each in zip(some, theirs, ours, strict=True) if each[1] != each[2]]
    report = [
        f"{case}\nredis: {their.decode()}\nours:  {our.decode()}" for case, their, our in differences[:5]
    ]
    if report:
        pytest.fail(f"{len(differences)} differ:\n\n" + "\n\n".join(report), pytrace=False)


@pytest.mark.parity
@pytest.mark.parametrize("name", listed_calls())
def test_listed_calls(request: pytest.FixtureRequest, name: str) -> None:
    server = (
        request.getfixturevalue("newest")[0] if name == "redis-8.8" else request.getfixturevalue("oracle")
    )
    compare(server, listed_calls()[name])


@pytest.mark.parity
@pytest.mark.parametrize(
    "script",
    [
        "error(cjson.null)",
        "error(setmetatable({}, {__index = {err = 'CODE inherited'}}))",
        "error(setmetatable({}, {__index = function(_, name) return name == 'err' and 7 or nil end}))",
        "redis.setresp(3) return {set = getmetatable('')}",
        "return {map = getmetatable(_G)}",
    ],
)
def test_odd_values_raised_and_returned(oracle: Oracle, script: str) -> None:
    assert our_node().raw("EVAL", script, 0) == oracle.raw("EVAL", script, 0)


@pytest.mark.parametrize("body", ["error('again')", "while true do end"])
def test_the_metamethod_of_an_error_can_fail_or_be_killed(body: str, monkeypatch: pytest.MonkeyPatch) -> None:
    local = Local()
    monkeypatch.setattr(local.engine.script_calls, "yield_to_loop", lambda: b"ERR enough")
    reply = local.raw("EVAL", f"error(setmetatable({{}}, {{__index = function() {body} end}}))", 0)
    assert reply.startswith(b"-ERR enough" if "while" in body else b"-ERR unknown error")
    assert local.call("EVAL", "return 1", 0) == 1


@pytest.mark.parity
@pytest.mark.parametrize("generator", GENERATORS, ids=lambda generator: generator.__name__)
def test_random_calls(oracle: Oracle, generator: Callable[[Random], str]) -> None:
    random = Random(f"{generator.__name__} {FIRST_SEED}")
    compare(oracle, [generator(random) for _ in range(CASES)])


@pytest.mark.parity
@pytest.mark.parametrize("script", [b"return cjson.decode('x')", b"local a = 1\nreturn struct.pack('i')"])
def test_an_error_in_a_tail_call_names_its_line(oracle: Oracle, script: bytes) -> None:
    assert our_node().raw("EVAL", script, 0) == oracle.raw("EVAL", script, 0)
