"""Aims faults at the moments at which a self-managing cluster changes its state."""

from __future__ import annotations

from functools import partial

from starling.protocol.gossip.autopilot_state import Step, StepKind
from starling.tools.sim.autopilot.invariants import FOUNDING_MOMENTS
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import Machine

_CHANCES = {
    StepKind.ATTACH: 0.08,
    StepKind.RELEASE: 0.12,
    StepKind.REMOVE: 0.2,
    StepKind.FAILOVER: 0.12,
    StepKind.MOVE: 0.15,
}
"""The probability of a fault at each transition of a step. It is higher for the kinds that come late in a
run.
"""
_CANCELLED_CHANCE = 0.6
_FOUNDING_CHANCE = 0.12
_PAUSE_CHANCE = 0.1


class ManagedAiming:
    """Decides at each such moment whether a fault strikes, and whom. `state.hits` counts those that did.

    `strikes_founding` enables faults during the founding.
    """

    def __init__(self, state: ManagedState, faults: Faults, *, strikes_founding: bool) -> None:
        self._state = state
        self._faults = faults
        self._strikes_founding = strikes_founding
        self._random = state.random("moments")

    def reached(self, moment: str, machine: Machine, step: Step | None) -> None:
        """Called while `machine` handles an event. Any fault follows as the next event."""
        state, rng = self._state, self._random
        if state.is_over:
            return
        if moment in FOUNDING_MOMENTS:
            if self._strikes_founding and not state.config().revision and rng.random() < _FOUNDING_CHANCE:
                victim = rng.choice([machine, rng.choice(state.machines())])
                state.later(0, partial(self._faults.strike_at, f"node {moment}", "founding", victim))
            return
        assert step is not None
        node, peer = state.by_id(step.node_id), state.by_id(step.peer_id)
        if (moment, step.kind) == ("proposed", StepKind.MOVE) and node and peer:
            self._faults.prepare_move(node, peer, state.slots_of(node))
        if moment == "proposed" and "pause-autopilot" in state.kinds and rng.random() < _PAUSE_CHANCE:
            # Most steps take milliseconds, so only a change that is aimed at them cancels them.
            state.note("ADMIN", f"pause at step {step.number}")
            state.cluster.send(machine.host, "CLUSTER", "AUTOPILOT", "PAUSE")
            state.later(rng.uniform(20, 200), state.resume_autopilot)
        chance = _CANCELLED_CHANCE if moment == "cancelled" else _CHANCES[step.kind]
        if "transitions" in state.kinds and rng.random() < chance:
            target = state.coordinator() if rng.random() < 0.7 else rng.choice((node, peer))
            hit = f"{step.kind.name} {moment}" if target is state.coordinator() else "participant"
            strike = partial(self._faults.strike_at, hit, "transitions", target)
            state.later(rng.choice((0, 0, rng.uniform(0, 4))), strike)
