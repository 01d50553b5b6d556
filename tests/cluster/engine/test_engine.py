from __future__ import annotations

import pytest

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.server.context import Context
from starling.cluster.spec.options import Options
from starling.protocol.resp.types import LATER, NO_REPLY, OK, ErrorReply
from tests.support.engine_harness import NOW_MS, Client, EngineHarness


def test_commands_are_served_in_any_letter_case() -> None:
    served = EngineHarness()
    assert served.call("SET", "k", "v") == OK
    assert served.call("get", "k") == b"v"
    assert served.call("GeT", "k") == b"v"
    assert served.call("PING") == b"PONG"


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
    refused = EngineHarness().call(*argv)
    assert isinstance(refused, ErrorReply)
    assert refused == reply


def test_errors_and_commands_are_counted() -> None:
    served = EngineHarness()
    served.stopwatch.step_usec = 10
    for argv in (("SET", "k", "v"), ("INCR", "k"), ("INCR",), ("nosuch",), ("LPUSH", "k", "x")):
        served.call(*argv)
    statistics = served.server.statistics
    assert statistics.errors == {"ERR": 3, "WRONGTYPE": 1}
    incr = statistics.of("incr")
    assert (incr.calls, incr.failed_calls, incr.rejected_calls) == (1, 1, 1)
    assert statistics.of("set").usec == pytest.approx(10)


def test_an_internal_error_fails_only_its_request(monkeypatch: pytest.MonkeyPatch) -> None:
    served = EngineHarness()

    def broken(_ctx: Context, *_args: bytes) -> None:
        raise ZeroDivisionError("oh")

    monkeypatch.setattr(served.engine._table.get(b"ECHO"), "handler", broken)
    assert served.call("ECHO", "x") == b"ERR internal error"
    assert "ZeroDivisionError: oh" in served.host.logged[-1]
    assert served.call("PING") == b"PONG"


def test_requirepass_rejects_commands_until_auth() -> None:
    options = Options()
    options.requirepass = "secret"
    served = EngineHarness(options)
    assert served.call("GET", "k") == b"NOAUTH Authentication required."
    assert served.call("AUTH", "wrong") == b"WRONGPASS invalid username-password pair or user is disabled."
    assert served.call("AUTH", "secret") == OK
    assert served.call("GET", "k") is None


def test_rename_command() -> None:
    options = Options()
    options.set("rename-command", ["FLUSHALL", ""])
    options.set("rename-command", ["GET", "FETCH"])
    served = EngineHarness(options)
    served.call("SET", "k", "v")
    assert served.call("fetch", "k") == b"v"
    assert isinstance(served.call("GET", "k"), ErrorReply)
    assert isinstance(served.call("FLUSHALL"), ErrorReply)
    options.set("rename-command", ["nosuch", "x"])
    with pytest.raises(ValueError, match="No such command"):
        EngineHarness(options)


def test_client_pause_postpones_writes_until_it_ends() -> None:
    served = EngineHarness()
    other = Client(served)
    assert served.call("CLIENT", "PAUSE", 1000, "WRITE") == OK
    assert other.call("SET", "k", "v") is LATER
    assert served.call("GET", "k") is None
    served.clock.now_ms = NOW_MS + 999
    served.engine.tick()
    assert other.got == []
    served.clock.now_ms = NOW_MS + 1001
    served.engine.tick()
    assert other.got == [OK]
    assert served.call("GET", "k") == b"v"


def test_a_postponed_request_is_dropped_when_its_client_disconnects() -> None:
    served = EngineHarness()
    other = Client(served)
    served.server.pause("failover", NOW_MS + 5000, everything=False)
    assert other.call("SET", "k", "v") is LATER
    served.engine.close(other.session)
    served.server.unpause("failover")
    served.engine.retry_postponed()
    assert (other.got, served.call("EXISTS", "k")) == ([], 0)


def test_expiry_propagates_nothing_while_a_failover_pauses_writes() -> None:
    served = EngineHarness()
    served.call("SET", "k", "v", "PX", 10)
    served.feeds()
    served.server.pause("failover", NOW_MS + 5000, everything=False)
    served.clock.now_ms = NOW_MS + 100
    served.engine.tick()
    assert served.call("GET", "k") is None
    assert served.feeds() == b""
    served.server.unpause("failover")
    served.engine.retry_postponed()
    served.engine.tick()
    assert b"DEL" in served.feeds()


@pytest.mark.parametrize("argv", [("SET", "k", "w"), ("GET", "k"), ("DEL", "x", "k"), ("FLUSHALL",)])
def test_a_request_on_a_key_being_migrated_is_postponed(argv: tuple[str, ...]) -> None:
    served = EngineHarness()
    served.call("SET", "k", "v")
    served.server.in_transfer.add(b"k")
    assert served.call("SET", "other", "v") == OK
    assert served.call(*argv) is LATER
    served.server.in_transfer.clear()
    served.engine.retry_postponed()
    assert len(served.client.got) == 1


def test_a_transaction_on_a_key_being_migrated_is_postponed() -> None:
    served = EngineHarness()
    for argv in (("MULTI",), ("SET", "k", "v")):
        served.call(*argv)
    served.server.in_transfer.add(b"k")
    assert served.call("EXEC") is LATER
    served.server.in_transfer.clear()
    served.engine.retry_postponed()
    assert served.client.got == [[OK]]


def test_client_reply_off_and_skip_suppress_replies() -> None:
    served = EngineHarness()
    assert served.call("CLIENT", "REPLY", "SKIP") is NO_REPLY
    assert served.call("SET", "k", "v") is NO_REPLY
    assert served.call("GET", "k") == b"v"
    assert served.call("CLIENT", "REPLY", "OFF") is NO_REPLY
    assert served.call("GET", "k") is NO_REPLY
    assert served.call("NOSUCH") is NO_REPLY
    assert served.call("CLIENT", "REPLY", "ON") == OK
    assert served.call("GET", "k") == b"v"


def test_active_expiry_deletes_expired_keys() -> None:
    served = EngineHarness()
    for number in range(1000):
        served.call("SET", f"k{number}", "v", "PX", 5)
    served.clock.now_ms += 10
    for _ in range(10):
        served.engine.tick()
    assert served.call("DBSIZE") == 0


def test_slowlog_truncates_long_requests() -> None:
    served = EngineHarness()
    served.call("CONFIG", "SET", "slowlog-log-slower-than", "100", "slowlog-max-len", "2")
    served.stopwatch.step_usec = 500
    for _ in range(3):
        served.call("MSET", *("x" * 200 for _ in range(40)))
    slow = served.server.statistics.slow
    assert [entry.id for entry in slow] == [2, 1]
    assert (slow[0].usec, len(slow[0].argv)) == (500, 32)
    assert slow[0].argv[1] == b"x" * 128 + b"... (72 more bytes)"
    assert slow[0].argv[-1] == b"... (10 more arguments)"


def test_commands_in_a_transaction_are_timed_individually() -> None:
    served = EngineHarness()
    served.stopwatch.step_usec = 10
    for argv in (("MULTI",), ("SET", "k", "v"), ("GET", "k"), ("EXEC",)):
        served.call(*argv)
    times = {name: served.server.statistics.of(name).usec for name in ("set", "get", "exec")}
    assert times == {name: pytest.approx(usec) for name, usec in (("set", 10), ("get", 10), ("exec", 50))}


def test_every_command_has_a_handler_or_subcommands() -> None:
    table = EngineHarness().engine._table
    for spec in table.specs.values():
        found = table.get(spec.name.encode())
        assert isinstance(found, CommandEntry)
        assert found.is_container or callable(found.handler)
