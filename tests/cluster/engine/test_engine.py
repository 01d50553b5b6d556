from __future__ import annotations

import pytest

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.server.context import Context
from starling.cluster.spec.options import ServerOptions
from starling.protocol.resp.types import LATER, NO_REPLY, OK, ErrorReply
from tests.support.engine_harness import NOW_MS, Client, EngineHarness


def test_commands_are_served_in_any_letter_case(harness: EngineHarness) -> None:
    assert harness.call("SET", "k", "v") == OK
    assert harness.call("get", "k") == b"v"
    assert harness.call("GeT", "k") == b"v"
    assert harness.call("PING") == b"PONG"


@pytest.mark.parametrize(
    ("argv", "reply"),
    [
        (("get",), b"ERR wrong number of arguments for 'get' command"),
        (("GET", "a", "b"), b"ERR wrong number of arguments for 'get' command"),
        (("config",), b"ERR wrong number of arguments for 'config' command"),
        (("CONFIG", "set"), b"ERR wrong number of arguments for 'config|set' command"),
        (("SELECT", "99"), b"ERR DB index is out of range"),
    ],
)
def test_invalid_requests_get_redis_error_messages(argv: tuple[str, ...], reply: bytes) -> None:
    error = EngineHarness().call(*argv)
    assert isinstance(error, ErrorReply)
    assert error == reply


def test_errors_and_commands_are_counted(harness: EngineHarness) -> None:
    harness.stopwatch.step_usec = 10
    for argv in (("SET", "k", "v"), ("INCR", "k"), ("INCR",), ("nosuch",), ("LPUSH", "k", "x")):
        harness.call(*argv)
    statistics = harness.server.statistics
    assert statistics.errors == {"ERR": 3, "WRONGTYPE": 1}
    incr = statistics.of("incr")
    assert (incr.calls, incr.failed_calls, incr.rejected_calls) == (1, 1, 1)
    assert statistics.of("set").usec == pytest.approx(10)


def test_an_internal_error_fails_only_its_request(monkeypatch: pytest.MonkeyPatch) -> None:
    harness = EngineHarness()

    def broken(_ctx: Context, *_args: bytes) -> None:
        raise ZeroDivisionError("oh")

    monkeypatch.setattr(harness.engine._table.get(b"ECHO"), "handler", broken)
    assert harness.call("ECHO", "x") == b"ERR internal error"
    assert "ZeroDivisionError: oh" in harness.host.logged[-1]
    assert harness.call("PING") == b"PONG"


def test_requirepass_rejects_commands_until_auth() -> None:
    options = ServerOptions()
    options.requirepass = "secret"
    harness = EngineHarness(options)
    assert harness.call("GET", "k") == b"NOAUTH Authentication required."
    assert harness.call("AUTH", "wrong") == b"WRONGPASS invalid username-password pair or user is disabled."
    assert harness.call("AUTH", "secret") == OK
    assert harness.call("GET", "k") is None


def test_rename_command() -> None:
    options = ServerOptions()
    options.set("rename-command", ["FLUSHALL", ""])
    options.set("rename-command", ["GET", "FETCH"])
    harness = EngineHarness(options)
    harness.call("SET", "k", "v")
    assert harness.call("fetch", "k") == b"v"
    assert isinstance(harness.call("GET", "k"), ErrorReply)
    assert isinstance(harness.call("FLUSHALL"), ErrorReply)
    options.set("rename-command", ["nosuch", "x"])
    with pytest.raises(ValueError, match="No such command"):
        EngineHarness(options)


def test_client_pause_postpones_writes_until_it_ends(harness: EngineHarness) -> None:
    other = Client(harness)
    assert harness.call("CLIENT", "PAUSE", 1000, "WRITE") == OK
    assert other.call("SET", "k", "v") is LATER
    assert harness.call("GET", "k") is None
    harness.clock.now_ms = NOW_MS + 999
    harness.engine.tick()
    assert other.got == []
    harness.clock.now_ms = NOW_MS + 1001
    harness.engine.tick()
    assert other.got == [OK]
    assert harness.call("GET", "k") == b"v"


def test_a_postponed_request_is_dropped_when_its_client_disconnects(harness: EngineHarness) -> None:
    other = Client(harness)
    harness.server.pause("failover", NOW_MS + 5000, everything=False)
    assert other.call("SET", "k", "v") is LATER
    harness.engine.close(other.session)
    harness.server.unpause("failover")
    harness.engine.retry_postponed()
    assert (other.got, harness.call("EXISTS", "k")) == ([], 0)


def test_expiry_propagates_nothing_while_a_failover_pauses_writes(harness: EngineHarness) -> None:
    harness.call("SET", "k", "v", "PX", 10)
    harness.feeds()
    harness.server.pause("failover", NOW_MS + 5000, everything=False)
    harness.clock.now_ms = NOW_MS + 100
    harness.engine.tick()
    assert harness.call("GET", "k") is None
    assert harness.feeds() == b""
    harness.server.unpause("failover")
    harness.engine.retry_postponed()
    harness.engine.tick()
    assert b"DEL" in harness.feeds()


@pytest.mark.parametrize("argv", [("SET", "k", "w"), ("GET", "k"), ("DEL", "x", "k"), ("FLUSHALL",)])
def test_a_request_on_a_key_being_migrated_is_postponed(argv: tuple[str, ...]) -> None:
    harness = EngineHarness()
    harness.call("SET", "k", "v")
    harness.server.in_transfer.add(b"k")
    assert harness.call("SET", "other", "v") == OK
    assert harness.call(*argv) is LATER
    harness.server.in_transfer.clear()
    harness.engine.retry_postponed()
    assert len(harness.client.got) == 1


def test_a_transaction_on_a_key_being_migrated_is_postponed(harness: EngineHarness) -> None:
    for argv in (("MULTI",), ("SET", "k", "v")):
        harness.call(*argv)
    harness.server.in_transfer.add(b"k")
    assert harness.call("EXEC") is LATER
    harness.server.in_transfer.clear()
    harness.engine.retry_postponed()
    assert harness.client.got == [[OK]]


def test_client_reply_off_and_skip_suppress_replies(harness: EngineHarness) -> None:
    assert harness.call("CLIENT", "REPLY", "SKIP") is NO_REPLY
    assert harness.call("SET", "k", "v") is NO_REPLY
    assert harness.call("GET", "k") == b"v"
    assert harness.call("CLIENT", "REPLY", "OFF") is NO_REPLY
    assert harness.call("GET", "k") is NO_REPLY
    assert harness.call("NOSUCH") is NO_REPLY
    assert harness.call("CLIENT", "REPLY", "ON") == OK
    assert harness.call("GET", "k") == b"v"


def test_active_expiry_deletes_expired_keys(harness: EngineHarness) -> None:
    for number in range(1000):
        harness.call("SET", f"k{number}", "v", "PX", 5)
    harness.clock.now_ms += 10
    for _ in range(10):
        harness.engine.tick()
    assert harness.call("DBSIZE") == 0


def test_slowlog_truncates_long_requests(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", "100", "slowlog-max-len", "2")
    harness.stopwatch.step_usec = 500
    for _ in range(3):
        harness.call("MSET", *("x" * 200 for _ in range(40)))
    slow = harness.server.statistics.slow
    assert [entry.id for entry in slow] == [2, 1]
    assert (slow[0].usec, len(slow[0].argv)) == (500, 32)
    assert slow[0].argv[1] == b"x" * 128 + b"... (72 more bytes)"
    assert slow[0].argv[-1] == b"... (10 more arguments)"


def test_commands_in_a_transaction_are_timed_individually(harness: EngineHarness) -> None:
    harness.stopwatch.step_usec = 10
    for argv in (("MULTI",), ("SET", "k", "v"), ("GET", "k"), ("EXEC",)):
        harness.call(*argv)
    times = {name: harness.server.statistics.of(name).usec for name in ("set", "get", "exec")}
    assert times == {name: pytest.approx(usec) for name, usec in (("set", 10), ("get", 10), ("exec", 50))}


def test_every_command_has_a_handler_or_subcommands() -> None:
    table = EngineHarness().engine._table
    for spec in table.specs.values():
        found = table.get(spec.name.encode())
        assert isinstance(found, CommandEntry)
        assert found.subcommands if found.is_container else callable(found.handler)
