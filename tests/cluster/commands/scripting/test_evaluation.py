"""Tests where EVAL and SCRIPT differ from Redis. tests/parity covers the behaviour that is the same."""

from __future__ import annotations

import hashlib

from starling.protocol.resp.types import OK, ErrorReply
from tests.support.local import Local


def test_there_is_no_debugger(local: Local) -> None:
    assert local.call("SCRIPT", "DEBUG", "NO") == OK
    assert local.call("SCRIPT", "DEBUG", "YES") == ErrorReply(b"ERR The Lua debugger is not supported")


def test_an_empty_error_table_which_crashes_redis_is_an_error_reply() -> None:
    reply = Local().call("EVAL", "error({})", 0)
    assert type(reply) is ErrorReply
    assert reply.startswith(b"ERR unknown error script: ")


def test_errors_within_a_reply_are_counted_once(local: Local) -> None:
    script = "return {{err = 'MY own'}, redis.pcall('GET'), redis.pcall({}), redis.error_reply('x')}"
    local.call("EVAL", script, 0)
    assert local.server.statistics.errors == {"MY": 1, "ERR": 3}


def evaluate(local: Local, numbers: range) -> None:
    for number in numbers:
        assert local.call("EVAL", f"return {number}", 0) == number


def sha(number: int) -> str:
    return hashlib.sha1(f"return {number}".encode()).hexdigest()


def test_eval_keeps_the_500_most_recently_used_scripts(local: Local) -> None:
    evaluate(local, range(500))
    assert local.call("EVALSHA", sha(0), 0) == 0
    evaluate(local, range(1, 2))
    evaluate(local, range(500, 502))
    assert local.call("SCRIPT", "EXISTS", *map(sha, range(5))) == [1, 1, 0, 0, 1]
    assert local.raw("EVALSHA", sha(2), 0).startswith(b"-NOSCRIPT")
    assert (local.server.statistics.evicted_scripts, local.server.scripting.scripts.count) == (2, 500)
    local.call("SCRIPT", "FLUSH")
    evaluate(local, range(500))
    assert local.server.statistics.evicted_scripts == 2


def test_scripts_from_script_load_are_never_evicted(local: Local) -> None:
    local.call("SCRIPT", "LOAD", "return 0")
    evaluate(local, range(2))
    local.call("SCRIPT", "LOAD", "return 1")
    evaluate(local, range(2, 600))
    assert local.call("SCRIPT", "EXISTS", *map(sha, range(3))) == [1, 1, 0]
    assert local.server.scripting.scripts.count == 502
