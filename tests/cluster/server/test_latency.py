"""Tests that latency histograms report percentiles and buckets as Redis does."""

from __future__ import annotations

import pytest

from starling.cluster.server.latency import buckets, percentiles_usec, round_duration, slow_threshold_usec
from starling.cluster.spec.options import ServerOptions


@pytest.mark.parametrize(
    ("settings", "usec"),
    [
        ({}, 1024),
        ({"slowlog-log-slower-than": "100"}, 100),
        ({"slowlog-log-slower-than": "-1"}, 1024),
        ({"latency-monitor-threshold": "1"}, 1000),
        ({"latency-tracking": "no"}, 0),
    ],
)
def test_the_slow_threshold_is_the_lowest_configured_limit(settings: dict[str, str], usec: int) -> None:
    options = ServerOptions()
    options.change(settings)
    assert slow_threshold_usec(options) == usec


def test_long_durations_are_rounded_to_few_values() -> None:
    assert [round_duration(usec) for usec in (0, 1023, 1024, 1031, 1032)] == [0, 1023, 1024, 1024, 1032]
    assert len({round_duration(usec) for usec in range(1024, 1 << 16)}) == 6 * 128
    assert all(0 <= usec - round_duration(usec) <= usec / 128 for usec in range(1 << 16))


@pytest.mark.parametrize(
    ("usec", "shown"),
    [(0, 0.001), (1, 1.003), (2, 2.007), (3, 3.007), (15, 15.039), (75, 75.263), (91, 91.135)],
)
def test_values_are_rounded_as_in_redis(usec: int, shown: float) -> None:
    """The expected values are what redis-server 7.0 shows in INFO latencystats."""
    assert percentiles_usec({usec: 1}, [50]) == [shown]


def test_percentiles_count_calls() -> None:
    durations = {1: 50, 5: 49, 100: 1}
    shown = percentiles_usec(durations, (0, 50, 50.6, 99, 99.9, 100))
    assert shown == [1.0, 1.003, 5.023, 5.023, 100.351, 100.351]


def test_buckets_are_cumulative_and_omit_empty_ones() -> None:
    assert buckets({0: 1, 1: 2, 2: 3, 33: 4, 200: 5}) == {1: 3, 2: 6, 33: 10, 264: 15}
    assert buckets({}) == {}


def test_percentiles_include_a_shorter_duration_that_comes_later() -> None:
    durations = {3: 1, 2: 1}
    assert percentiles_usec(durations, [0]) == [2.0]
    durations[1] = 5
    assert percentiles_usec(durations, [50]) == [1.003]
    assert durations == {1: 5, 2: 1, 3: 1}
