"""Runs one seed of `starling sim growth`."""

from __future__ import annotations

import random
from dataclasses import replace
from functools import partial

from starling.protocol.gossip.autopilot_state import Shape, Step, StepKind
from starling.protocol.spread import ALL_SPREAD, Spread
from starling.tools.lib.histories.recording import tag_of
from starling.tools.sim.autopilot.aiming import ManagedAiming
from starling.tools.sim.autopilot.convergence import Convergence
from starling.tools.sim.autopilot.invariants import Invariants
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.growth.scaling import Scaling, Target
from starling.tools.sim.growth.transactions import CrossSlotClient
from starling.tools.sim.history import databases
from starling.tools.sim.history.kinds import ARCHIVE, GROWTH_KINDS
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.outcome import Outcome, evaluate
from starling.tools.sim.history.phases import Run, new_state
from starling.tools.sim.history.runner import simulate
from starling.tools.sim.history.state import POLL_MS, Setup
from starling.tools.sim.nodes.process import SimProcess

DURATION_MS = 6000
_SHORTEST_MS = 500
_SLOTS = (0, 5462, 10923, 16383)
_FIRST_SHAPES = (Shape(1, 2), Shape(1, 2), Shape(1, 1))
_GROWN_SHAPES = (Shape(2, 1), Shape(2, 1), Shape(3, 0), Shape(3, 1))
"""Most of the CPU time goes to the nodes' gossip, so there are few of them."""
_ALL_SHARE = 0.12
_PAUSE_S_MAX = 0.2
_FAULT_MS_MAX = 1500
"""It allows a failover. Longer faults would mostly delay the growth until after the faults."""
_OTHER_STEPS_SHARE = 0.15


def try_growth(
    seed: int,
    kinds: frozenset[str] = frozenset(GROWTH_KINDS),
    *,
    duration_ms: int = DURATION_MS,
    with_timeline: bool = False,
) -> Outcome:
    """Simulates one seed, and returns the result of the checks.

    The faults that `kinds` names go on until the cluster has its last shape, or at most for `duration_ms`.
    """
    return simulate(lambda: _new_run(seed, kinds | {ARCHIVE}, duration_ms), with_timeline)


def _new_run(seed: int, kinds: frozenset[str], duration_ms: int) -> _Run:
    rng = random.Random(f"growth {seed}")
    layout = databases.Layout.draw(rng)
    counters = tuple(f"{tag_of(slot)}counter:1" for slot in _SLOTS[::3])
    first, whole = rng.choice(_FIRST_SHAPES), layout.locate(counters[0])[0]
    grown = [Target(rng.choice(_GROWN_SHAPES), _draw_spread(rng, layout, whole)) for _ in range(2)]
    targets = [grown[0], Target(first), grown[1]][: rng.choice((1, 1, 2, 2, 3))]
    spreads = tuple(each.spread for each in targets)
    setup = Setup(
        first,
        spares=rng.randint(1, grown[0].shape.size - first.size or 1),
        zones=rng.choice((0, 3)),
        seeds=tuple(range(first.size)),
        has_hostnames=True,
        one_address=True,
        layout=replace(layout, spreads=spreads),
        equal_counters=() if ALL_SPREAD in spreads else counters,
    )
    return _Run(new_state(ManagedState, seed, kinds, None, _SLOTS, setup), duration_ms, targets)


def _draw_spread(rng: random.Random, layout: databases.Layout, whole: int) -> Spread:
    if rng.random() < _ALL_SHARE:
        return ALL_SPREAD
    chosen = rng.sample([each for each in layout.databases if each != whole], rng.choice((1, 2)))
    return Spread(tuple(sorted([*chosen, *[databases.SCRATCH] * rng.choice((0, 1))])))


class _Invariants(Invariants):
    """A single voter agrees on a record before its fsync, and reports it only afterwards. A crash between the
    two withdraws the record.
    """

    def _started(self, machine: Machine) -> None:
        super()._started(machine)
        saved = machine.core.management.saved.record
        if machine.core.voters.ids == (machine.node_id,) and saved.number < self.latest.number:
            self.latest = saved
            self._agreed = {number: each for number, each in self._agreed.items() if number <= saved.number}
            self.steps[:] = [each for each in self.steps if each.number <= saved.number]


class _Run(Run[ManagedState, Outcome]):
    def __init__(self, state: ManagedState, duration_ms: int, targets: list[Target]) -> None:
        super().__init__(state, min(duration_ms, _SHORTEST_MS))
        state.cluster.data_slots.update(state.slots)
        self._longest_ms, self._last = duration_ms, targets[-1]
        self._faults.longest_ms = _FAULT_MS_MAX
        self._step_aiming = ManagedAiming(state, self._faults, strikes_founding=False)
        self._convergence = Convergence(state, _Invariants(state, self._reached))
        self._scaling = Scaling(state, self._faults, targets)
        self._plain_clients: list[SimProcess] = []

    def _reached(self, moment: str, machine: Machine, step: Step | None) -> None:
        """Saves most of the few aimed faults for the moves."""
        if step is not None and (step.kind is StepKind.MOVE or self._random.random() < _OTHER_STEPS_SHARE):
            self._step_aiming.reached(moment, machine, step)

    def _found(self) -> None:
        state = self._state
        for _ in range(state.setup.shape.size + state.setup.spares):
            state.add_machine()
        self._convergence.wait(self._convergence.not_founded)
        self._start_clients(1, _PAUSE_S_MAX)
        send = partial(CrossSlotClient.send_pipelines, pause_s_max=_PAUSE_S_MAX)
        self._plain_clients = [state.spawn(send, CrossSlotClient(state)) for _ in range(2)]

    def _disturb(self) -> None:
        state = self._state
        end_ms = state.now_ms + self._longest_ms
        self._scaling.start()
        super()._disturb()
        while self._scaling.is_busy and state.now_ms < end_ms:
            state.run_for(POLL_MS)

    def _settle(self) -> None:
        self._convergence.wait(self._convergence.unsettled)

    def _recover(self) -> None:
        wait = self._convergence.wait
        wait(lambda: "the last shape is not reached" * self._scaling.is_busy)
        # A pipeline enters the history only when it ends.
        wait(lambda: "a pipeline does not end" * any(each.alive for each in self._plain_clients))
        self._settle()
        wait(self._other_spread)

    def _other_spread(self) -> str:
        for machine in self._state.running():
            for spread in (machine.core.management.spread, machine.node.server.spread):
                if spread != self._last.spread:
                    return f"{machine.name} spreads the databases {spread} instead of {self._last.spread}"
        return ""

    def _evaluate(self) -> Outcome:
        return evaluate(self._state, self._unreachable)
