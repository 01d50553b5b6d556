"""The phases that a history has in every kind of cluster: forming, faults, recovery and perhaps an outage."""

from __future__ import annotations

import gc
import random
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Generic, TypeVar

from starling.tools.sim.history.aiming import Aiming
from starling.tools.sim.history.clients import HistoryClient, keys_of
from starling.tools.sim.history.directories import DirectoryFaults
from starling.tools.sim.history.events import LOG_LEVEL
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.kinds import draw_outage, is_drawn
from starling.tools.sim.history.machines import CLIENT_HOST, Fleet
from starling.tools.sim.history.outages import Outage
from starling.tools.sim.history.outcome import Outcome, evaluate
from starling.tools.sim.history.overlaps import SHORT_VALIDITY
from starling.tools.sim.history.redundancy import differing_copy
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, POLL_MS, RunState, Setup
from starling.tools.sim.nodes.process import SimProcess

RECOVERY_MS = 30_000
_FAST_FAILOVER_SHARE = 0.75

_State = TypeVar("_State", bound=RunState)


@contextmanager
def without_gc() -> Iterator[None]:
    """Turns the garbage collector off. Each node has 16384 slot objects, and scanning them would take a
    quarter of the run time.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.collect(0)
        if was_enabled:
            gc.enable()


def new_state(
    state_type: type[_State], seed: int, kinds: frozenset[str], acks: int, slots: Sequence[int], setup: Setup
) -> _State:
    """Draws the directives that all nodes start with."""
    rng, outage = random.Random(f"directives {seed}"), draw_outage(seed, kinds)
    settings = {
        "cluster_node_timeout": str(NODE_TIMEOUT_MS),
        "cluster_write_acks": str(acks),
        "cluster_fast_failover": "yes" if rng.random() < _FAST_FAILOVER_SHARE else "no",
        "loglevel": LOG_LEVEL,
    }
    fsync = rng.choice(("", "", "", "everysec", "always", "always"))
    # A run can either crash every copy, or take the durability of some away.
    may_damage = rng.random() >= 0.75 and kinds & {"changed-settings", "lost-files", "config-set"}
    any_crash = fsync == "always" and not may_damage
    if is_drawn(seed, kinds, "blackout", 0.2) or (outage == "majority-returns" and acks):
        fsync, any_crash = "always", True
    if "damaged-aof" in kinds and not fsync:
        fsync, any_crash = "always", True
    if fsync or outage == "majority-returns":
        settings |= {"appendonly": "yes", "appendfsync": fsync or "everysec"}
    if outage or rng.random() < 0.5:
        settings["cluster_sick_failover"] = "yes"
    if acks and "overlap" in kinds:
        settings |= SHORT_VALIDITY
    log = [f"{setup}, {settings}, any_crash={any_crash}"]
    return state_type(Fleet(seed, **settings), kinds, list(slots), setup, any_crash, outage=outage, log=log)


class Run(ABC, Generic[_State]):
    """One history. A subclass forms its kind of cluster, operates it, and says when it has recovered."""

    def __init__(self, state: _State, duration_ms: int) -> None:
        self._state = state
        self._duration_ms = duration_ms
        self._random = state.random("run")
        self._faults = Faults(state)
        self._aiming = Aiming(state, self._faults)
        self._strikes_founding = state.has("founding", 0.35) and state.outage != "founder-loss"
        self._unreachable: list[str] = []

    def run(self, with_timeline: bool) -> Outcome:
        state = self._state
        if with_timeline:
            state.timeline, state.cluster.simulation.trace = [], []
        state.detail("SETUP", state.log[0])
        with state.recording_failure():
            if state.has("other-cluster", 0.1):
                state.add_other_cluster(self._random.choice(("", "other")))
            self._form()
            directories = DirectoryFaults(state, self._faults, self._settle)
            directories.start()
            self._disturb()
            state.is_over = True
            state.note("CHECK", "faults end")
            self._aiming.stop()
            self._faults.stop(RECOVERY_MS)
            self._recover()
            self._check_data()
            if state.outage not in ("", "founder-loss") and not state.failures:
                self._settle()
                Outage(state).run()
                self._check_recovery()
            directories.run(self._check_recovery)
        return self._evaluate()

    @abstractmethod
    def _form(self) -> None:
        """Starts the machines and the clients, and returns when there is a cluster."""

    @abstractmethod
    def _recover(self) -> None:
        """Waits until the cluster has recovered from the faults. Raises NotRecovered."""

    @abstractmethod
    def _settle(self) -> None:
        """Waits until all nodes are well, and none is on probation. Raises NotRecovered."""

    def _recover_from_outage(self) -> None:
        self._recover()

    def _check_recovery(self) -> None:
        self._recover_from_outage()
        self._check_data()

    def _start_clients(self, count: int, pause_s_max: float) -> None:
        for number in range(count):
            work = partial(HistoryClient(number, self._state).work, pause_s_max=pause_s_max)
            SimProcess(self._state.cluster, CLIENT_HOST, work)

    def _disturb_founding(self) -> None:
        state, rng = self._state, self._random
        for _ in range(rng.choice((0, 1, 2)) * self._strikes_founding):
            state.later(rng.uniform(0, 1200), self._faults.inject)
        if state.outage != "founder-loss":
            return
        client = HistoryClient(next(state.client_numbers), state)

        def write(process: SimProcess) -> None:
            while not client.write(process, keys_of(state.slots[0])[2]):
                process.sleep(0.005)

        with self._without_faults():
            writer = SimProcess(state.cluster, CLIENT_HOST, write)
            state.cluster.until(lambda: not writer.alive, RECOVERY_MS)
            state.cluster.simulation.run_for(rng.randint(0, rng.choice((0, 0, 20, 1000))))
            Outage(state).run()
            self._settle()

    @contextmanager
    def _without_faults(self) -> Iterator[None]:
        self._state.is_protected = True
        self._faults.stop(RECOVERY_MS)
        yield
        self._state.is_protected = False

    def _disturb(self) -> None:
        self._faults.start(self._duration_ms)
        self._aiming.start()
        self._state.cluster.simulation.run_for(self._duration_ms)

    def _check_data(self) -> None:
        self._use_every_key("unreachable at the end")
        self._state.wait("copies differ", partial(differing_copy, self._state), RECOVERY_MS)

    def _use_every_key(self, failure: str, extra_ms: int = 0) -> None:
        """Reads each test key, so that a lost write shows, and writes it. Raises NotRecovered."""
        state = self._state
        client = HistoryClient(next(state.client_numbers), state)
        state.detail("CHECK", "reading and writing every key")

        def body(process: SimProcess) -> None:
            for key in (key for slot in state.slots for key in keys_of(slot)):
                self._unreachable = [key]
                for step in (client.read, client.write):
                    while not step(process, key):
                        process.sleep(POLL_MS / 1000)
            self._unreachable = []

        def problem() -> str:
            return f"{''.join(self._unreachable)}: {client.error}" if user.alive else ""

        user = SimProcess(state.cluster, CLIENT_HOST, body)
        state.wait(failure, problem, RECOVERY_MS + extra_ms)

    def _evaluate(self) -> Outcome:
        return evaluate(self._state, self._unreachable)
