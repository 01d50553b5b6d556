"""The phases that `history` and `autopilot` share: forming, random faults, recovery and perhaps an outage."""

from __future__ import annotations

import random
from abc import abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial

from starling.tools.sim.history import databases
from starling.tools.sim.history.aiming import Aiming
from starling.tools.sim.history.archive.run import Archiving
from starling.tools.sim.history.clients import HistoryClient, keys_of, retry
from starling.tools.sim.history.directories import DirectoryFaults
from starling.tools.sim.history.events import LOG_LEVEL
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.in_flight import InFlight
from starling.tools.sim.history.kinds import ARCHIVE, SEARCH, draw_outage, is_drawn
from starling.tools.sim.history.machines import Fleet
from starling.tools.sim.history.outages import Outage
from starling.tools.sim.history.outcome import Outcome
from starling.tools.sim.history.overlaps import SHORT_VALIDITY
from starling.tools.sim.history.redundancy import differing_copy, misplaced_key
from starling.tools.sim.history.runner import Preset
from starling.tools.sim.history.searches import check_searches, start_searches
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, POLL_MS, RunState, Setup
from starling.tools.sim.nodes.process import SimProcess

RECOVERY_MS = 30_000
_FAST_FAILOVER_SHARE = 0.75
_DATABASES_SHARE = 0.5


def new_state[State: RunState](
    state_type: type[State],
    seed: int,
    kinds: frozenset[str],
    acks: int | None,
    slots: Sequence[int],
    setup: Setup,
) -> State:
    """Draws the directives that all nodes start with. Without `acks`, none of them is about durability."""
    rng, outage = random.Random(f"directives {seed}"), draw_outage(seed, kinds)
    settings = {
        "cluster_node_timeout": str(NODE_TIMEOUT_MS),
        "cluster_fast_failover": "yes" if rng.random() < _FAST_FAILOVER_SHARE else "no",
        "loglevel": LOG_LEVEL,
    }
    fsync = rng.choice(("", "", "", "everysec", "always", "always"))
    # A run can either crash every copy, or take the durability of some away.
    may_damage = rng.random() >= 0.75 and kinds & {"changed-settings", "lost-files", "config-set"}
    any_crash = (fsync == "always" or acks is None) and not may_damage
    if is_drawn(seed, kinds, "blackout", 0.2) or (outage == "majority-returns" and acks != 0):
        fsync, any_crash = "always", True
    if "damaged-aof" in kinds and not fsync:
        fsync, any_crash = "always", True
    if acks is not None:
        settings["cluster_write_acks"] = str(acks)
        if fsync or outage == "majority-returns":
            settings |= {"appendonly": "yes", "appendfsync": fsync or "everysec"}
    if outage or rng.random() < 0.5:
        settings["cluster_sick_failover"] = "yes"
    if acks != 0 and "overlap" in kinds:
        settings |= SHORT_VALIDITY
    if is_drawn(seed, kinds, "databases", _DATABASES_SHARE):
        setup.layout = databases.Layout.draw(rng)
    if setup.layout.databases:
        settings["cluster_databases"] = str(databases.COUNT)
    log = [f"{setup}, {settings}, any_crash={any_crash}"]
    fleet = Fleet(seed, real_defaults=acks is None, **settings)
    return state_type(fleet, kinds, list(slots), setup, any_crash, outage=outage, log=log)


class Run[State: RunState, Result: Outcome](Preset[State, Result]):
    """A subclass forms its kind of cluster, operates it, and says when it has recovered."""

    _timeline_has_forming = True

    def __init__(self, state: State, duration_ms: int) -> None:
        self._state = state
        self._duration_ms = duration_ms
        self._random = state.random("run")
        self._faults = Faults(state)
        self._aiming = Aiming(state, self._faults)
        self._directories = DirectoryFaults(state, self._faults, self._settle)
        self._strikes_founding = state.has("founding", 0.35) and state.outage != "founder-loss"
        self._unreachable: list[str] = []
        self._archiving = Archiving(state, self._faults) if ARCHIVE in state.kinds else None

    def run(self, with_timeline: bool) -> Result:
        with self._archiving.running() if self._archiving else nullcontext():
            return super().run(with_timeline)

    def _form(self) -> None:
        if self._state.has("other-cluster", 0.1):
            self._state.add_other_cluster(self._random.choice(("", "other")))
        self._found()
        self._directories.start()
        if self._archiving:
            self._archiving.start()
        self._searches = start_searches(self._state, self._duration_ms) if SEARCH in self._state.kinds else []

    def _check(self) -> None:
        state = self._state
        state.is_over = True
        state.note("CHECK", "faults end")
        self._aiming.stop()
        self._faults.stop(RECOVERY_MS)
        self._recover()
        self._check_data()
        if self._archiving:
            self._archiving.check()
        if state.outage not in ("", "founder-loss") and not state.failures:
            self._settle()
            Outage(state).run()
            self._check_recovery()
        self._directories.run(self._check_recovery)

    @abstractmethod
    def _found(self) -> None:
        """Starts the machines and the clients, and returns when there is a cluster."""

    @abstractmethod
    def _recover(self) -> None:
        """Waits until the cluster has recovered from the faults. Raises NotRecovered."""

    @abstractmethod
    def _settle(self) -> None:
        """Waits until all nodes are well, and none is on probation. Raises NotRecovered."""

    def _check_recovery(self) -> None:
        self._recover()
        self._check_data()

    def _start_clients(self, count: int, pause_s_max: float) -> None:
        for number in range(count):
            self._state.spawn(partial(HistoryClient(self._state, number).work, pause_s_max=pause_s_max))

    def _disturb_founding(self) -> None:
        state, rng = self._state, self._random
        for _ in range(rng.choice((0, 1, 2)) * self._strikes_founding):
            state.later(rng.uniform(0, 1200), self._faults.inject)
        if state.outage != "founder-loss":
            return
        client = HistoryClient(state)
        with self._without_faults():
            writer = state.spawn(retry, client.write, keys_of(state.slots[0])[2], 5)
            state.cluster.until(lambda: not writer.alive, RECOVERY_MS)
            state.run_for(rng.randint(0, rng.choice((0, 0, 20, 1000))))
            Outage(state).run()
            self._settle()

    @contextmanager
    def _without_faults(self) -> Iterator[None]:
        with self._state.protected():
            self._faults.stop(RECOVERY_MS)
            yield

    def _disturb(self) -> None:
        self._faults.start(self._duration_ms)
        self._aiming.start()
        InFlight(self._state, self._faults).start()
        self._state.run_for(self._duration_ms)

    def _check_data(self) -> None:
        self._use_every_key("unreachable at the end")
        if self._searches:
            check_searches(self._state, self._searches, RECOVERY_MS)
        self._state.wait("copies differ", partial(differing_copy, self._state), RECOVERY_MS)
        if self._state.setup.layout.databases:
            self._state.wait("misplaced key", partial(misplaced_key, self._state), RECOVERY_MS)

    def _use_every_key(self, failure: str, extra_ms: int = 0) -> None:
        """Reads each test key, so that a lost write shows, and writes it. Raises NotRecovered."""
        state = self._state
        client = HistoryClient(state)
        state.detail("CHECK", "reading and writing every key")

        def body(process: SimProcess) -> None:
            for key in (key for slot in state.slots for key in keys_of(slot)):
                self._unreachable = [key]
                for step in (client.read, client.write):
                    retry(step, key, POLL_MS, process)
            for key in state.setup.equal_counters:
                retry(client.read, key, POLL_MS, process)
            self._unreachable = []

        def problem() -> str:
            return f"{''.join(self._unreachable)}: {client.error}" if user.alive else ""

        user = state.spawn(body)
        state.wait(failure, problem, RECOVERY_MS + extra_ms)
