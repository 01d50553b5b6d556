"""Tests histories with copied directories and damaged AOFs."""

from functools import partial

import pytest

from starling.protocol.gossip.autopilot_state import Shape
from starling.tools.sim.autopilot.run import try_autopilot
from starling.tools.sim.history.directories import wrong_primaries
from starling.tools.sim.history.kinds import select
from starling.tools.sim.history.machines import COPY, Fleet, Machine
from starling.tools.sim.history.run import try_history
from starling.tools.sim.history.state import RunState, Setup

pytestmark = pytest.mark.slow

RUNS = {"by-hand": try_history, "sharded": try_autopilot, "unsharded": partial(try_autopilot, unsharded=True)}


def test_a_copy_that_serves_counts_as_a_second_primary():
    fleet = Fleet(1)
    state = RunState(fleet, frozenset(), [0], Setup(Shape(1, 0)))
    original = state.add_machine()
    assert wrong_primaries(state) == "no node serves 16384 slots"
    fleet.form(primaries=1)
    assert wrong_primaries(state) == ""
    fleet.network.cut([original.host], ["10.0.0.2"])
    fleet.machines.append(copy := Machine(fleet, COPY, 0, {}, files=original.copy_directory()))
    fleet.until(lambda: fleet.is_ok(copy), 60_000)
    assert wrong_primaries(state) == "10.0.0.1 and 10.0.0.2 serve the same slots"


@pytest.mark.parametrize(
    ("cluster", "kind", "seed"),
    [("sharded", "running-copy", 1), ("unsharded", "rollback", 13), ("by-hand", "damaged-aof", 1)],
)
def test_a_cluster_survives_each_fault(cluster, kind, seed):
    outcome = RUNS[cluster](seed, kinds=select([kind]), duration_ms=500)
    assert not outcome.reason
    assert outcome.hits[kind]


@pytest.mark.release
@pytest.mark.parametrize("seed", range(1, 68))
@pytest.mark.parametrize("cluster", RUNS)
def test_histories_lose_nothing_and_end_with_one_primary_for_each_slot(cluster, seed):
    kinds = select(["directories"] if seed % 4 else ["all", "directories"])
    assert not RUNS[cluster](seed, kinds=kinds).reason
