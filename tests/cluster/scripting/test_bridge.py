"""Tests how the arguments and replies of redis.call() are converted between Lua and Python.

tests/parity/test_scripting.py compares the results of scripts with Redis.
"""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.support.local import Local


@pytest.mark.parametrize(
    ("number", "text"),
    [
        ("7", b"7"),
        ("-12", b"-12"),
        ("0", b"0"),
        ("0.1", b"0.1"),
        ("2 ^ 53", b"9007199254740992"),
        ("-2 ^ 53 - 2", b"-9007199254740994"),
        ("1e17", b"100000000000000000"),
        ("19.99", b"19.99"),
        ("5e18", b"5e+18"),
        ("2 ^ 63", b"9223372036854776000"),
        ("-1 * 0", b"0"),
        ("1 / 0", b"inf"),
        ("-1 / 0", b"-inf"),
    ],
)
def test_numbers_as_arguments(number: str, text: bytes) -> None:
    assert Local().call("EVAL", f"return redis.call('echo', {number})", 0) == text


def test_bytes_pass_unchanged() -> None:
    text = bytes(range(256))
    assert Local().call("EVAL", "return redis.call('echo', ARGV[1])", 0, text) == text


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ("", b"ERR Please specify at least one argument for this redis lib call"),
        ("'echo', {}", b"ERR Lua redis lib command arguments must be strings or integers"),
        ("'echo', nil", b"ERR Lua redis lib command arguments must be strings or integers"),
        ("true", b"ERR Lua redis lib command arguments must be strings or integers"),
    ],
)
def test_invalid_arguments_are_rejected(arguments: str, reason: bytes) -> None:
    reply = Local().call("EVAL", f"return redis.pcall({arguments})", 0)
    assert reply == ErrorReply(reason)


def test_nested_replies_become_nested_tables(local: Local) -> None:
    local.call("XADD", "s", "1-1", "a", "b")
    local.call("HSET", "h", "f", "v")
    assert local.call("EVAL", "return redis.call('xrange', 's', '-', '+')[1][2][2]", 0) == b"b"
    assert local.call("EVAL", "return redis.call('mget', 'none', 'h')[1]", 0) is None
    script = "redis.setresp(3) return {redis.call('hgetall', 'h').map.f, type(redis.call('get', 'none'))}"
    assert local.call("EVAL", script, 0) == [b"v", b"nil"]


def test_redis_call_works_in_a_coroutine() -> None:
    script = "return coroutine.wrap(function() return redis.call('incr', KEYS[1]) end)()"
    assert Local().call("EVAL", script, 1, "n") == 1


def test_booleans_and_null_arrays_keep_their_meaning(local: Local) -> None:
    assert local.call("EVAL", "return tostring(redis.call('lpop', 'none', 1))", 0) == b"false"
    assert local.call("EVAL", "return {true, false, {ok = 'a\\0b'}, 2 ^ 63}", 0) == [
        1,
        None,
        b"a",
        -(1 << 63),
    ]
