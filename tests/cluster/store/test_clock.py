"""Tests for the cached clock and its stopwatch."""

from time import perf_counter_ns

from starling.cluster.store.clock import Clock

TOLERANCE_NS = 50_000
CALIBRATED_NS = 60_000_000
"""By this time, the compiled build has measured the rate of the CPU's cycle counter several times."""


def test_the_stopwatch_agrees_with_the_system_clock_and_never_goes_back() -> None:
    clock, previous_ns = Clock(0, perf_counter_ns), 0
    ends_ns = perf_counter_ns() + CALIBRATED_NS
    while (before_ns := perf_counter_ns()) < ends_ns:
        now_ns = clock.stopwatch_ns()
        assert max(previous_ns, before_ns - TOLERANCE_NS) <= now_ns <= perf_counter_ns() + TOLERANCE_NS
        previous_ns = now_ns


def test_another_stopwatch_is_read_as_it_is() -> None:
    clock = Clock(0, iter((7, 3)).__next__)
    assert [clock.stopwatch_ns(), clock.stopwatch_ns()] == [7, 3]
