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
