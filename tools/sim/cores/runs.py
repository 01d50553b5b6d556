"""Runs a gossip measurement with many random seeds in parallel, and computes percentiles of the results."""

from __future__ import annotations

import gc
import math
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from starling.protocol.gossip.autopilot_state import REPLICAS_MAX, SHARDS_MIN
from starling.tools.sim.cores import managed, publish, redis_model
from starling.tools.sim.cores.measure import DEAD_SHARE, Case, Outcome
from starling.tools.sim.cores.measure import MEASURES as GOSSIP_MEASURES
from starling.tools.sim.parallel import run_jobs

_SEQUENTIAL_NODES_MIN = 3000
"""From this cluster size on, simulations run one at a time, because each needs most of the memory."""


MEASURES: dict[str, Callable[[Case], Outcome]] = {
    **GOSSIP_MEASURES,
    "autopilot": managed.autopilot,
    "publish": publish.publish,
    "publish-with-dead": partial(publish.publish, dead_share=DEAD_SHARE),
    "redis-idle": redis_model.idle,
    "redis-crash": redis_model.crash,
}


def invalid_reason(measure: str, case: Case) -> str:
    """Returns why the named measurement cannot run with the numbers of nodes and primaries in `case`, or ""
    if it can.
    """
    nodes, primaries = case.nodes, case.primary_count
    if primaries > nodes:
        return f"{primaries} of {nodes} nodes cannot be primaries"
    if measure == "shards" and not 3 <= primaries <= nodes // 2:
        return "shards needs at least 3 primaries, so that one can fail, and a replica for each"
    if measure == "failover" and not 3 <= primaries < nodes:
        return "failover needs at least 3 primaries, so that one can fail, and a replica"
    if measure == "autopilot" and not (primaries >= SHARDS_MIN and nodes // primaries - 1 <= REPLICAS_MAX):
        return f"autopilot needs at least {SHARDS_MIN} primaries, with at most {REPLICAS_MAX} replicas each"
    return ""


def _measured(job: tuple[str, Case]) -> Outcome:
    name, case = job
    # A simulation creates no cyclic garbage, and scanning millions of objects for it would dominate the run
    # time.
    gc.disable()
    try:
        return MEASURES[name](case)
    finally:
        gc.enable()


def measured(name: str, cases: Sequence[Case], *, workers: int | None = None) -> Iterator[Outcome]:
    """Runs the named gossip measurement once for each set of parameters in `cases`, and yields the results.

    It uses `workers` processes. The default is one per CPU, or a single process for very large clusters.
    """
    if workers is None and any(case.nodes >= _SEQUENTIAL_NODES_MIN for case in cases):
        workers = 1
    yield from run_jobs(_measured, [(name, case) for case in cases], workers=workers)


def percentile(values: Sequence[float], share: float) -> float:
    """Returns the nearest-rank percentile. `share` is a fraction from 0 to 1."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(share * len(ordered)) - 1)]


def percentiles(outcomes: Sequence[Outcome], share: float = 0.99) -> dict[str, float | None]:
    """Returns the percentile `share` (0 to 1) of each measured value over all runs, by the value's name.

    The entry is None if any run timed out without producing that value.
    """
    found: dict[str, float | None] = {}
    for name in outcomes[0].figures:
        values = [outcome.figures[name] for outcome in outcomes]
        known = [value for value in values if value is not None]
        found[name] = percentile(known, share) if len(known) == len(values) else None
    return found
