from __future__ import annotations

from lupa.lua51 import LuaRuntime

from starling.cluster.scripting.bytecode import without_tail_calls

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
