"""How command durations are recorded in SLOWLOG, the latency monitor and the latency histograms."""

from __future__ import annotations

import pytest

from tests.support.engine_harness import EngineHarness


@pytest.fixture
def served() -> EngineHarness:
    return EngineHarness()


def _call_taking(served: EngineHarness, usec: int, *argv: str) -> None:
    served.stopwatch.step_usec = usec
    served.call(*argv)
    served.stopwatch.step_usec = 0


def test_slowlog_and_the_latency_monitor_have_separate_thresholds(served: EngineHarness) -> None:
    served.call("CONFIG", "SET", "slowlog-log-slower-than", "3000", "latency-monitor-threshold", "2")
    for usec in (1999, 2000, 3000):
        _call_taking(served, usec, "GET", "k")
    statistics = served.server.statistics
    assert [entry.usec for entry in statistics.slow] == [3000]
    assert [ms for _, ms in statistics.latency["fast-command"]] == [3], "the worst of a second"
    assert sum(statistics.of("get").durations.values()) == 3


@pytest.mark.parametrize(("threshold", "kept"), [("0", 1), ("-1", 0)])
def test_slowlog_threshold_0_logs_everything_and_minus_1_nothing(
    served: EngineHarness, threshold: str, kept: int
) -> None:
    served.call("CONFIG", "SET", "slowlog-log-slower-than", threshold)
    served.call("SLOWLOG", "RESET")
    _call_taking(served, 50_000_000, "GET", "k")
    slow = served.server.statistics.slow
    assert sum(entry.argv[0] == b"GET" for entry in slow) == kept


def test_slowlog_max_len_0_keeps_no_entries(served: EngineHarness) -> None:
    served.call("CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-max-len", "0")
    _call_taking(served, 5, "GET", "k")
    assert not served.server.statistics.slow


def test_latency_tracking_off_counts_calls_but_no_durations(served: EngineHarness) -> None:
    served.call("CONFIG", "SET", "latency-tracking", "no")
    _call_taking(served, 5, "GET", "k")
    assert (served.server.statistics.of("get").durations, served.server.statistics.of("get").calls) == ({}, 1)


def test_passwords_are_redacted_in_the_slowlog(served: EngineHarness) -> None:
    served.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
    _call_taking(served, 5, "AUTH", "secret")
    assert served.server.statistics.slow[0].argv == [b"AUTH", b"(redacted)"]
