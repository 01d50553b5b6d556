"""Compares the replies and exact errors of EVAL, SCRIPT, FUNCTION and FCALL with a real redis-server."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.parity.compare import Command, play
from tests.parity.replies import same
from tests.support.oracle import Oracle
from tests.support.server_process import KINDS, Launch

pytestmark = pytest.mark.parity

SCRIPTS = (Path(__file__).parent / "scripts.txt").read_bytes().splitlines()
"""Test scripts, one per line, covering return values, calls, the sandbox and errors."""


def requests(text: str) -> list[Command]:
    r"""Parses one request per line. ` | ` separates arguments, and `\n` stands for a newline."""
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    return [tuple(arg.replace(r"\n", "\n").encode() for arg in line.split(" | ")) for line in lines]


@pytest.mark.parametrize("protocol", [2, 3])
def test_scripts(oracle: Oracle, protocol: int) -> None:
    play(oracle, [(b"EVAL", script, b"0") for script in SCRIPTS], protocol)


GET = "return redis.call('get', KEYS[1])"
SHA = "d3c21d0c2b9ca22f82737626a27bcaf5d288f99f"

EVALUATION = rf"""
    SET | k | v
    EVAL | {GET} | 1 | k
    EVAL | return {{KEYS, ARGV, #KEYS, #ARGV}} | 2 | a | b | c | d
    EVAL | return {{KEYS, ARGV}} | 0 | a
    EVAL | return 1 | x
    EVAL | return 1 | -1
    EVAL | return 1 | 3 | a
    EVAL | return 1
    SCRIPT | LOAD | {GET}
    EVALSHA | {SHA} | 1 | k
    EVALSHA | {SHA.upper()} | 1 | k
    EVALSHA_RO | {SHA} | 1 | k
    EVALSHA | abc | 0
    EVALSHA | {"a" * 40} | 0
    SCRIPT | EXISTS | {SHA} | x | {SHA.upper()}
    EVAL_RO | return redis.call('set', 'a', 1) | 0
    EVAL_RO | return redis.call('publish', 'a', 1) | 0
    EVAL_RO | {GET} | 1 | k
    EVAL | #!lua\nreturn 1 | 0
    EVAL | #!lua | 0
    EVAL | #!\nreturn 1 | 0
    EVAL | #!foo\nreturn 1 | 0
    EVAL | #!lua name=x\nreturn 1 | 0
    EVAL | #!lua "\nreturn 1 | 0
    EVAL | #!lua flags=\nreturn 1 | 0
    EVAL | #!lua flags=,\nreturn 1 | 0
    EVAL | #!lua flags=no-writes\nreturn redis.call('set', 'a', 1) | 0
    EVAL | #!lua flags=no-writes flags=allow-oom\n\nreturn x | 0
    EVAL | #!lua flags=foo\nreturn 1 | 0
    EVAL_RO | #!lua\nreturn 1 | 0
    EVAL_RO | #!lua flags=no-writes\nreturn 1 | 0
    SCRIPT | LOAD | return 5 5
    SCRIPT | LOAD | #!lua flags=foo\nreturn 5
    SCRIPT | FLUSH | foo
    SCRIPT | FLUSH | SYNC
    SCRIPT | EXISTS | {SHA}
    SCRIPT | FLUSH | ASYNC | x
    SCRIPT | KILL
    SCRIPT | DEBUG | x
    SCRIPT | DEBUG | NO
    SCRIPT | FOO
    MULTI
    EVAL | return redis.call('incr', 'n') | 0
    EVAL | return redis.call('nosuch') | 0
    EXEC
    SELECT | 1
    EVAL | redis.call('select', 2) return redis.call('set', 'there', 1) | 0
    EXISTS | there
    SELECT | 2
    EXISTS | there
"""

LIBRARY = (
    r"#!lua name=lib\nlocal function f(keys, args) return {keys, args} end\nredis.register_function('f', f)\n"
    r"redis.register_function{function_name='g', callback=function(k) return redis.call('get', k[1]) end, "
    r"description='desc', flags={'no-writes'}}"
)

FUNCTIONS = rf"""
    FUNCTION | FLUSH
    FUNCTION | LOAD | {LIBRARY}
    FUNCTION | LOAD | {LIBRARY}
    FUNCTION | LOAD | REPLACE | {LIBRARY}
    FUNCTION | LOAD | FOO | {LIBRARY}
    FUNCTION | LIST
    FUNCTION | LIST | WITHCODE | LIBRARYNAME | li*
    FUNCTION | LIST | LIBRARYNAME | x*
    FUNCTION | LIST | FOO
    FUNCTION | LIST | LIBRARYNAME
    FUNCTION | LIST | WITHCODE | WITHCODE
    FUNCTION | STATS
    FUNCTION | DUMP
    FUNCTION | KILL
    FUNCTION | FOO
    SET | a | 1
    FCALL | f | 1 | a | b
    FCALL | g | 1 | a
    FCALL | nof | 1 | a | b
    FCALL | f | x | a | b
    FCALL | f | 9 | a | b
    FCALL | f | -1 | a | b
    FCALL_RO | f | 1 | a | b
    FCALL_RO | g | 1 | a | b
    FUNCTION | RESTORE | xx | FLUSH
    FUNCTION | RESTORE | xx | FOO
    FUNCTION | DELETE | nolib
    FUNCTION | DELETE | lib
    FUNCTION | FLUSH | x
"""

CASES = r"""
    FUNCTION | FLUSH
    FUNCTION | LOAD | #!lua name=lib\nredis.register_function('myFunc', function() redis.call('x') end)
    FCALL | MYFUNC | 0
    FCALL_RO | myfunc | 0
    FUNCTION | LOAD | #!lua name=two\nredis.register_function('MYFUNC', function() end)
    FUNCTION | LOAD | #!lua name=LIB\nredis.register_function('other', function() return 2 end)
    FUNCTION | LIST | LIBRARYNAME | Lib
    FUNCTION | LIST | LIBRARYNAME | L[^x]*
    FUNCTION | LIST | LIBRARYNAME | l[^I]*
    FUNCTION | DELETE | Lib
    FUNCTION | LOAD | REPLACE | #!lua name=lib\nredis.register_function('MYfunc', function() return 3 end)
    FUNCTION | LIST | LIBRARYNAME | li?
    FCALL | myFunc | 0
    FUNCTION | FLUSH
"""


LIBRARIES = [
    "x", "#!lua", "#!\n", "#!lua\n", "#!lua name=a-b\n", "#!lua name=ab\n", "#!foo name=ab\n", "#!foo\n",
    "#!lua name=ab x=y\n", "#!lua name=ab name=c\n", '#!lua name="q\n', "#!LUA NAME=ab\nfoo bar",
    *(f"#!lua name=ab\n{code}" for code in (
        "redis.register_function('h')",
        "redis.register_function()",
        "redis.register_function('h', 1)",
        "redis.register_function(1, function() end)",
        "redis.register_function('h', function() end, 1)",
        "redis.register_function('', function() end)",
        "redis.register_function{function_name='h'}",
        "redis.register_function{callback=function() end}",
        "redis.register_function{function_name='h', callback=function() end, flags={'x'}}",
        "redis.register_function{function_name='h', callback=function() end, flags={'no-writes', 1}}",
        "redis.register_function{function_name='h', callback=function() end, flags={}}",
        "redis.register_function{function_name='h', callback=function() end, flags=1}",
        "redis.register_function{function_name='h', callback=function() end, foo=1}",
        "redis.register_function{function_name='h', callback=function() end, description=1}",
        "redis.register_function{function_name='h', callback=1}",
        "redis.register_function{function_name='a b', callback=function() end}",
        "redis.register_function('h', function() end) redis.register_function('h', function() end)",
        "redis.call('set', 'a', 1)",
        "redis.foo()",
        "redis.setresp(3)",
        "x=1",
        "return x",
        "string.x=1",
        "KEYS[1]=2",
        "math.random()",
    )),
]  # fmt: skip

CALLED = [
    "return redis.call('get')",
    "error('x')",
    "return KEYS",
    "x=1",
    "redis.register_function('q', function() end)",
    "s = 1",
    "return {type(k), type(a), #k, #a}",
    "local r = {} for n in pairs(redis) do r[#r + 1] = n end table.sort(r) return r",
    "return captured.call('ping')",
]


def test_evaluation(oracle: Oracle) -> None:
    play(oracle, requests(EVALUATION))


@pytest.mark.parametrize("protocol", [2, 3])
def test_functions(oracle: Oracle, protocol: int) -> None:
    play(oracle, requests(FUNCTIONS), protocol, same)


def test_names_of_functions_ignore_case_and_those_of_libraries_do_not(oracle: Oracle) -> None:
    play(oracle, requests(CASES), same=same)


def test_invalid_libraries(oracle: Oracle) -> None:
    script: list[Command] = []
    for code in LIBRARIES:
        script += [(b"FUNCTION", b"FLUSH"), (b"FUNCTION", b"LOAD", code.encode()), (b"FUNCTION", b"LIST")]
    play(oracle, script)


def test_what_functions_may_do(oracle: Oracle) -> None:
    functions = "\n".join(
        f"redis.register_function('f{index}', function(k, a) {code} end)" for index, code in enumerate(CALLED)
    )
    library = f"#!lua name=ab\nlocal captured = redis\n{functions}"
    calls = [(b"FCALL", b"f%d" % index, b"1", b"a", b"b") for index in range(len(CALLED))]
    play(oracle, [(b"FUNCTION", b"FLUSH"), (b"FUNCTION", b"LOAD", library.encode()), *calls])


def test_a_dump_of_libraries_is_restored_by_each_policy(oracle: Oracle) -> None:
    library = LIBRARY.replace(r"\n", "\n").encode()
    load = (b"FUNCTION", b"LOAD", library)
    oracle.raw("FUNCTION", "FLUSH")
    oracle.raw(*load)
    dump = oracle.call("FUNCTION", "DUMP").text
    restore = (b"FUNCTION", b"RESTORE", dump)
    damaged = (b"FUNCTION", b"RESTORE", dump[:-1] + bytes([dump[-1] ^ 1]))
    play(
        oracle,
        [
            (b"FUNCTION", b"FLUSH"),
            restore,
            (b"FUNCTION", b"DUMP"),
            restore,
            (*restore, b"REPLACE"),
            (*restore, b"FLUSH"),
            (*restore, b"APPEND"),
            damaged,
            (b"FUNCTION", b"LIST", b"WITHCODE"),
            (b"FUNCTION", b"FLUSH"),
        ],
        same=same,
    )


STATE_REQUESTS = requests(
    r"""
    EVAL | #!lua\nreturn 1 | 0
    EVAL | #!lua flags=no-writes\nreturn redis.call('get', 'a') | 0
    EVAL | return redis.call('set', 'a', '1') | 0
    EVAL | return redis.call('get', 'a') | 0
    EVAL | return 1 | 0
    EVAL | #!lua flags=allow-oom\nreturn redis.call('set', 'a', '1') | 0
    EVAL | #!lua flags=allow-stale\nreturn redis.call('get', 'a') | 0
    EVAL | #!lua flags=allow-stale,no-writes\nreturn redis.call('get', 'a') | 0
    EVAL | #!lua flags=allow-stale,no-writes\nreturn redis.call('ping') | 0
    EVAL | redis.call('del', 'b') return redis.call('set', 'a', '1') | 0
    EVAL | redis.call('set', 'b', 1) return redis.call('set', 'a', '1') | 0
    EVAL_RO | #!lua\nreturn 1 | 0
    EVAL_RO | #!lua flags=no-writes\nreturn 1 | 0
    FCALL | w | 0
    FCALL | r | 0
    FCALL_RO | w | 0
    MULTI
    FCALL | w | 0
    EXEC
    """
)
STATES: list[list[tuple[str, ...]]] = [
    [("CONFIG", "SET", "min-replicas-to-write", "1")],
    [("CONFIG", "SET", "min-replicas-to-write", "0"), ("CONFIG", "SET", "maxmemory", "1")],
    [("CONFIG", "SET", "maxmemory", "0"), ("REPLICAOF", "127.0.0.1", "1")],
    [("CONFIG", "SET", "replica-serve-stale-data", "no")],
]
"""Commands that put a server into four successive states in which scripts may be refused: too few replicas,
out of memory, read-only replica, and replica that serves no stale data.
"""
STALE = b"Can not execute the command on a stale replica"
WRITER = """#!lua name=w
redis.register_function('w', function() return redis.call('set', 'a', '1') end)
redis.register_function{
  function_name='r', callback=function() return redis.call('get', 'a') end, flags={'no-writes'}
}
"""


def test_scripts_refused_by_server_state(launch: Launch) -> None:
    ours, theirs = map(launch, KINDS)
    assert ours.do("FUNCTION", "LOAD", WRITER) == theirs.do("FUNCTION", "LOAD", WRITER)
    for change in ([], *STATES):
        for argv in change:
            assert ours.do(*argv) == theirs.do(*argv)
        for request in STATE_REQUESTS:
            expected = theirs.do(*request).replace(b"-ERR " + STALE, b"-ABORTED " + STALE)
            assert ours.do(*request) == expected, (change, request)
