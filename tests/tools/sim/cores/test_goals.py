from __future__ import annotations

import pytest

from starling.tools.sim.cores.goals import (
    GOALS,
    LARGE_CLUSTER_GOALS,
    SEEDS,
    Goal,
    GoalResult,
    goals_at,
    measure_goals,
    seeds_of,
    sizes,
)
from starling.tools.sim.cores.measure import MEASURES, Case, Outcome


def test_every_goal_names_an_existing_measurement() -> None:
    for goal in (*GOALS, *LARGE_CLUSTER_GOALS):
        assert goal.measure in MEASURES
        assert goal.limits
    assert goals_at(100) == GOALS
    assert {goal.measure for goal in goals_at(2000)} > {"shards"}
    assert sizes() == [100, 1000, 2000, 10_000]


def test_json_titles_are_stable() -> None:
    assert [goal.json_title for goal in (*GOALS, *LARGE_CLUSTER_GOALS)] == [
        "idle, bytes a second a node",
        "a rumor at 1% loss, ms to the last node",
        "a rumor at 1% loss, messages a node",
        "a rumor at 5% loss, a tenth dead, ms to the last live node",
        "crash to FAIL at 5% loss, ms to the last live node",
        "heal of halves, ms to equal views",
        "499 of 1000 primaries, ms to all FAIL",
        "499 of 1000 primaries, ms to all served",
        "pauses for ten minutes at 5% loss, false FAILs",
    ]


def test_goals_that_share_a_measurement_run_it_once() -> None:
    found = list(measure_goals(Case(nodes=8), 1, ["rumor"]))
    assert [item[0] for item in found if isinstance(item, tuple)] == ["rumor"]
    figures = [item.goal.figure for item in found if isinstance(item, GoalResult)]
    assert figures == ["last_ms", "messages_per_node"]


def test_default_seed_count_depends_on_cluster_size() -> None:
    assert [seeds_of(GOALS[0], Case(nodes=nodes), 0) for nodes in SEEDS] == [200, 50, 3]
    assert seeds_of(GOALS[0], Case(nodes=100), 7) == 7
    assert seeds_of(GOALS[0], Case(nodes=8), 0) == 10


@pytest.mark.parametrize(
    ("worst", "nodes", "reached"), [(9.0, 100, True), (11.0, 100, False), (None, 100, False), (9.0, 50, None)]
)
def test_a_goal_is_reached_or_missed(worst: float | None, nodes: int, reached: bool | None) -> None:
    goal = Goal("a", "a", "rumor", "last_ms", {100: 10})
    assert GoalResult(goal, nodes, worst, worst, [Outcome(Case(), {})]).is_reached is reached
