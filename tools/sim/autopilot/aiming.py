"""Also aims faults at the moments at which a self-managing cluster changes its state."""

from __future__ import annotations

from functools import partial

from starling.protocol.gossip.autopilot_state import Step, StepKind
from starling.tools.sim.autopilot.faults import Faults
from starling.tools.sim.autopilot.invariants import FOUNDING_MOMENTS
from starling.tools.sim.autopilot.machines import Machine
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.autopilot.survival import may_disturb
from starling.tools.sim.history.aiming import Aiming
from starling.tools.sim.history.clients import CLIENT_HOST, HistoryClient
from starling.tools.sim.nodes.process import SimProcess

_STRIKES_MAX = 3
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
_STALL_CHANCE = 0.15
_PAUSE_CHANCE = 0.1


class ManagedAiming(Aiming):
    """Decides at each such moment whether a fault strikes, and whom. `state.hits` counts those that did.

    `strikes_founding` enables faults during the founding.
    """

    _state: ManagedState
    _faults: Faults

    def __init__(self, state: ManagedState, faults: Faults, *, strikes_founding: bool) -> None:
        super().__init__(state, faults)
        self._founding_strikes_left = 2 * strikes_founding
        self._strikes_left = _STRIKES_MAX * ("transitions" in state.kinds)
        self._bursts = 0

    def reached(self, moment: str, machine: Machine, step: Step | None) -> None:
        """Called while `machine` handles an event. Any fault follows as the next event."""
        state, rng = self._state, self._random
        if state.is_over:
            return
        if moment in FOUNDING_MOMENTS:
            if not state.config().revision and rng.random() < _FOUNDING_CHANCE:
                state.later(0, partial(self._strike_founding, moment, machine))
            return
        assert step is not None
        if (moment, step.kind) == ("proposed", StepKind.MOVE):
            self._prepare_move(step)
        if moment == "proposed" and "pause-autopilot" in state.kinds and rng.random() < _PAUSE_CHANCE:
            # Most steps take milliseconds, so only a change that is aimed at them cancels them.
            state.note("ADMIN", f"pause at step {step.number}")
            state.fleet.send(machine.host, "CLUSTER", "AUTOPILOT", "PAUSE")
            state.later(rng.uniform(20, 200), state.resume_autopilot)
        if rng.random() < (_CANCELLED_CHANCE if moment == "cancelled" else _CHANCES[step.kind]):
            state.later(rng.choice((0, 0, rng.uniform(0, 4))), partial(self._strike, moment, step))

    def _strike_founding(self, moment: str, machine: Machine) -> None:
        state = self._state
        victim = self._random.choice([machine, *self._random.sample(state.machines(), 1)])
        if self._founding_strikes_left and self._faults.strike(victim):
            self._founding_strikes_left -= 1
            state.hits[f"node {moment}"] += 1

    def _strike(self, moment: str, step: Step) -> None:
        state, rng = self._state, self._random
        coordinator = state.coordinator()
        victim = coordinator if rng.random() < 0.7 else state.by_id(rng.choice((step.node_id, step.peer_id)))
        if self._strikes_left and victim is not None and self._faults.strike(victim):
            self._strikes_left -= 1
            state.detail("FAULT", f"that was at step {step.number} ({step.kind.name}), {moment}")
            state.hits[f"{step.kind.name} {moment}" if victim is coordinator else "participant"] += 1

    def _prepare_move(self, step: Step) -> None:
        """Keeps a slot of the source busy, and sometimes keeps the migration from getting anywhere."""
        state, rng = self._state, self._random
        source, target = state.by_id(step.node_id), state.by_id(step.peer_id)
        if source is None or target is None:
            return
        if slots := state.slots_of(source):
            self._bursts += 1
            client = HistoryClient(100 + self._bursts, state)
            SimProcess(state.fleet, CLIENT_HOST, partial(client.burst, rng.choice(slots)))
        if "stalled-move" in state.kinds and rng.random() < _STALL_CHANCE:
            state.later(rng.uniform(0, 10), partial(self._stall, source, target))

    def _stall(self, source: Machine, target: Machine) -> None:
        if may_disturb(self._state):
            self._faults.cut([source], [target], self._random.choice((1000, 2500)))
            # A shard that loses its replica, like a change of the settings, cancels the migration.
            self._state.later(self._random.uniform(0, 300), self._faults.inject)
