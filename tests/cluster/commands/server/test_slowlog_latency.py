"""Tests SLOWLOG, LATENCY and INFO latencystats."""

from __future__ import annotations

from typing import Any

import pytest

from starling.protocol.resp.types import OK, ErrorReply, Reply, Verbatim
from tests.cluster.engine.harnesses import call_taking
from tests.support.engine_harness import NOW_MS, EngineHarness


def _list(reply: Reply) -> list[Any]:
    assert isinstance(reply, list)
    return reply


def test_slowlog_get_returns_the_newest_entries_first(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", "1000")
    for name in ("a", "b", "c"):
        call_taking(harness, 1000, "GET", name)
    keys = {
        count: [entry[3][1] for entry in _list(harness.call("SLOWLOG", "GET", *count))]
        for count in ((), ("2",), ("-1",), ("0",))
    }
    assert keys == {(): [b"c", b"b", b"a"], ("2",): [b"c", b"b"], ("-1",): [b"c", b"b", b"a"], ("0",): []}


@pytest.mark.parametrize("count", ["-2", "x"])
def test_slowlog_get_rejects_an_invalid_count(harness: EngineHarness, count: str) -> None:
    error_reply = harness.call("SLOWLOG", "GET", count)
    assert isinstance(error_reply, ErrorReply)
    assert error_reply == b"ERR count should be greater than or equal to -1"


def test_slowlog_ids_continue_after_a_reset(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", "1000")
    call_taking(harness, 1000, "GET", "a")
    assert (harness.call("SLOWLOG", "RESET"), harness.call("SLOWLOG", "LEN")) == (OK, 0)
    call_taking(harness, 1000, "GET", "b")
    assert [entry[0] for entry in _list(harness.call("SLOWLOG", "GET"))] == [1]


def test_spikes_by_event(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "latency-monitor-threshold", "5")
    for usec, argv in ((7000, ("GET", "k")), (5000, ("GET", "k")), (9000, ("SET", "k", "v"))):
        call_taking(harness, usec, *argv)
    unix_s = NOW_MS // 1000
    assert harness.call("LATENCY", "LATEST") == [
        [b"fast-command", unix_s, 7, 7],
        [b"command", unix_s, 9, 9],
    ]
    harness.clock.now_ms += 1000
    call_taking(harness, 6000, "GET", "k")
    assert harness.call("LATENCY", "HISTORY", "fast-command") == [[unix_s, 7], [unix_s + 1, 6]]
    assert harness.call("LATENCY", "HISTORY", "nosuch") == []
    assert harness.call("LATENCY", "RESET", "nosuch", "command") == 1
    assert [event[0] for event in _list(harness.call("LATENCY", "LATEST"))] == [b"fast-command"]


def test_latency_doctor_reports_monitoring_state_and_spikes(harness: EngineHarness) -> None:
    def report() -> bytes:
        reply = harness.call("LATENCY", "DOCTOR")
        assert isinstance(reply, Verbatim)
        return reply.text

    assert b"is off" in report()
    harness.call("CONFIG", "SET", "latency-monitor-threshold", "5")
    assert report() == b"No spikes.\n"
    call_taking(harness, 7000, "GET", "k")
    assert b"fast-command: 1 spikes above 5 ms, 7 ms on average, 7 ms at worst." in report()


def test_latency_histogram_selects_commands_and_subcommands(harness: EngineHarness) -> None:
    for usec in (0, 1, 3, 3, 200):
        call_taking(harness, usec, "GET", "k")
    call_taking(harness, 5, "CONFIG", "GET", "port")
    expected = {b"calls": 5, b"histogram_usec": {1: 2, 4: 4, 264: 5}}
    assert harness.call("LATENCY", "HISTOGRAM", "get", "nosuch") == {b"get": expected}
    assert harness.call("LATENCY", "HISTOGRAM", "GET", "set") == {b"get": expected}
    of_config, of_all = (harness.call("LATENCY", "HISTOGRAM", *names) for names in (("config",), ()))
    assert isinstance(of_config, dict)
    assert isinstance(of_all, dict)
    assert set(of_config) == {b"config|get"}
    assert set(of_all) == {b"get", b"config|get", b"latency|histogram"}


def test_percentiles_in_info(harness: EngineHarness) -> None:
    def lines() -> list[str]:
        reply = harness.call("INFO", "latencystats")
        assert isinstance(reply, Verbatim)
        return [line for line in reply.text.decode().split("\r\n") if "_usec_get:" in line]

    assert lines() == []
    for usec in (1, 15):
        call_taking(harness, usec, "GET", "k")
    assert lines() == ["latency_percentiles_usec_get:p50=1.003,p99=15.039,p99.9=15.039"]
    harness.call("CONFIG", "SET", "latency-tracking-info-percentiles", "0 100")
    assert lines() == ["latency_percentiles_usec_get:p0=1.000,p100=15.039"]
    harness.call("CONFIG", "RESETSTAT")
    assert lines() == []


def test_slowlog_and_latency(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", "1000", "latency-monitor-threshold", "5")
    harness.stopwatch.step_usec = 6000
    harness.call("SET", "k", "v")
    harness.stopwatch.step_usec = 0
    entries = harness.call("SLOWLOG", "GET")
    assert entries == [[0, NOW_MS // 1000, 6000, [b"SET", b"k", b"v"], b"127.0.0.1:5000", b""]]
    assert harness.call("SLOWLOG", "LEN") == 1
    assert harness.call("LATENCY", "LATEST") == [[b"command", NOW_MS // 1000, 6, 6]]
    assert harness.call("LATENCY", "HISTORY", "command") == [[NOW_MS // 1000, 6]]
    assert (harness.call("LATENCY", "RESET"), harness.call("LATENCY", "LATEST")) == (1, [])
    assert (harness.call("SLOWLOG", "RESET"), harness.call("SLOWLOG", "LEN")) == (OK, 0)
