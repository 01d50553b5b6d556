from __future__ import annotations

import pytest

from starling.tools.sim.clock import START_US, BusyLoop, Simulation


def test_events_run_in_time_order_then_in_scheduling_order() -> None:
    simulation = Simulation(1)
    seen: list[str] = []
    for name, delay in (("late", 20), ("one", 10), ("two", 10), ("past", -5)):
        simulation.at(START_US + delay, "n", name, lambda name=name: seen.append(name))  # type: ignore[misc]
    cancelled = simulation.at(START_US + 15, "n", "never", lambda: seen.append("never"))
    cancelled.cancel()
    while simulation.step():
        pass
    assert seen == ["past", "one", "two", "late"]
    assert simulation.now_us == START_US + 20
    assert simulation.events == 4


def test_the_hash_covers_time_node_and_event() -> None:
    def history(when: int, node: str, what: str) -> str:
        simulation = Simulation(1)
        simulation.at(START_US + when, node, what, lambda: None)
        simulation.step()
        return simulation.trace_hash()

    assert history(1, "a", "x") == history(1, "a", "x")
    assert len({history(1, "a", "x"), history(2, "a", "x"), history(1, "b", "x"), history(1, "a", "y")}) == 4


def test_run_until_stops_at_the_condition_or_the_timeout() -> None:
    simulation = Simulation(1)
    assert not simulation.run_until(lambda: False, 100)
    assert simulation.now_us == START_US + 100_000
    simulation.at(simulation.now_us + 5000, "n", "x", lambda: None)
    assert simulation.run_until(lambda: simulation.events == 1, 100)
    assert simulation.now_us == START_US + 105_000


def test_notes_are_recorded_when_tracing_is_enabled() -> None:
    simulation = Simulation(1)
    simulation.trace = []
    simulation.note("n", "something")
    assert simulation.trace == [f"{START_US} n something"]


def test_busy_loop_is_detected() -> None:
    simulation = Simulation(1)

    def again() -> None:
        simulation.at(simulation.now_us, "n", "spins", again)

    again()
    with pytest.raises(BusyLoop, match=r"n at .*: spins"):
        simulation.run_for(1)


def test_run_for_does_not_pass_its_end_after_a_cancelled_event() -> None:
    simulation = Simulation(1)
    simulation.at(START_US, "n", "cancelled", lambda: None).cancel()
    simulation.at(START_US + 5000, "n", "later", lambda: None)
    simulation.run_for(1)
    assert simulation.events == 0
