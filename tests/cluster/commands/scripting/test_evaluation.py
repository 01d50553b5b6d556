"""Tests where EVAL and SCRIPT differ from Redis. tests/parity covers the behaviour that is the same."""

from __future__ import annotations

from starling.protocol.resp.types import OK, ErrorReply
from tests.support.local import Local


def test_there_is_no_debugger() -> None:
    local = Local()
    assert local.call("SCRIPT", "DEBUG", "NO") == OK
    assert local.call("SCRIPT", "DEBUG", "YES") == ErrorReply(b"ERR The Lua debugger is not supported")


def test_an_empty_error_table_which_crashes_redis_is_an_error_reply() -> None:
    reply = Local().call("EVAL", "error({})", 0)
    assert type(reply) is ErrorReply
    assert reply.startswith(b"ERR unknown error script: ")


def test_errors_within_a_reply_are_counted_once() -> None:
    local = Local()
    script = "return {{err = 'MY own'}, redis.pcall('GET'), redis.pcall({}), redis.error_reply('x')}"
    local.call("EVAL", script, 0)
    assert local.server.statistics.errors == {"MY": 1, "ERR": 3}
