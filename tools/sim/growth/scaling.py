"""The simulated administrator, who takes the cluster through a list of shapes with `starling scale`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from functools import partial
from typing import NamedTuple

from starling.protocol.gossip.autopilot_state import Shape
from starling.protocol.spread import NONE_SPREAD, Spread
from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.errors import AdminError
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import ADMIN_HOST, Machine
from starling.tools.sim.nodes.process import SimProcess

_TIMEOUT_S = 30
_POLL_S = 0.05
_IMPATIENT_SHARE = 0.25
"""The share of the changes that are reversed while their slots are still moving."""
_STRIKE_CHANCES = {"proposed": 0.3, "learned": 0.06}
_FAILOVER_CHANCE = 0.2


class Target(NamedTuple):
    shape: Shape
    spread: Spread = NONE_SPREAD


class Scaling:
    """Goes through all targets, even if the faults end earlier. Aims faults at each change of the set."""

    def __init__(self, state: ManagedState, faults: Faults, targets: Sequence[Target]) -> None:
        self._state, self._faults, self._targets = state, faults, targets
        self._random = state.random("scaling")
        self._seen: dict[tuple[str, Machine], Spread] = {}
        self._check_invariants = state.cluster.on_event
        self.is_busy = False

    def start(self) -> None:
        self.is_busy = True
        self._state.cluster.on_event = self._handled_event
        self._state.spawn(self._work, host=ADMIN_HOST)

    def _work(self, process: SimProcess) -> None:
        state, rng = self._state, self._random
        for target in self._targets:
            process.sleep(rng.uniform(0, 0.4))
            while not self._scale(target):
                process.sleep(4 * _POLL_S)
            if "failover" in state.kinds and rng.random() < _FAILOVER_CHANCE:
                state.later(rng.uniform(0, 500), self._faults.fail_over)
            is_impatient = rng.random() < _IMPATIENT_SHARE and target is not self._targets[-1]
            while not (self._is_reached(target) or (is_impatient and self._is_moving())):
                if len(state.usable()) < target.shape.size:
                    state.add_machine()
                process.sleep(_POLL_S)
            result = "reached" if self._is_reached(target) else "reversed"
            state.hits[f"growth: {target.shape.shards}-shard shapes {result}"] += 1
        self.is_busy = False

    def _scale(self, target: Target) -> bool:
        state = self._state
        entry = self._random.choice([each for each in state.running() if each.is_member] or state.machines())
        state.note("ADMIN", f"scale to {target.shape}, with spread databases {target.spread}")
        with closing(Control(entry.address, timeout_s=_TIMEOUT_S, expects_node=True)) as control:
            try:
                control.scale(target.shape.shards, target.shape.replicas, spread=target.spread or None)
            except AdminError as error:
                state.note("ADMIN", f"scale has failed: {error}")
                return False
        state.note("ADMIN", "the shape is agreed")
        return True

    def _is_moving(self) -> bool:
        return any(each.core.slot_map.own_migrations for each in self._state.running())

    def _is_reached(self, target: Target) -> bool:
        coordinator = self._state.coordinator()
        return (
            coordinator is not None
            and coordinator.core.management.spread == target.spread
            and len({each.shard_id for each in self._state.primaries()}) == target.shape.shards
            and not self._is_moving()
        )

    def _handled_event(self, machine: Machine) -> None:
        self._check_invariants(machine)
        if machine.is_member:
            self._notice("learned", machine, machine.core.management.spread)
            if machine.core.autopilot.is_coordinator:
                self._notice("proposed", machine, machine.core.autopilot.record.spread.spread)

    def _notice(self, moment: str, machine: Machine, spread: Spread) -> None:
        state, rng = self._state, self._random
        if self._seen.setdefault((moment, machine), spread) != spread:
            self._seen[moment, machine] = spread
            if "transitions" in state.kinds and rng.random() < _STRIKE_CHANCES[moment]:
                strike = partial(self._faults.strike_at, f"spread {moment}", "spread", machine)
                state.later(rng.choice((0, 0, rng.uniform(0, 4))), strike)
