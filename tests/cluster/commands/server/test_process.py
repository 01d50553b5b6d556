"""Tests TIME, SHUTDOWN and the RDB save commands, with the process and file operations faked."""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import NO_REPLY, OK, ErrorReply
from tests.support.engine_harness import NOW_MS, EngineHarness


def test_time_and_saves(harness: EngineHarness) -> None:
    assert harness.call("TIME") == [b"%d" % (NOW_MS // 1000), b"7"]
    assert harness.call("LASTSAVE") == 1234
    assert (harness.call("SAVE"), harness.call("BGSAVE")) == (OK, b"Background saving started")
    harness.host.refuses = "Background save already in progress"
    assert harness.call("BGSAVE") == b"ERR Background save already in progress"


@pytest.mark.parametrize(
    ("args", "expected"),
    [
        ((), (None, False, False, False)),
        (("NOSAVE",), (False, False, False, False)),
        (("save", "now"), (True, True, False, False)),
        (("FORCE", "NOW"), (None, True, True, False)),
    ],
)
def test_shutdown(args: tuple[str, ...], expected: tuple[bool | None, bool, bool, bool]) -> None:
    harness = EngineHarness()
    assert harness.call("SHUTDOWN", *args) is NO_REPLY
    assert harness.host.shutdowns == [expected]


@pytest.mark.parametrize(
    "args", [("X",), ("SAVE", "NOSAVE"), ("ABORT", "NOW"), ("ABORT",), ("FAILOVER", "ABORT"), ("FAILOVER",)]
)
def test_invalid_shutdown_options_do_not_shut_down(args: tuple[str, ...], harness: EngineHarness) -> None:
    assert isinstance(harness.call("SHUTDOWN", *args), ErrorReply)
    assert harness.host.shutdowns == []


@pytest.mark.slow
def test_time_stands_still_within_a_script_but_not_between_scripts(starling_server) -> None:
    script = "local first = redis.call('TIME') for _ = 1, ARGV[1] do end return {first, redis.call('TIME')}"
    pipeline = starling_server.client().pipeline(transaction=False)
    for loops in (1000, 1000, 3_000_000):
        pipeline.eval(script, 0, loops)
    *scripts, after = pipeline.time().execute()
    assert all(first == last for first, last in scripts)
    times = [tuple(map(int, first)) for first, _ in scripts]
    assert (after[0] - 60, 0) < times[0] < times[1] < times[2] < after


WAIT_FOR_TIME = """
local function now() local time = redis.call('TIME') return time[1] * 1000000 + time[2] end
redis.call('SET', 'k', 'v', 'PX', 5)
local began = now()
repeat %s until now() > began + 20000
return {redis.call('GET', 'k'), redis.call('PTTL', 'k')}
"""


@pytest.mark.slow
@pytest.mark.parametrize("how", ["script", "function", "transaction", "slow loop"])
def test_a_script_that_waits_for_time_ends_and_no_key_expires_in_it(starling_server, how) -> None:
    client = starling_server.client()
    script = WAIT_FOR_TIME % ("for _ = 1, 3000000 do end" if how == "slow loop" else "")
    client.config_set("busy-reply-threshold", 100 if how == "slow loop" else 0)
    client.function_load(f"#!lua name=l\nredis.register_function('f', function() {script} end)", replace=True)
    pipeline = client.pipeline(transaction=how == "transaction")
    pipeline.fcall("f", 0) if how == "function" else pipeline.eval(script, 0)
    assert pipeline.execute() == [[b"v", 5]]
