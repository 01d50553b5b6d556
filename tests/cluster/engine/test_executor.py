"""Tests how command durations are recorded in SLOWLOG, the latency monitor and the latency histograms."""

from __future__ import annotations

import pytest

from tests.cluster.engine.harnesses import call_taking
from tests.support.engine_harness import EngineHarness


def test_slowlog_and_the_latency_monitor_have_separate_thresholds(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", "3000", "latency-monitor-threshold", "2")
    for usec in (1999, 2000, 3000):
        call_taking(harness, usec, "GET", "k")
    statistics = harness.server.statistics
    assert [entry.usec for entry in statistics.slow] == [3000]
    assert [ms for _, ms in statistics.latency["fast-command"]] == [3], "one sample per second"
    assert sum(statistics.of("get").durations.values()) == 3


@pytest.mark.parametrize(("threshold", "kept"), [("0", 1), ("-1", 0)])
def test_slowlog_threshold_0_logs_everything_and_minus_1_nothing(
    harness: EngineHarness, threshold: str, kept: int
) -> None:
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", threshold)
    harness.call("SLOWLOG", "RESET")
    call_taking(harness, 50_000_000, "GET", "k")
    slow = harness.server.statistics.slow
    assert sum(entry.argv[0] == b"GET" for entry in slow) == kept


def test_slowlog_max_len_0_keeps_no_entries(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-max-len", "0")
    call_taking(harness, 5, "GET", "k")
    assert not harness.server.statistics.slow


def test_latency_tracking_off_counts_calls_but_no_durations(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "latency-tracking", "no")
    call_taking(harness, 5, "GET", "k")
    assert (harness.server.statistics.of("get").durations, harness.server.statistics.of("get").calls) == (
        {},
        1,
    )


def test_passwords_are_redacted_in_the_slowlog(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
    call_taking(harness, 5, "AUTH", "secret")
    assert harness.server.statistics.slow[0].argv == [b"AUTH", b"(redacted)"]
