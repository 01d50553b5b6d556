from __future__ import annotations

import pytest
from lupa.lua51 import LuaRuntime

from starling.cluster.scripting.bytecode import without_tail_calls
from tests.support.local import Local

SOURCE = b""" local up, text = 1.5, 'a string' local function inner(x, ...) if x == 0 then return select('#',
...) end return inner_again(x - 1, text, ...) end function inner_again(...) for _ = 1, 2 do end return
inner(...) end return inner(5, nil, true), up
"""


def test_removing_tail_calls_keeps_results_and_caller_frames() -> None:
    lua = LuaRuntime(encoding=None, unpack_returned_tuples=True)
    dump = lua.execute(b"return function(code, name) return string.dump(loadstring(code, name)) end")
    load = lua.execute(b"return loadstring")
    compiled = dump(SOURCE, b"@x")
    changed = without_tail_calls(compiled)
    assert changed != compiled
    assert without_tail_calls(changed) == changed
    assert load(changed)() == load(compiled)() == (7, 1.5)
    where = b"local function f() return debug.getinfo(2, 'S').what end return f()"
    assert load(dump(where, b"@x"))() == b"tail"
    assert load(without_tail_calls(dump(where, b"@x")))() == b"main"


@pytest.mark.parametrize(
    ("script", "is_brief"),
    [
        (
            "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0",
            True,
        ),
        ("local n = tonumber(ARGV[1]) or 0 return {n, math.max(n, 1) .. 's'}", True),
        ("while true do end", False),
        ("repeat until ARGV[1]", False),
        ("for i = 1, 1e12 do end", False),
        ("for _ in type, 1 do end", False),
        ("local function f() return f() end return f()", False),
        ("return loadstring(ARGV[1])()", False),
        ("return _G.loadstring(ARGV[1])()", False),
        ("return ARGV[1]:gsub('.', redis.call)", False),
        ("ARGV[1] = ARGV ARGV[2] = ARGV return ARGV", False),
        ("local t = {} t = {t, t} t = {t, t} return t", False),
        ("redis.call('ping') " * 100, False),
    ],
)
def test_only_scripts_that_cannot_loop_are_brief(script: str, is_brief: bool) -> None:
    assert Local().server.scripting.runtime().compile(script.encode()).is_brief == is_brief


def test_a_function_is_not_brief_if_it_can_reach_other_code(local: Local) -> None:
    library = """#!lua name=lib
    local function spin() while true do end end
    redis.register_function('plain', function(keys) return redis.call('get', keys[1]) end)
    redis.register_function('indirect', function() return spin() end)
    redis.register_function('in_c', ('').len)
    """
    assert local.call("FUNCTION", "LOAD", library) == b"lib"
    names = (b"plain", b"indirect", b"in_c", b"unknown")
    found = [local.server.scripting.is_brief("fcall", [b"FCALL", name, b"0"]) for name in names]
    assert found == [True, False, False, False]
