from __future__ import annotations

from dataclasses import replace

import pytest

from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.measure import MEASURES, Arrivals, Case

CASE = Case(nodes=12, loss=0.02)


@pytest.mark.parametrize("name", ["idle", "rumor", "rumor-with-dead", "crash", "failover", "heal", "shards"])
@pytest.mark.slow
def test_measurement_completes_and_is_deterministic(name: str) -> None:
    first, again = MEASURES[name](CASE), MEASURES[name](CASE)
    assert first == again
    assert all(value is not None for value in first.figures.values()), first.figures
    assert first.bytes_by_kind.keys() == first.messages_by_kind.keys()


def test_heal_starts_large_clusters_already_partitioned(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("starling.tools.sim.cores.measure.SIMULATED_SPLIT_NODES_MAX", CASE.nodes - 1)
    monkeypatch.setattr(CoreCluster, "load", None)
    outcome = MEASURES["heal"](CASE)
    assert outcome.figures["views_before"] == 2
    assert outcome.figures["last_ms"] is not None


def test_a_rumor_is_timed_at_each_node() -> None:
    outcome = MEASURES["rumor"](CASE)
    assert len(outcome.times_ms) == CASE.nodes - 1
    assert max(outcome.times_ms) == outcome.figures["last_ms"]


@pytest.mark.parametrize("fast_failover", [False, True])
def test_short_pauses_cause_no_false_fail(fast_failover: bool) -> None:
    outcome = MEASURES["pauses"](Case(nodes=8, duration_ms=2000, fast_failover=fast_failover))
    assert (outcome.figures["false_fails"], outcome.figures["failovers"]) == (0, 0)


@pytest.mark.slow
def test_fast_failover_heals_a_crash_before_the_node_timeout_and_adds_no_idle_traffic() -> None:
    slow, fast = (Case(nodes=12, node_timeout_ms=15_000, fast_failover=on) for on in (False, True))
    assert min(MEASURES["failover"](slow).times_ms) > 15_000
    times_ms = MEASURES["failover"](fast).times_ms
    assert len(times_ms) == 11
    assert max(times_ms) < 500
    assert MEASURES["idle"](fast).bytes_by_kind == MEASURES["idle"](slow).bytes_by_kind


def test_wait_limit_grows_with_node_timeout() -> None:
    assert [Case(node_timeout_ms=ms).wait_limit_ms for ms in (1000, 15_000, 60_000)] == [
        60_000,
        60_000,
        240_000,
    ]
    outcome = MEASURES["crash"](Case(nodes=6, node_timeout_ms=60_000))
    assert outcome.figures["last_ms"] is not None


def test_shards_times_one_failover_per_failed_primary() -> None:
    outcome = MEASURES["shards"](Case(nodes=15, primaries=5))
    assert len(outcome.times_ms) == 2
    assert outcome.figures["served_last_ms"] == max(outcome.times_ms)


def test_condition_that_never_holds_gives_no_time() -> None:
    cluster = CoreCluster(1)
    cluster.load(3, 3)
    arrivals = Arrivals(cluster, cluster.running(), lambda node: node.name == "n1")
    assert arrivals.finish(100) is None
    assert len(arrivals.times_ms) == 1


def test_seeds_give_different_clusters() -> None:
    one, other = (MEASURES["rumor"](replace(CASE, seed=seed)) for seed in (1, 2))
    assert one.case.seed != other.case.seed
    assert one.figures["events"] != other.figures["events"]
