"""Runs one seed of `starling sim autopilot`: a cluster founds itself, suffers operations and faults while
clients use it, and must then reach its shape without help.
"""

from __future__ import annotations

import random
import traceback
from collections import Counter
from dataclasses import dataclass, field
from functools import partial

from starling.protocol.gossip.autopilot_state import Shape, StepKind
from starling.tools.sim.autopilot.aiming import ManagedAiming
from starling.tools.sim.autopilot.ballast import FULLEST_BYTES, Ballast
from starling.tools.sim.autopilot.convergence import LIMIT_MS, Convergence, GaveUp
from starling.tools.sim.autopilot.faults import Faults
from starling.tools.sim.autopilot.invariants import Invariants
from starling.tools.sim.autopilot.kinds import DEFAULT, OUTAGES, SHARDED_ONLY
from starling.tools.sim.autopilot.machines import Fleet
from starling.tools.sim.autopilot.operations import Administrator
from starling.tools.sim.autopilot.shared_changes import SharedChanges
from starling.tools.sim.autopilot.shared_checks import SharedChecks
from starling.tools.sim.autopilot.state import REPLACE_AFTER_MS, SETTLE_MS, ManagedState, Setup
from starling.tools.sim.history.clients import CLIENT_HOST, HistoryClient, keys_of
from starling.tools.sim.history.copies import differing_copy
from starling.tools.sim.history.events import LOG_LEVEL
from starling.tools.sim.history.kinds import draw_outage, is_drawn
from starling.tools.sim.history.outages import Outage
from starling.tools.sim.history.run import Outcome, evaluate, without_gc
from starling.tools.sim.history.state import NODE_TIMEOUT_MS
from starling.tools.sim.nodes.process import SimProcess

DURATION_MS = 4000
_CLIENTS = 2
_CLIENT_PAUSE_S_MAX = 0.2
_RESTARTED_NODES = 4
_FOUNDING_FAULTS_MS = 1200


@dataclass
class ManagedOutcome(Outcome):
    """The result of one seed. `steps` counts the agreed steps by kind."""

    steps: dict[str, int] = field(default_factory=dict)
    simulated_ms: int = 0


def try_autopilot(
    seed: int,
    kinds: frozenset[str] = DEFAULT,
    *,
    duration_ms: int = DURATION_MS,
    with_timeline: bool = False,
    unsharded: bool = False,
) -> ManagedOutcome:
    """Simulates a self-managing cluster for one seed, and returns the result of the checks.

    `kinds` names the enabled operations and faults (see kinds.py), which go on for `duration_ms` after the
    founding.
    """
    with without_gc():
        # No variable may refer to the run, or the collection at the end of this block could not free it.
        return _Run(_new_state(seed, kinds, unsharded=unsharded), duration_ms).run(
            with_timeline=with_timeline
        )


def _new_state(seed: int, kinds: frozenset[str], *, unsharded: bool) -> ManagedState:
    rng = random.Random(f"autopilot {seed}")
    acks = int(rng.random() < 0.85)
    shape = Shape(*rng.choice(((3, 1), (3, 1), (3, 1), (3, 1), (4, 1), (4, 1), (3, 2 * acks))))
    if unsharded:
        acks, shape, kinds = 1, Shape(1, rng.choice((2, 2, 4))), kinds - SHARDED_ONLY
    outage = draw_outage(seed, kinds, OUTAGES)
    if outage == "dead-candidate" or (outage and not unsharded and rng.random() < 0.5):
        shape = Shape(1, 4) if unsharded else Shape(3, 2)
    if outage and rng.random() < 0.2:
        acks = 0
    spares = rng.choice((0, 1, 1, 2) if shape.size < 8 else (0, 0, 1))
    has_memory = "memory" in kinds and acks and (rng.random() < 0.15 or len(kinds) == 1)
    setup = Setup(
        shape,
        spares,
        zones=rng.choice((0, 2, 3, 3, 3)),
        seeds=(0, 1, 2) if rng.random() < 0.7 else tuple(rng.sample(range(shape.size + spares), 3)),
        has_hostnames=rng.random() < 0.8,
        has_service=rng.random() < 0.3,
        maxmemory=int(FULLEST_BYTES * rng.choice((1.15, 1.5, 3))) if has_memory else 0,
    )
    settings = {
        "cluster_node_timeout": str(NODE_TIMEOUT_MS),
        "cluster_write_acks": str(acks),
        "cluster_settle_ms": str(SETTLE_MS),
        "cluster_replace_after_ms": str(REPLACE_AFTER_MS),
        "loglevel": LOG_LEVEL,
    }
    fsync = rng.choice(("", "", "everysec", "always"))
    if is_drawn(seed, kinds, "blackout", 0.2):
        fsync = "always"
    if outage == "majority-returns":
        fsync = "always" if acks else fsync or "everysec"
    if fsync:
        settings |= {"appendonly": "yes", "appendfsync": fsync}
    if unsharded:
        settings["cluster_fast_failover"] = rng.choice(("yes", "no"))
    state = ManagedState(Fleet(seed, **settings), kinds, setup, any_crash=fsync == "always")
    state.outage = outage
    state.log.append(f"{setup}, {settings}")
    return state


class _Run:
    def __init__(self, state: ManagedState, duration_ms: int) -> None:
        self._state = state
        self._duration_ms = duration_ms
        self._random = state.random("run")
        self._faults = Faults(state)
        self._strikes_founding = self._draws("founding", 0.35) and state.outage != "founder-loss"
        self._aiming = ManagedAiming(state, self._faults, strikes_founding=self._strikes_founding)
        self._invariants = Invariants(state, self._aiming.reached)
        self._convergence = Convergence(state, self._invariants)
        self._administrator = Administrator(state)
        self._ballast = Ballast(state)
        self._shared = SharedChanges(state)
        self._shared_checks = SharedChecks(state, self._faults, self._shared)
        self._has_other_cluster = self._draws("other-cluster", 0.1)

    def _draws(self, kind: str, probability: float) -> bool:
        """Returns whether this run has a kind of fault. One that is selected alone is in every run."""
        kinds = self._state.kinds
        return (self._random.random() < probability and kind in kinds) or kinds == {kind}

    def run(self, *, with_timeline: bool = False) -> ManagedOutcome:
        state, invariants = self._state, self._invariants
        if with_timeline:
            state.timeline, state.fleet.simulation.trace = [], []
        started_ms = state.now_ms
        state.detail("SETUP", state.log[0])
        try:
            self._found()
            if self._draws("rolling-restart", 0.09) and not state.setup.maxmemory:
                self._restart_in_turn()
            else:
                self._disturb()
            self._recover()
            if state.outage not in ("", "founder-loss") and not state.failures:
                Outage(state).run()
                self._recover()
        except GaveUp:
            state.detail("CHECK", "the run ends early")
        except Exception as error:
            # A real node would have crashed, or logged the exception and left its work unfinished.
            state.failures.append(f"exception: {error!r}")
            state.note("CHECK", traceback.format_exc())
        if not state.fleet.write_acks:
            state.operations.clear()  # Asynchronous replication may lose writes.
        history = evaluate(state, [], invariants.names)
        if history.wrong or history.appends.lost:
            history.stuck = "; ".join(filter(None, ("invariant 7", history.stuck)))
        steps = Counter(each.kind.name for each in invariants.steps)
        return ManagedOutcome(**vars(history), steps=dict(steps), simulated_ms=state.now_ms - started_ms)

    def _found(self) -> None:
        state, rng = self._state, self._random
        if self._has_other_cluster:
            state.add_other_cluster(rng.choice(("", "other")))
        for ordinal in range(state.setup.shape.size + state.setup.spares):
            state.later(rng.uniform(0, 200), partial(state.add_machine, ordinal))
        state.fleet.simulation.run_for(200)
        for number in range(_CLIENTS):
            work = partial(HistoryClient(number, state).work, pause_s_max=_CLIENT_PAUSE_S_MAX)
            SimProcess(state.fleet, CLIENT_HOST, work)
        for _ in range(rng.choice((0, 1, 2)) * self._strikes_founding):
            state.later(rng.uniform(0, _FOUNDING_FAULTS_MS), self._faults.inject)
        if state.outage == "founder-loss":
            self._lose_founder()
        self._convergence.wait(self._convergence.not_founded)
        if state.setup.maxmemory:
            self._calm_down()
            self._ballast.write()
            state.is_protected = False

    def _lose_founder(self) -> None:
        state = self._state
        client = HistoryClient(next(state.client_numbers), state)

        def write(process: SimProcess) -> None:
            while not client.write(process, keys_of(state.slots[0])[2]):
                process.sleep(0.005)

        state.is_protected = True
        writer = SimProcess(state.fleet, CLIENT_HOST, write)
        state.fleet.until(lambda: not writer.alive, LIMIT_MS)
        state.fleet.simulation.run_for(self._random.randint(0, self._random.choice((0, 0, 20, 1000))))
        Outage(state).run()
        self._calm_down()
        state.is_protected = False

    def _calm_down(self) -> None:
        self._state.is_protected = True
        self._faults.stop()
        self._convergence.wait(self._convergence.unsettled)

    def _disturb(self) -> None:
        state, rng, faults = self._state, self._random, self._faults
        if is_drawn(state.fleet.simulation.seed, state.kinds, "shared", 0.3):
            self._shared_checks.start()
            self._shared.start()
        self._administrator.start()
        self._aiming.start()
        for _ in range(0 if state.is_aimed else rng.choice((0, 1, 2, 2, 3))):
            state.later(self._duration_ms * rng.random() ** 2, faults.inject)
        for _ in range(2 * self._has_other_cluster):
            state.later(rng.uniform(0, self._duration_ms), faults.swap_with_other_cluster)
        if self._draws("wiped-seeds", 0.12):
            faults.wipe_seeds()
        state.fleet.simulation.run_for(self._duration_ms)

    def _restart_in_turn(self) -> None:
        """Restarts nodes one at a time, each within the replacement delay, and checks invariant 10."""
        state, convergence, rng = self._state, self._convergence, self._random
        self._calm_down()
        steps = self._invariants.steps
        count, before = len(steps), self._layout()
        for machine in rng.sample(state.running(), min(_RESTARTED_NODES, len(state.running()))):
            state.note("ADMIN", f"rolling restart: SIGTERM {machine.name}")
            state.hits["rolling restart"] += 1
            # The delay counts from the FAIL, which a fast failover brings at once if there is no handover.
            is_fast = any(each.core.settings.fast_failover for each in state.running())
            margin_ms = -300 if is_fast and not machine.core.settings.unsharded else 300
            self._faults.terminate(machine, rng.choice((50, 600, REPLACE_AFTER_MS + margin_ms)))
            convergence.wait(partial(convergence.not_ready, machine, machine.world))
        convergence.wait(convergence.unsettled)
        for step in steps[count:]:
            if step.kind in (StepKind.MOVE, StepKind.REMOVE):
                state.violated(10, f"a rolling restart has caused a {step.kind.name} step")
        if self._layout() != before:
            state.violated(10, "the shards have other members or slots after a rolling restart")

    def _layout(self) -> dict[int, set[str]]:
        shards = self._convergence.shards()
        return {shard[0].core.me.owned: {each.node_id for each in shard} for shard in shards}

    def _recover(self) -> None:
        state, convergence, administrator = self._state, self._convergence, self._administrator
        shared = self._shared
        state.is_over = True
        state.note("CHECK", "faults end")
        self._aiming.stop()
        self._faults.stop()
        steps_before = len(self._invariants.steps)
        convergence.wait(
            lambda: (
                convergence.unsettled()
                or "an operation does not end" * (administrator.is_busy or shared.is_busy)
            )
        )
        reader = SimProcess(state.fleet, CLIENT_HOST, self._use_keys)
        convergence.check_outcome(administrator.wanted, steps_before)
        convergence.wait(lambda: "keys cannot be read or written" * reader.alive)
        convergence.wait(partial(differing_copy, state))
        convergence.wait(self._shared_checks.unsettled)
        shared.start_check()
        convergence.wait(lambda: "the shared state cannot be read" * shared.is_busy)
        self._ballast.check()
        for machine in self._faults.exited():
            state.failures.append(f"node exited: {machine.name}: {machine.world.lines[-1]}")

    def _use_keys(self, process: SimProcess) -> None:
        """Reads every key that was used, so that a lost write shows, and writes to every slot."""
        state = self._state
        client = HistoryClient(-1, state)
        reads = [
            partial(client.read, process, key) for key in sorted({each.key for each in state.operations})
        ]
        for attempt in (*reads, *(partial(client.write, process, keys_of(slot)[0]) for slot in state.slots)):
            while not attempt():
                process.sleep(0.1)
