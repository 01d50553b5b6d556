from __future__ import annotations

from dataclasses import replace

import pytest

from starling.tools.sim.cores.measure import Case, Outcome
from starling.tools.sim.cores.runs import invalid_reason, measured, percentile, percentiles
from starling.tools.sim.parallel import run_jobs


def test_jobs_give_the_same_results_in_process_and_in_workers() -> None:
    assert sorted(run_jobs(abs, [-1, 2, -3], workers=1)) == [1, 2, 3]
    assert sorted(run_jobs(abs, [-1, 2, -3], workers=2)) == [1, 2, 3]


def test_measured_returns_an_outcome_per_case() -> None:
    cases = [replace(Case(nodes=4), seed=seed) for seed in (1,)]
    (outcome,) = measured("idle", cases, workers=1)
    assert outcome.case == cases[0]
    assert outcome.figures["bytes_per_node_s"]


@pytest.mark.parametrize(
    ("measure", "case", "reason"),
    [
        ("crash", Case(nodes=2), ""),
        ("crash", Case(nodes=3, primaries=3), ""),
        ("crash", Case(nodes=3, primaries=10), "10 of 3 nodes cannot be primaries"),
        ("shards", Case(nodes=6), ""),
        ("shards", Case(nodes=5), "3 primaries"),
        ("shards", Case(nodes=3, primaries=3), "a replica for each"),
        ("shards", Case(nodes=5, primaries=3), "a replica for each"),
    ],
)
def test_invalid_cases_are_explained(measure: str, case: Case, reason: str) -> None:
    assert reason in invalid_reason(measure, case)
    assert bool(invalid_reason(measure, case)) is bool(reason)


@pytest.mark.parametrize(("share", "value"), [(0.5, 2), (0.99, 4), (0.0, 1)])
def test_percentile_uses_the_nearest_rank(share: float, value: int) -> None:
    assert percentile([4, 1, 3, 2], share) == value


def test_figure_missing_for_one_seed_has_no_percentile() -> None:
    outcomes = [Outcome(Case(), {"a_ms": 1.0, "b_ms": None}), Outcome(Case(), {"a_ms": 2.0, "b_ms": 1.0})]
    assert percentiles(outcomes) == {"a_ms": 2.0, "b_ms": None}
