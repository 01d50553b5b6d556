"""Runs one seed of `starling sim verdicts`."""

from __future__ import annotations

import random
from functools import partial

from starling.cluster.node.lifecycle.health import FSYNC_STALL_MIN_MS
from starling.protocol.gossip.autopilot_state import Shape
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.outcome import Outcome, evaluate
from starling.tools.sim.history.phases import RECOVERY_MS, new_state
from starling.tools.sim.history.run import SLOTS
from starling.tools.sim.history.runner import Preset, simulate
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, NotRecovered, RunState, Setup
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.verdicts import questions
from starling.tools.sim.verdicts.changes import KINDS, Changes
from starling.tools.sim.verdicts.writers import Writers

CLUSTERS = ("by hand", "self-managing", "unsharded")
_STILL_MS = 2 * NODE_TIMEOUT_MS
_FSYNC_MS = 2 * FSYNC_STALL_MIN_MS
"""A node waits this long for a save of nodes.conf, however short the node timeout is."""
_PROMISE_MS = 20_000
"""How long a cluster may take to heal by itself."""
_ALARM_MS = 6000
"""For how long an outage is watched after an operator was demanded."""
_OPTIONAL = {"cluster-require-full-coverage": "no", "shutdown-on-sigterm": "failover"}
_ROUNDS = 3
_CANDIDATES = 2


def try_verdicts(seed: int, kinds: tuple[str, ...] = KINDS, *, with_timeline: bool = False) -> Outcome:
    """Simulates one history. The outcome's `hits` count the tool's answers by what followed them."""
    return simulate(lambda: _History(_new_state(seed), kinds), with_timeline)


def _new_state(seed: int) -> RunState:
    """Any six consecutive seeds have each kind of cluster with and without write acks."""
    rng, kind, acks = random.Random(f"verdicts {seed}"), CLUSTERS[seed % 3], seed % 2
    replicas = rng.choice((1, 1, 1, 1, 2, 2, acks))
    shape = Shape(1, rng.choice((2, 2, 4))) if kind == "unsharded" else Shape(3, replicas)
    setup = Setup(shape, seeds=(0, 1, 2), spares=rng.choice((0, 0, 1)), has_hostnames=rng.random() < 0.5)
    state_type = RunState if kind == "by hand" else ManagedState
    state = new_state(state_type, seed, frozenset(("power-cut",)), acks, SLOTS, setup)
    state.log[0] = f"{kind}, {state.log[0]}"
    state.cluster.data_slots.update(SLOTS)
    return state


class _History(Preset[RunState, Outcome]):
    def __init__(self, state: RunState, kinds: tuple[str, ...]) -> None:
        self._state = state
        self._random = state.random("questions")
        self._kinds = kinds
        self._stopped: list[Machine] = []

    def _form(self) -> None:
        state = self._state
        machines = [state.add_machine() for _ in range(state.setup.shape.size + state.setup.spares)]
        if not machines[0].is_self_managing:
            state.cluster.form(state.setup.shape.shards)
        state.wait("no cluster", lambda: "down" * any(not it.core.is_ok for it in machines), RECOVERY_MS)
        for name, value in _OPTIONAL.items():
            if state.random(name).random() < 0.4:
                state.log[0] += f", {name} {value}"
                for machine in machines:
                    machine.configure(name, value)
        self._changes = Changes(state, self._kinds)
        self._writers = Writers(state)

    def _evaluate(self) -> Outcome:
        self._state.operations.clear()  # These faults may lose writes. Only a permitted stop must not.
        return evaluate(self._state, [])

    def _disturb(self) -> None:
        """Adds faults in rounds, until the cluster no longer takes writes. Raises NotRecovered."""
        rng = self._random
        if outage := self._writers.outage_after(RECOVERY_MS):
            raise NotRecovered(f"no service at the start: {outage}")
        for _ in range(_ROUNDS):
            for _ in range(rng.choice((1, 1, 2))):
                self._changes.make()
                self._state.run_for(rng.randint(0, rng.choice((0, 50, 500, 1500))))
            if rng.random() < 0.5:
                self._check_stop()
            self._state.run_for(max(0, self._changes.last_ms + self._still_ms() - self._state.now_ms))
            is_served = self._check_verdict()
            if rng.random() < 0.4:
                self._check_stop()
            if not is_served:
                return

    def _entry(self) -> Machine:
        """Picks a running member if there is one. A blank node knows nothing about the cluster."""
        machines = self._random.sample(self._state.machines(), len(self._state.machines()))
        return max(machines, key=lambda each: (each.has_joined, each.is_up and not each.world.is_paused))

    def _still_ms(self) -> int:
        hangs = any(each.disk.fault in ("hanging-fsync", "hanging") for each in self._state.running())
        return _STILL_MS + hangs * _FSYNC_MS

    def _check_verdict(self) -> bool:
        """Returns whether all slots take writes in the end."""
        state, writers = self._state, self._writers
        problems = questions.ask(state, self._entry(), "--check", questions.needs_operator)
        was_failing = writers.are_failing()
        outage = writers.outage_after(_ALARM_MS if problems else _PROMISE_MS)
        result = "the outage lasted" if outage else "the outage ended" if was_failing else "writes worked"
        self._count(f"{'an' if problems else 'no'} operator needed, and {result}")
        state.hits.update(f"finding {code}" for code in problems)
        if outage and not problems:
            later = questions.ask(state, self._entry(), "--check", questions.needs_operator)
            raise NotRecovered(f"wrong verdict: no operator needed, but {outage} (findings now: {[*later]})")
        return not outage

    def _check_stop(self) -> None:
        state, rng = self._state, self._random
        machines = [each for each in state.machines() if each not in self._stopped]
        for machine in rng.sample(machines, min(_CANDIDATES, len(machines))):
            node = rng.choice((machine.node_id, f"{machine.host}:{PORT}"))
            question, asked_ms = partial(questions.against_stop, node), state.now_ms
            if not questions.ask(state, self._entry(), f"--can-stop {machine}", question):
                self._stop(machine, asked_ms)
                return
            self._count("stop refused")

    def _stop(self, machine: Machine, asked_ms: int) -> None:
        state, writers, me = self._state, self._writers, machine.core.me
        role = "primary" if me.owned else "replica" if me.is_replica else "spare"
        self._count(f"stop permitted, of a {role if machine.world.alive else 'dead node'}")
        name, lost_before = str(machine), writers.missing()
        is_foreseeable = asked_ms >= self._changes.last_silent_ms + self._still_ms()
        self._stopped.append(machine)
        self._changes.stop(machine)
        outage = writers.outage_after(_PROMISE_MS if is_foreseeable else _ALARM_MS)
        lost = writers.missing() - lost_before
        if not (outage or lost):
            state.hits["writes checked after a stop"] += len(writers.acknowledged() - lost_before)
        elif is_foreseeable:
            harm = outage or f"{len(lost)} writes are lost, such as {min(lost)}"
            raise NotRecovered(f"wrong yes: after the stop of {name}, {harm}")
        else:
            self._count(f"{'loss' if lost else 'outage'} after a yes, with a fault too new to notice")

    def _count(self, event: str) -> None:
        self._state.hits[event] += 1
        self._state.note("CHECK", event)
