"""Tests the Lua sandbox with the known escape techniques and with randomly generated programs."""

from __future__ import annotations

import os
import random
from collections.abc import Iterator
from itertools import chain, repeat

import pytest

from starling.cluster.scripting import runtime
from starling.protocol.resp.types import ErrorReply
from tests.support.local import Local

PROGRAMS = range(*map(int, os.environ.get("STARLING_LUA_PROGRAMS", "2000").split(":")))
"""The random seeds from which Lua programs are generated to fuzz the sandbox. The environment variable
STARLING_LUA_PROGRAMS sets them, as a count or as a range such as 50000:100000.
"""

ESCAPES = {
    "python": "return python.eval('1')",
    "the debug library": "return debug.getregistry()",
    "files": "return io.open('/etc/passwd'):read('*a')",
    "processes": "return os.execute('true')",
    "modules": "return require('os')",
    "environments": "return getfenv(0)",
    "new globals": "_G.leak = 1",
    "globals by rawset": "rawset(_G, 'leak', 1)",
    "globals by a metatable": "setmetatable(_G, {})",
    "the metatable of globals": "getmetatable(_G).__index = nil",
    "other libraries": "string.format = nil",
    "a library by table.insert": "table.insert(cjson, 1)",
    "the metatable of strings": "getmetatable('').__index = {}",
    "compiled code": "return loadstring(string.dump(function() end))()",
    "compiled code in parts": "local n = 0 return load(function() n = n + 1 return n < 2 and '\\27L' end)()",
    "an unpack range that crashes Lua": "return unpack({}, -2 ^ 31, 2 ^ 31 - 1)",
    "an unpack range that overflows": "return unpack({}, 2 ^ 31)",
    "an unpack range that starts at NaN": "return unpack({}, 0 / 0, 0)",
    "a very negative insert position": "table.insert({}, -2 ^ 31, 1)",
    "an insert position that overflows": "table.insert({}, '2147483648', nil)",
    "a pattern that overflows the stack": "return string.find(string.rep('a', 1e6), string.rep('a?', 3e5))",
    "a huge string.rep": "return #string.rep('x', 1e12)",
    "a huge string.rep of a number": "return #string.rep(12345678, 2 ^ 31 - 1)",
    "a string.rep count that overflows": "assert(string.rep(string.rep('x', 1e6), -2 ^ 31 - 1) ~= '')",
    "a function that outlives its script": """
        error({err = setmetatable({}, {__tostring = function() while true do end end})})""",
    "an endless recursion": "local function f() return f() + 1 end return f()",
    "a recursion through C": "local function f() return (string.gsub('a', 'a', f)) end return f()",
    "a deep nesting of code": "return loadstring(string.rep('(', 1e5) .. '1' .. string.rep(')', 1e5))()",
}


@pytest.mark.parametrize("script", ESCAPES.values(), ids=ESCAPES.keys())
def test_sandbox_escapes_fail(script: str, local: Local) -> None:
    assert type(local.call("EVAL", script, 0)) is ErrorReply
    check = "return {string.format('%d', 1), tostring(rawget(_G, 'leak')), ('x'):upper()}"
    assert local.call("EVAL", check, 0) == [b"1", b"nil", b"X"]


@pytest.mark.slow
def test_the_collector_cannot_be_stopped(local: Local) -> None:
    local.call("EVAL", "collectgarbage('stop')", 0)
    before = local.server.scripting.runtime().memory_bytes
    for _ in range(20):
        local.call("EVAL", "for i = 1, 100 do local s = string.rep(tostring(i), 50000) end", 0)
    assert local.server.scripting.runtime().memory_bytes < before + (64 << 20)


def test_lua_garbage_is_collected_while_no_script_runs(local: Local) -> None:
    scripting = local.server.scripting
    local.call("EVAL", "return 1", 0)
    before = scripting.allocated_bytes
    local.call("EVAL", "local t = {} for i = 1, 20000 do t[i] = {i} end return #t", 0)
    for number in range(1000):
        local.call("SCRIPT", "LOAD", f"return {number}")
    local.call("SCRIPT", "FLUSH")
    assert scripting.allocated_bytes > before + 500_000
    assert not scripting.collect()  # collection starts only when nothing has run since the previous call
    while scripting.collect():
        pass
    assert scripting.allocated_bytes < before + 100_000


def test_short_coroutines_cannot_evade_the_instruction_hook(monkeypatch: pytest.MonkeyPatch) -> None:
    local = Local()
    monkeypatch.setattr(local.engine.script_calls, "yield_to_loop", lambda: b"ERR enough")
    script = "for i = 1, 100 do coroutine.wrap(function() for i = 1, 5000 do end end)() end"
    reply = local.call("EVAL", script, 0)
    assert type(reply) is ErrorReply and reply.startswith(b"ERR enough")
    monkeypatch.undo()
    local = Local()
    assert local.call("EVAL", script, 0) is None


def test_a_kill_that_only_a_coroutine_has_seen_does_not_affect_the_next_script(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    local, reasons = Local(), chain([b"ERR enough"], repeat(None))
    monkeypatch.setattr(local.engine.script_calls, "yield_to_loop", lambda: next(reasons))
    assert local.call("EVAL", "coroutine.resume(coroutine.create(function() while 1 do end end))", 0) is None
    assert local.call("EVAL", "for i = 1, 50000 do end return 1", 0) == 1


def test_killing_a_script_at_any_instruction_does_not_affect_the_next(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(runtime, "HOOK_STEPS", 1)
    local = Local()
    kill_reasons: Iterator[bytes | None] = repeat(None)
    monkeypatch.setattr(local.engine.script_calls, "yield_to_loop", lambda: next(kill_reasons))
    assert local.call("EVAL", "return 5", 0) == 5
    script = """
    local made = coroutine.wrap(function() return {{1, 2}, {pcall(error, 'x')}} end)()
    if #ARGV > 0 then error({err = 'ERR ours'}) end
    return made -- """
    killed = 0
    for instruction in range(300):
        for arguments in ((), ("fail",)):
            kill_reasons = chain(repeat(None, instruction), repeat(b"ERR enough"))
            reply = local.call("EVAL", f"{script}{instruction}{arguments}", 0, *arguments)
            kill_reasons = repeat(None)
            assert local.call("EVAL", "return 5", 0) == 5
            if type(reply) is ErrorReply:
                assert reply.startswith((b"ERR enough", b"ERR ours"))
                killed += reply.startswith(b"ERR enough")
            else:
                assert reply == [[1, 2], [None, b"x"]]
    assert 0 < killed < 600


def test_an_internal_error_reaches_the_script_as_a_string(monkeypatch: pytest.MonkeyPatch) -> None:
    local = Local()

    def fail(_argv: list[bytes]) -> None:
        raise RuntimeError("ours")

    monkeypatch.setattr(local.engine.script_calls, "call", fail)
    script = "local ok, e = pcall(redis.call, 'get', 'a') return {type(e), tostring(e)}"
    assert local.call("EVAL", script, 0) == [b"string", b"ERR internal error"]
    assert "RuntimeError: ours" in local.host.lines[-1][1]
    monkeypatch.setattr(local.engine.script_calls, "log", fail)
    reply = local.call("EVAL", "redis.log(redis.LOG_WARNING, 'x')", 0)
    assert bytes(reply).startswith(b"ERR internal error script:")  # type: ignore[arg-type]
    assert "in a script:\nTraceback" in local.host.lines[-1][1]


FUNCTIONS = """
redis.call redis.pcall redis.error_reply redis.status_reply redis.sha1hex redis.setresp redis.set_repl
string.rep string.format string.gsub string.find string.match string.gmatch string.byte string.char string.sub
string.dump string.len string.reverse table.insert table.remove table.sort table.concat table.maxn table.getn
math.floor math.random math.randomseed math.fmod math.frexp math.ldexp cjson.encode cjson.decode cmsgpack.pack
cmsgpack.unpack struct.pack struct.unpack struct.size bit.band bit.lshift bit.tohex pcall xpcall error assert
select next pairs ipairs rawget rawset rawequal setmetatable getmetatable tostring tonumber type unpack
loadstring load collectgarbage gcinfo coroutine.create coroutine.resume coroutine.wrap coroutine.status
coroutine.running
"""
VALUES = """
nil true false 0 1 -1 2^31 -2^31 -2^31-1 2^53 0/0 1/0 ''
'a' '%' '%s%d' '(.-)%1' '[' '>I4' 'get' 'set' {} {1,2,3}
{a=1} {err='e'} {ok='o'} {{},{{}}} redis string _G KEYS cjson.null function()end function(...)return...end
('x'):rep(99) setmetatable({},{__index=redis}) setmetatable({},{__tostring=error}) coroutine.create(pairs) v w
"""


def random_expression(rng: random.Random, depth: int = 0) -> str:
    """Returns a random Lua expression. A failing call evaluates to its error message, so the enclosing call
    still runs.
    """
    if depth > 3 or rng.random() < 0.3:
        return rng.choice(VALUES.split())
    arguments = [random_expression(rng, depth + 1) for _ in range(rng.randrange(4))]
    return f"try({', '.join([rng.choice(FUNCTIONS.split()), *arguments])})"


SEARCH = """
local seen = {}
local function look(x)
  if type(x) == 'userdata' and x ~= cjson.null then error('found ' .. tostring(x)) end
  if type(x) ~= 'table' or seen[x] then return end
  seen[x] = true
  for k, y in pairs(x) do look(k) look(y) end
end
look(v) look(w)
"""


def program(seed: int) -> str:
    rng = random.Random(seed)
    lines = [f"{rng.choice('vw')} = {random_expression(rng)}" for _ in range(4)]
    return "\n".join(
        ["local v, w", "local function try(...) return select(2, pcall(...)) end", *lines, SEARCH]
    )


@pytest.mark.slow
def test_random_programs_terminate_and_reach_no_python_object(local: Local) -> None:
    """Runs randomly generated Lua programs, which must terminate and never obtain a Python object. A crash in
    Lua would abort the test run, so it needs no assertion. Set STARLING_LUA_PROGRAMS to try more programs.
    """
    for seed in PROGRAMS:
        reply = local.call("EVAL", program(seed), 0)
        assert b"found " not in (reply if type(reply) is ErrorReply else b""), (seed, reply)


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("return {pcall(function() error('x', 3) end)}", b"user_script:1: x"),
        ("return {pcall(function() error('x', 4) end)}", b"x"),
        ("return {pcall(string.rep)}", b"bad argument #1 to '?' (string expected, got no value)"),
        (
            "return {pcall(function() local f = string.rep f() end)}",
            b"user_script:1: bad argument #1 to 'f' (string expected, got no value)",
        ),
        (
            "return {pcall(function() ('a'):rep('b') end)}",
            b"user_script:1: bad argument #1 to 'rep' (number expected, got string)",
        ),
        (
            "return {pcall(function() local t = {f = string.rep} t:f() end)}",
            b"user_script:1: calling 'f' on bad self (string expected, got table)",
        ),
    ],
)
def test_sandbox_wrappers_report_errors_like_c_functions(script: str, message: bytes) -> None:
    assert Local().call("EVAL", script, 0) == [None, message]
