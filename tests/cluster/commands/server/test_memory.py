"""Tests the MEMORY subcommands."""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import OK
from tests.support.engine_harness import EngineHarness


def test_usage_grows_with_the_value(harness: EngineHarness) -> None:
    harness.call("SET", "small", "x")
    harness.call("SET", "large", "x" * 10_000)
    small, large = (harness.call("MEMORY", "USAGE", key) for key in ("small", "large"))
    assert isinstance(small, int)
    assert isinstance(large, int)
    assert 30 < small < 300
    assert 10_000 < large < 10_400
    assert harness.call("MEMORY", "USAGE", "absent") is None


def test_usage_counts_all_members_however_few_are_sampled(harness: EngineHarness) -> None:
    harness.call("SADD", "set", *range(5), *[f"{number:01000}" for number in range(200)])
    sampled = harness.call("MEMORY", "USAGE", "set")
    assert 200_000 < sampled == harness.call("MEMORY", "USAGE", "set", "SAMPLES", "0") < 260_000


@pytest.mark.parametrize(
    ("args", "error"),
    [
        (("SAMPLES",), b"ERR syntax error"),
        (("SAMPLES", "-1"), b"ERR syntax error"),
        (("SAMPLES", "a"), b"ERR value is not an integer or out of range"),
        (("FOO", "1"), b"ERR syntax error"),
        (("SAMPLES", "1", "SAMPLES"), b"ERR syntax error"),
    ],
)
def test_usage_rejects_invalid_arguments(args: tuple[str, ...], error: bytes) -> None:
    assert EngineHarness().call("MEMORY", "USAGE", "k", *args) == error


def test_stats_reports_allocations_and_keys(harness: EngineHarness) -> None:
    harness.call("SET", "k", "v", "EX", "100")
    harness.host.rss_bytes += 1 << 20
    stats = harness.call("MEMORY", "STATS")
    assert isinstance(stats, dict)
    assert stats[b"total.allocated"] == (1 << 20) - harness.server.databases[0].fixed_bytes()
    assert stats[b"keys.count"] == 1
    assert b"overhead.hashtable.main" in stats[b"db.0"]  # type: ignore[operator]


def test_doctor_reports_a_high_peak_and_exceeded_maxmemory(harness: EngineHarness) -> None:
    assert b"too little" in harness.client.raw("MEMORY", "DOCTOR")
    harness.host.rss_bytes += 100 << 20
    assert b"No memory problems" in harness.client.raw("MEMORY", "DOCTOR")
    harness.host.rss_bytes -= 60 << 20
    harness.call("CONFIG", "SET", "maxmemory", "1mb")
    found = harness.client.raw("MEMORY", "DOCTOR")
    assert b"Peak" in found
    assert b"Limit" in found
    assert b"Search" not in found


def test_doctor_says_how_much_of_the_memory_is_indexes(harness: EngineHarness) -> None:
    harness.call("FT.CREATE", "idx", "SCHEMA", "n", "NUMERIC")
    harness.host.rss_bytes += 100 << 20
    assert b"No memory problems" in harness.client.raw("MEMORY", "DOCTOR")
    harness.call("CONFIG", "SET", "maxmemory", "1mb")
    assert b"Search: indexes take about" in harness.client.raw("MEMORY", "DOCTOR")


def test_purge_and_malloc_stats(harness: EngineHarness) -> None:
    assert harness.call("MEMORY", "PURGE") == OK
    assert b"c_library_bytes" in harness.client.raw("MEMORY", "MALLOC-STATS")
