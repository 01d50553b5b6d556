"""Tests the C fast paths against the Lua code that they stand in for.

tests/parity/test_lua_libraries.py compares the libraries with Redis.
"""

from __future__ import annotations

import re
from functools import partial
from random import Random

import pytest
from lupa.lua51 import LuaRuntime

from starling.cluster.scripting import runtime
from starling.hot_path import IS_COMPILED
from starling.protocol.resp.types import ErrorReply
from tests.parity.lua_expressions import GENERATORS, SHOW, number, quoted
from tests.support.local import Local

pytestmark = pytest.mark.skipif(not IS_COMPILED, reason="only the compiled build has C functions")

BIT_OPERATIONS = ("tobit", "bnot", "band", "bor", "bxor", "lshift", "rshift", "arshift", "rol", "ror")
METATABLES = ("{__index = {1, 2, 3}}", "{__is_cjson_array = true}", "getmetatable(marking.decode('[]'))")
MARKING = "local marking = cjson.new() marking.decode_array_with_array_mt(true)"
JSON_TOKENS = (
    *b'{ } [ ] , : " true false null nul - 0 01 -0 1. 1.5 1e3 1E-2 1e+ 0x1 1e999'.split(),
    b"0.1234567890123456789012",
    *rb'"a" "" "\n\/" "\u00e9" "\u20AC" "\ud83d\ude00" "\ud83d" "\ude00" "\u0000" "\u12" "\x" \ "k":'.split(),
    *(b" ", b"\t\r\n", b"\0", b'"\x01\xff"', b'"' + b"long\\t" * 400 + b'"'),
)


def lua_value(random: Random, depth: int = 0) -> str:
    kind = random.randrange(7 if depth < 3 else 4)
    if kind < 2:
        return (
            number(random) if kind else f"{random.randrange(-(10**9), 10**9)} / {10 ** random.randrange(7)}"
        )
    if kind == 2:
        return quoted(random.randbytes(random.choice((0, 3, 31, 32, 256))))
    if kind == 3:
        return random.choice(("true", "false", "nil", "cjson.null", "type", "('a/'):rep(40000)"))
    keys = (
        ("",) if kind == 4 else ("", "a = ", "b = ", "[1] = ", "[3] = ", "[40] = ", "[1.5] = ", "[true] = ")
    )
    items = [random.choice(keys) + lua_value(random, depth + 1) for _ in range(random.randrange(4))]
    table = "{" + ", ".join(items) + "}"
    return random.choice((table, table, f"setmetatable({table}, {random.choice(METATABLES)})"))


def random_calls(random: Random) -> list[str]:
    value = lua_value(random)
    tokens = b"".join(random.choices(JSON_TOKENS, k=random.randrange(1, 4)))
    packed = bytes((random.randrange(0x80, 0xE1),)) + bytes(random.choices(b"\0\0\1\x7f\x80\xc0\xff", k=8))
    operation = random.choice(BIT_OPERATIONS)
    return [
        f"cjson.encode({value})",
        f"cmsgpack.pack({value}, 1)",
        f"cjson.decode({quoted(random.choice((b'%b', b'[%b]', b'{%b:1}')) % tokens)})",
        f"cmsgpack.unpack({quoted(packed[: random.randrange(1, 10)])})",
        f"bit.{operation}({number(random)}, {number(random)})",
        *(
            (
                f"cjson.decode(cjson.encode({value}))",
                f"cjson.encode(marking.decode(cjson.encode({value})))",
                f"cmsgpack.unpack(cmsgpack.pack({value}))",
            )
            if "rep" not in value
            else ()
        ),
    ]


def test_c_and_lua_give_the_same_results_and_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    with_c, without_c, random = Local(), Local(), Random(1)
    with_c.server.scripting.runtime()
    monkeypatch.setattr(runtime, "native_functions", lambda lua, _calls: lua.table())
    for _ in range(500):
        # Long strings are compared by their digest, because show() is slow.
        calls = [f"redis.sha1hex({call})" if "rep" in call else call for call in random_calls(random)]
        script = "\n".join(
            (SHOW, MARKING, *(f"try(function() return {call} end)" for call in calls), "return results")
        )
        reply = with_c.call("EVAL", script, 0)
        assert type(reply) is list and reply == without_c.call("EVAL", script, 0), calls


SANDBOX_FUNCTIONS = """
    type pairs ipairs next rawget rawset setmetatable getmetatable unpack error pcall xpcall
    string.find string.match string.gmatch string.gfind string.gsub string.rep ('ab'):find ('ab'):rep
    table.insert table.remove table.sort math.random math.randomseed coroutine.wrap coroutine.resume
    redis.status_reply redis.error_reply redis.sha1hex redis.log redis.acl_check_cmd redis.set_repl
    struct.pack struct.unpack struct.size bit.tohex bit.band cmsgpack.unpack_one cmsgpack.unpack_limit
    cjson.new().encode_sparse_array cjson.new().encode_number_precision cjson.new().encode_keep_buffer
"""
ARGUMENTS = r"""
    nil true 0 1 2 3 -1 2.5 2^31 -2^31 2^53 1/0 '2' '' 'get' '-a\32b' 'a\r\n' 'Bc0' 'c4294967297' '!3i' 's'
    {} {3,1,2} {err='e'} os cjson.null all ('a'):rep(4001) coroutine.create(function(e)error(e)end)
"""


def sandbox_call(random: Random) -> str:
    name = random.choice(SANDBOX_FUNCTIONS.split())
    return f"{name}({', '.join(random.choices(ARGUMENTS.split(), k=random.randrange(4)))})"


@pytest.mark.slow
def test_c_and_lua_agree_on_arguments_of_every_kind(monkeypatch: pytest.MonkeyPatch) -> None:
    with_c, without_c, random = Local(), Local(), Random(2)
    with_c.server.scripting.runtime()
    monkeypatch.setattr(runtime, "native_functions", lambda lua, _calls: lua.table())
    differences = []
    for _ in range(60):
        calls = [sandbox_call(random) for _ in range(150)] + [each(random) for each in GENERATORS * 3]
        script = "\n".join(
            (SHOW, *(f"try(function() return {call} end)" for call in calls), "return results")
        )
        in_c, in_lua = (
            [re.sub(rb"0x\w+", b"", result) for result in local.call("EVAL", script, 0)]
            for local in (with_c, without_c)
        )
        differences += [each for each in zip(calls, in_c, in_lua, strict=True) if each[1] != each[2]]
    assert not differences


@pytest.mark.parametrize("depth", [99, 100, 101, 900])
def test_deep_values_are_left_to_lua(depth: int) -> None:
    local, text = Local(), b"[" * depth + b"1" + b"]" * depth
    assert local.call("EVAL", "return cjson.encode(cjson.decode(ARGV[1]))", 0, text) == text
    assert (
        local.call("EVAL", "return cjson.encode(cmsgpack.unpack(ARGV[1]))", 0, b"\x91" * depth + b"\1")
        == text
    )


@pytest.mark.parametrize(
    "work",
    [
        "local t = {} for i = 1, 60 do t = {t, t} end cjson.encode(t)",
        "local t = {} for i = 1, 15 do t = {t, t, t, t, t, t} end cmsgpack.pack(t)",
        "cjson.decode('\"' .. ('a'):rep(1e6) .. '\"')",
        "cmsgpack.unpack('\\219\\0\\16\\0\\0' .. ('a'):rep(2 ^ 20))",
        "struct.size(('b'):rep(1e5))",
        "struct.pack('s', ('a'):rep(1e6))",
        "string.gsub(('a'):rep(1000), '.', type)",
        "for i = 1, 300 do string.find('a', 'b') end",
    ],
)
def test_a_script_can_be_killed_inside_a_c_function(work: str, monkeypatch: pytest.MonkeyPatch) -> None:
    local = Local()
    monkeypatch.setattr(local.engine.script_calls, "yield_to_loop", lambda: b"ERR enough")
    reply = local.call("EVAL", work, 0)
    assert type(reply) is ErrorReply and reply.startswith(b"ERR enough")
    assert local.call("EVAL", "return cjson.encode({1})", 0) == b"[1]"


@pytest.mark.parametrize(
    ("script", "argument_bytes"),
    [
        ("return #ARGV[1]", 4 << 20),
        ("return #redis.call('get', 'large')", 0),
        ("local t = {('a'):rep(1000)} for i = 1, 30 do t = {t, t} end return cjson.encode(t)", 0),
        ("return #cjson.decode('[' .. ('{},'):rep(1e5) .. '1]')", 0),
    ],
)
def test_running_out_of_lua_memory_is_an_error(
    script: str, argument_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runtime, "LuaRuntime", partial(LuaRuntime, max_memory=3 << 20))
    local = Local()
    local.call("SET", "large", b"x" * (4 << 20))
    assert type(local.call("EVAL", script, 0, b"y" * argument_bytes)) is ErrorReply
    local.server.scripting.runtime()._collect()
    assert local.call("EVAL", "return redis.call('strlen', 'large')", 0) == 4 << 20
