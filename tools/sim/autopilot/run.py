"""Runs one seed of `starling sim autopilot`: a cluster founds itself, suffers operations and faults while
clients use it, and must then reach its shape without help.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from starling.protocol.gossip.autopilot_state import Shape, StepKind
from starling.tools.sim.autopilot.aiming import ManagedAiming
from starling.tools.sim.autopilot.ballast import FULLEST_BYTES, Ballast
from starling.tools.sim.autopilot.convergence import Convergence
from starling.tools.sim.autopilot.invariants import Invariants
from starling.tools.sim.autopilot.operations import Administrator
from starling.tools.sim.autopilot.plain_client import PlainClient
from starling.tools.sim.autopilot.shared_changes import SharedChanges
from starling.tools.sim.autopilot.shared_checks import SharedChecks
from starling.tools.sim.autopilot.state import ManagedState, label
from starling.tools.sim.clock import START_US
from starling.tools.sim.history.kinds import DEFAULT, SEARCH, draw_outage
from starling.tools.sim.history.outcome import Outcome, evaluate
from starling.tools.sim.history.phases import Run, new_state
from starling.tools.sim.history.runner import simulate
from starling.tools.sim.history.state import REPLACE_AFTER_MS, Setup
from starling.tools.sim.nodes.process import SimProcess

DURATION_MS = 4000
_SLOTS = (0, 5460, 5462, 10921, 10923, 16383)
"""The slots of the clients' keys. They lie at the ends of three shards' ranges, which move first."""
_RESTARTED_NODES = 4
_PLAIN_CLIENTS: tuple[Callable[[PlainClient, SimProcess], None], ...] = (
    *[PlainClient.send_pipelines] * 3,
    PlainClient.time_out_on_paused_nodes,
)


@dataclass
class ManagedOutcome(Outcome):
    """The result of one seed. `steps` counts the agreed steps by kind."""

    steps: dict[str, int] = field(default_factory=dict)
    simulated_ms: int = 0


def try_autopilot(
    seed: int,
    kinds: frozenset[str] = DEFAULT,
    *,
    acks: int | None = None,
    duration_ms: int = DURATION_MS,
    with_timeline: bool = False,
    unsharded: bool = False,
    one_address: bool = False,
) -> ManagedOutcome:
    """Simulates a self-managing cluster for one seed, and returns the result of the checks.

    `kinds` names the enabled operations and faults (see kinds.py), which go on for `duration_ms` after the
    founding. `acks` is as for try_history(). `one_address` adds plain clients, and needs write acks.
    """
    return simulate(
        lambda: _Run(_new_state(seed, kinds, acks, unsharded, one_address), duration_ms), with_timeline
    )


def _new_state(
    seed: int, kinds: frozenset[str], acks: int | None, unsharded: bool, one_address: bool
) -> ManagedState:
    rng = random.Random(f"autopilot {seed}")
    has_no_replicas = rng.random() >= 0.85 and not acks
    shards, replicas = rng.choice(((3, 1), (3, 1), (3, 1), (3, 1), (4, 1), (4, 1), (3, 2)))
    shape = Shape(shards, 0 if has_no_replicas else max(replicas, acks or 0))
    if unsharded:
        shape, kinds = Shape(1, rng.choice((2, 2, 4))), kinds - {"memory"}
    outage = draw_outage(seed, kinds)
    if outage == "dead-candidate" or (outage and not unsharded and rng.random() < 0.5):
        shape = Shape(1, 4) if unsharded else Shape(3, 2)
    spares = rng.choice((0, 1, 1, 2) if shape.size < 8 else (0, 0, 1))
    has_memory = "memory" in kinds and acks != 0 and (rng.random() < 0.15 or len(kinds - {SEARCH}) == 1)
    setup = Setup(
        shape,
        spares=spares,
        zones=rng.choice((0, 2, 3, 3, 3)),
        seeds=(0, 1, 2) if rng.random() < 0.7 else tuple(rng.sample(range(shape.size + spares), 3)),
        has_hostnames=rng.random() < 0.8,
        has_service=rng.random() < 0.3,
        maxmemory=int(FULLEST_BYTES * rng.choice((1.15, 1.5, 3))) if has_memory else 0,
        one_address=one_address,
    )
    return new_state(ManagedState, seed, kinds, acks, _SLOTS, setup)


class _Run(Run[ManagedState, ManagedOutcome]):
    def __init__(self, state: ManagedState, duration_ms: int) -> None:
        super().__init__(state, duration_ms)
        state.cluster.data_slots.update(state.slots)
        aiming = ManagedAiming(state, self._faults, strikes_founding=self._strikes_founding)
        self._invariants = Invariants(state, aiming.reached)
        self._convergence = Convergence(state, self._invariants)
        self._administrator = Administrator(state, self._faults)
        self._ballast = Ballast(state)
        self._shared = SharedChanges(state)
        self._shared_checks = SharedChecks(state, self._faults, self._shared)
        self._plain_clients: list[SimProcess] = []

    def _evaluate(self) -> ManagedOutcome:
        if not self._state.cluster.write_acks:
            self._state.operations.clear()  # Asynchronous replication may lose writes.
        history, simulated_ms = (
            evaluate(self._state, self._unreachable),
            self._state.now_ms - START_US // 1000,
        )
        if history.wrong or history.appends.lost:
            history.stuck = "; ".join(filter(None, (label("linearizability"), history.stuck)))
        steps = Counter(each.kind.name for each in self._invariants.steps)
        return ManagedOutcome(**vars(history), steps=dict(steps), simulated_ms=simulated_ms)

    def _found(self) -> None:
        state = self._state
        for ordinal in range(state.setup.shape.size + state.setup.spares):
            state.later(self._random.uniform(0, 200), partial(state.add_machine, ordinal))
        state.run_for(200)
        self._start_clients(2, pause_s_max=0.2)
        self._disturb_founding()
        self._convergence.wait(self._convergence.not_founded)
        if state.setup.maxmemory:
            with self._without_faults():
                self._settle()
                self._ballast.write()

    def _settle(self) -> None:
        self._convergence.wait(self._convergence.unsettled)

    def _disturb(self) -> None:
        state = self._state
        for work in _PLAIN_CLIENTS * state.setup.one_address:
            self._plain_clients.append(state.spawn(work, PlainClient(state)))
        may_restart = "rolling-restart" in state.kinds and not state.setup.maxmemory
        if may_restart and (self._random.random() < 0.09 or len(state.kinds - {SEARCH}) == 1):
            with self._without_faults():
                self._restart_in_turn()
            return
        if state.has("shared", 0.3):
            self._shared_checks.start()
            self._shared.start()
        self._administrator.start()
        super()._disturb()

    def _restart_in_turn(self) -> None:
        """Restarts nodes one at a time, each within the replacement delay. No shard may change."""
        state, convergence, rng = self._state, self._convergence, self._random
        self._settle()
        steps = self._invariants.steps
        count, before = len(steps), self._layout()
        for machine in rng.sample(state.running(), min(_RESTARTED_NODES, len(state.running()))):
            state.hits["rolling restart"] += 1
            # The delay counts from the FAIL, which a fast failover brings at once if there is no handover.
            is_fast = any(each.core.settings.fast_failover for each in state.running())
            margin_ms = -300 if is_fast and not machine.core.voters.include_replicas else 300
            self._faults.supervisor.terminate(machine, rng.choice((50, 600, REPLACE_AFTER_MS + margin_ms)))
            convergence.wait(partial(convergence.not_ready, machine, machine.world))
        self._settle()
        for step in steps[count:]:
            if step.kind in (StepKind.MOVE, StepKind.REMOVE):
                state.violated("stable-restart", f"a rolling restart has caused a {step.kind.name} step")
        if self._layout() != before:
            state.violated("stable-restart", "the shards have other members or slots after a rolling restart")

    def _layout(self) -> dict[int, set[str]]:
        shards = self._convergence.shards()
        return {shard[0].core.me.owned: {each.node_id for each in shard} for shard in shards}

    def _recover(self) -> None:
        convergence, admin, shared = self._convergence, self._administrator, self._shared
        steps_before = len(self._invariants.steps)
        convergence.wait(
            lambda: convergence.unsettled() or "an operation does not end" * (admin.is_busy or shared.is_busy)
        )
        convergence.check_outcome(admin.wanted, steps_before)
        convergence.wait(self._shared_checks.unsettled)
        shared.start_check()
        convergence.wait(lambda: "the shared state cannot be read" * shared.is_busy)
        # A pipeline enters the history only when it ends.
        convergence.wait(lambda: "a pipeline does not end" * any(each.alive for each in self._plain_clients))
        self._ballast.check()
