"""Tests long-running scripts on Starling and redis-server: BUSY replies to other clients, and killing."""

from __future__ import annotations

import pytest

from tests.support.frames import parse_reply
from tests.support.oracle import Connection
from tests.support.server_process import Launch, ServerProcess
from tests.support.waiting import until

pytestmark = [pytest.mark.parity, pytest.mark.xdist_group("replication")]

LIBRARY = """#!lua name=long
redis.register_function('endless', function() while true do end end)
"""
BUSY = b"-BUSY Redis is busy running a script. You can only call %b KILL or SHUTDOWN NOSAVE.\r\n"
NOT_BUSY = b"-NOTBUSY No scripts in execution right now.\r\n"


@pytest.fixture
def server(make: Launch) -> ServerProcess:
    return make("--busy-reply-threshold", "50")


@pytest.fixture
def other(server: ServerProcess) -> Connection:
    """A second connection to the server. It runs the long script, while the first connection observes or
    kills it.
    """
    return server.connect()


def begin(server: ServerProcess, other: Connection, *argv: str) -> None:
    """Starts a script and waits until the server replies BUSY to other clients."""
    other.send(*argv)
    until("the script to be long", lambda: server.do("PING").startswith(b"-BUSY"))


@pytest.fixture
def code(request: pytest.FixtureRequest) -> bytes:
    """The error code of a killed script. phpredis would not raise that of Redis."""
    return b"-ABORTED" if request.node.callspec.params["make"] == "starling" else b"-ERR"


def test_a_script_is_killed(server: ServerProcess, other: Connection, code: bytes) -> None:
    begin(server, other, "EVAL", "while true do end", "0")
    for request in (["GET", "a"], ["INFO"], ["EVAL", "return 1", "0"], ["FUNCTION", "STATS"], ["SHUTDOWN"]):
        assert server.do(*request) == BUSY % b"SCRIPT"
    assert server.do("GET") == b"-ERR wrong number of arguments for 'get' command\r\n"
    assert server.do("MULTI") == b"+OK\r\n"
    assert server.do("GET", "a") == BUSY % b"SCRIPT"
    assert server.do("DISCARD") == b"+OK\r\n"
    assert server.do("SCRIPT", "KILL") == b"+OK\r\n"
    killed = code + b" Script killed by user with SCRIPT KILL... script: %b, on @user_script:1.\r\n"
    assert other.next_reply() == killed % b"694a5fe1ddb97a4c6a1bf299d9537c7d3d0f84e7"
    assert server.do("SCRIPT", "KILL") == NOT_BUSY
    assert other.raw("PING") == b"+PONG\r\n"


def test_pcall_and_coroutines_cannot_catch_a_kill(server: ServerProcess, other: Connection) -> None:
    loop = "while true do end"
    handled = f"while true do pcall(function() {loop} end) end"
    begin(server, other, "EVAL", f"local f = coroutine.wrap(function() {handled} end) f()", "0")
    assert server.do("SCRIPT", "KILL") == b"+OK\r\n"
    assert b"Script killed by user" in other.next_reply()


def test_a_function_is_killed(server: ServerProcess, other: Connection) -> None:
    assert server.do("FUNCTION", "LOAD", LIBRARY) == b"$4\r\nlong\r\n"
    begin(server, other, "FCALL", "endless", "0")
    assert server.do("GET", "a") == BUSY % b"FUNCTION"
    name, endless, command, argv, duration, _ms = (
        parse_reply(server.do("FUNCTION", "STATS")).children[1].children
    )
    assert [name.text, endless.text, command.text, duration.text] == [
        b"name",
        b"endless",
        b"command",
        b"duration_ms",
    ]
    assert [arg.text for arg in argv.children] == [b"FCALL", b"endless", b"0"]
    assert server.do("SCRIPT", "KILL") == BUSY % b"FUNCTION"
    assert server.do("FUNCTION", "KILL") == b"+OK\r\n"
    assert (
        b"Script killed by user with SCRIPT KILL... script: endless, on @user_function:2."
        in other.next_reply()
    )


def test_a_script_that_has_written_cannot_be_killed(server: ServerProcess, other: Connection) -> None:
    begin(server, other, "EVAL", "redis.call('set', 'a', 1) while true do end", "0")
    for kind in ("SCRIPT", "FUNCTION"):
        assert server.do(kind, "KILL").startswith(
            b"-UNKILLABLE Sorry the script already executed write commands"
        )
    server.client.send("SHUTDOWN", "NOSAVE")
    assert server.exit_code() == 0


def test_other_requests_wait_until_the_script_ends(server: ServerProcess, other: Connection) -> None:
    server.ok("CONFIG", "SET", "busy-reply-threshold", "60000")
    work = "redis.call('set', 'a', 1) for i = 1, 2e7 do end return redis.call('incr', 'a')"
    other.send("EVAL", work, "0")
    other.send("GET", "a")
    until("it to have been served", lambda: server.do("GET", "a") != b"$-1\r\n")
    assert server.do("GET", "a") == b"$1\r\n2\r\n"
    assert [other.next_reply(), other.next_reply()] == [b":2\r\n", b"$1\r\n2\r\n"]


def test_a_transaction_continues_after_its_script_is_killed(
    server: ServerProcess, other: Connection, code: bytes
) -> None:
    for argv in (["MULTI"], ["SET", "a", "1"], ["EVAL", "while true do end", "0"], ["INCR", "a"]):
        other.raw(*argv)
    begin(server, other, "EXEC")
    server.do("SCRIPT", "KILL")
    reply = other.next_reply()
    assert reply.startswith(b"*3\r\n+OK\r\n%b Script killed by user" % code)
    assert reply.endswith(b":2\r\n")


@pytest.mark.parametrize("make", ["starling"], indirect=True)
def test_a_client_can_set_up_its_connection_to_kill_a_script(
    server: ServerProcess, other: Connection
) -> None:
    other.send("EVAL", "while true do end", 0)
    until("the script to be busy", lambda: server.do("PING").startswith(b"-BUSY"))
    for line in ("CLIENT SETNAME rescue", "CLIENT SETINFO LIB-NAME any", "SELECT 1", "SCRIPT KILL"):
        server.ok(*line.split())
    assert b"Script killed" in other.next_reply()
    assert b" db=1 " in server.do("CLIENT", "INFO")
