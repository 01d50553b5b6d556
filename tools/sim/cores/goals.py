"""`starling sim figures`: the performance goals of the gossip protocol, and the runs that check them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from starling.tools.sim.cores.measure import Case, Outcome
from starling.tools.sim.cores.runs import measured, percentile, percentiles

SEEDS = {100: 200, 1000: 50, 10_000: 3}
"""Maps a cluster size to the default number of simulation runs (one per random seed) for a measurement."""


@dataclass(frozen=True, slots=True)
class Goal:
    """A performance goal of the gossip protocol, such as a limit on the time to detect a crash.

    `measure` names the simulation to run, `figure` the value to take from its result, and `limits` the
    maximum allowed for each cluster size.
    """

    title: str
    json_title: str
    """The goal's `title` in JSON output. Programs identify goals by it, so it must not change."""
    measure: str
    figure: str
    limits: Mapping[int, float]
    loss: float = 0.0
    node_timeout_ms: int = 1000
    seeds: Mapping[int, int] = field(default_factory=lambda: SEEDS)


GOALS = (
    Goal("idle traffic, bytes per second per node", "idle, bytes a second a node",
        "idle", "bytes_per_node_s", {100: 1000, 1000: 1000, 10_000: 1000}, node_timeout_ms=15_000),
    Goal("rumor at 1% loss, ms to reach all nodes", "a rumor at 1% loss, ms to the last node",
        "rumor", "last_ms", {100: 30, 1000: 40, 10_000: 60}, 0.01),
    Goal("rumor at 1% loss, messages per node", "a rumor at 1% loss, messages a node",
        "rumor", "messages_per_node", {100: 1.3, 1000: 1.2, 10_000: 1.2}, 0.01),
    Goal("rumor at 5% loss with 10% dead, ms to reach all live nodes",
        "a rumor at 5% loss, a tenth dead, ms to the last live node",
        "rumor-with-dead", "last_ms", {100: 300, 1000: 400, 10_000: 600}, 0.05),
    Goal("crash at 5% loss, ms until all live nodes see FAIL",
        "crash to FAIL at 5% loss, ms to the last live node",
        "crash", "last_ms", {100: 2500, 1000: 2500, 10_000: 3000}, 0.05),
    Goal("healed 50/50 partition, ms to converge", "heal of halves, ms to equal views",
        "heal", "last_ms", {100: 3000, 1000: 3000, 10_000: 4000}),
)  # fmt: skip
LARGE_CLUSTER_GOALS = (
    Goal("499 of 1000 primaries die, ms to all FAIL", "499 of 1000 primaries, ms to all FAIL",
        "shards", "fail_last_ms", {2000: 6000}, seeds={2000: 20}),
    Goal("499 of 1000 primaries die, ms until all slots are served",
        "499 of 1000 primaries, ms to all served",
        "shards", "served_last_ms", {2000: 10_000}, seeds={2000: 20}),
    Goal("ten minutes of short pauses at 5% loss, false FAILs",
        "pauses for ten minutes at 5% loss, false FAILs",
        "pauses", "false_fails", {1000: 0}, 0.05, seeds={1000: 1}),
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class GoalResult:
    """The measured values for one performance goal at one cluster size. `worst` is the 99th percentile over
    all runs.
    """

    goal: Goal
    nodes: int
    median: float | None
    worst: float | None
    outcomes: Sequence[Outcome]

    @property
    def is_reached(self) -> bool | None:
        """Whether the measured 99th percentile is within the goal's limit, or None if this cluster size has
        no limit.
        """
        limit = self.goal.limits.get(self.nodes)
        if limit is None:
            return None
        return self.worst is not None and self.worst <= limit


def sizes() -> list[int]:
    """Returns the cluster sizes for which gossip performance goals are defined, in ascending order."""
    return sorted({nodes for goal in (*GOALS, *LARGE_CLUSTER_GOALS) for nodes in goal.limits})


def goals_at(nodes: int) -> tuple[Goal, ...]:
    """Returns the gossip performance goals to measure in a cluster of `nodes` nodes."""
    return GOALS + tuple(goal for goal in LARGE_CLUSTER_GOALS if nodes in goal.limits)


def measure_goals(
    case: Case, seeds: int, names: Sequence[str] = (), workers: int | None = None
) -> Iterator[tuple[str, Outcome] | GoalResult]:
    """Runs the simulations for all gossip performance goals at the cluster size of `case`.

    Yields (measurement name, Outcome) after each run, and a GoalResult per goal once all its runs are done.
    `seeds` is the number of runs per measurement, or 0 for the default. `names` selects measurements, and
    `workers` is the number of processes.
    """
    runs: dict[tuple[str, Case], list[Goal]] = {}
    for goal in goals_at(case.nodes):
        if not names or goal.measure in names:
            first = replace(case, loss=goal.loss, node_timeout_ms=goal.node_timeout_ms)
            runs.setdefault((goal.measure, first), []).append(goal)
    for (measure, first), same in runs.items():
        count = seeds_of(same[0], case, seeds)
        outcomes = []
        cases = [replace(first, seed=case.seed + at) for at in range(count)]
        for outcome in measured(measure, cases, workers=workers):
            outcomes.append(outcome)
            yield measure, outcome
        for other in same:
            yield _result(other, case.nodes, outcomes)


def seeds_of(goal: Goal, case: Case, seeds: int) -> int:
    """Returns how many seeds to simulate for a goal: `seeds`, or the default for this cluster size if that is
    0.
    """
    return seeds or goal.seeds.get(case.nodes, 10)


def _result(goal: Goal, nodes: int, outcomes: list[Outcome]) -> GoalResult:
    values = [outcome.figures[goal.figure] for outcome in outcomes]
    known = [value for value in values if value is not None]
    median = percentile(known, 0.5) if len(known) * 2 > len(values) else None
    return GoalResult(goal, nodes, median, percentiles(outcomes)[goal.figure], outcomes)
