"""Stops and suspends nodes, and restarts them as an init system would."""

from __future__ import annotations

import math
from collections.abc import Collection
from functools import partial

from starling.cluster.node.clients.ports import StartError
from starling.tools.sim.history import sickness
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.state import POLL_MS, NotRecovered, RunState
from starling.tools.sim.history.survival import may_disturb
from starling.tools.sim.nodes.disk import SimDisk

_EXIT_MS = 500
"""A node may exit this long after its last system call has failed."""


class Supervisor:
    """Its callers check that the cluster can survive a fault. Any other exit of a node fails the run."""

    def __init__(self, state: RunState) -> None:
        self.down: dict[Machine, float] = {}
        """When each node that was stopped is due to restart."""
        self._state = state
        self._random = state.random("supervisor")
        self._sick: set[object] = set()
        """The processes that have yet to be repaired."""
        self._watch()

    def kill(self, machine: Machine, downtime_ms: float = math.inf, *, may_cut_power: bool = True) -> None:
        """Kills a node, which by default stays down until the faults have ended."""
        self._state.note("FAULT", "kill -9", [machine])
        machine.crash()
        if may_cut_power:
            self.cut_power(machine, 0.3)
        self._restart_after(machine, downtime_ms)

    def cut_power(self, machine: Machine, probability: float) -> None:
        """May turn the kill of a node into a power cut."""
        if "power-cut" in self._state.kinds and self._random.random() < probability:
            self._state.note("FAULT", f"power cut at {machine.host}")
            machine.disk.cut_power(self._random)

    def wipe(self, machine: Machine, downtime_ms: float = math.inf) -> None:
        self.kill(machine, downtime_ms)
        self._state.note("FAULT", f"{machine.host} loses all files, and with them its node id")
        self._state.lost[machine.node_id] = machine, machine.host
        machine.disk = SimDisk()

    def terminate(self, machine: Machine, downtime_ms: float) -> None:
        """Sends SIGTERM to a node, and restarts it after `downtime_ms` or when it has exited."""
        self._state.note("FAULT", "SIGTERM", [machine])
        self._state.failing.add(machine)
        machine.world.resume()
        machine.terminate(failover=self._random.random() < 0.7)
        self._restart_after(machine, downtime_ms)

    def pause(self, machines: Collection[Machine], duration_ms: int) -> None:
        self._state.note("FAULT", f"SIGSTOP for {duration_ms} ms:", machines)
        for machine in machines:
            machine.world.pause()
            self._state.later(duration_ms, machine.world.resume)

    def repair_after(self, machine: Machine, duration_ms: int) -> None:
        """Ends the fault of a node's disk or system calls later. The node may exit meanwhile."""
        self._sick.add(machine.world)
        self._state.failing.add(machine)
        self._state.later(duration_ms, partial(self.repair, machine, machine.world))

    def repair(self, machine: Machine, process: object) -> None:
        def trust() -> None:
            if machine.world is process and machine.is_up and machine not in self.down:
                self._state.failing.discard(machine)

        if process in self._sick and machine.world is process:
            self._sick.remove(process)
            sickness.repair_disk(machine)
            self._state.later(_EXIT_MS, trust)

    def restart(self, machines: Collection[Machine]) -> None:
        """Ends the downtime of these nodes now."""
        self.down.update({each: 0 for each in machines if each in self.down})
        self._start_due()

    def _restart_after(self, machine: Machine, delay_ms: float) -> None:
        self.down[machine] = self._state.now_ms + delay_ms - 1
        if delay_ms < math.inf:
            self._state.later(delay_ms, self._start_due)

    def _watch(self) -> None:
        self._start_due()
        sickness.repeat_failed_saves(self._state)
        self._state.later(POLL_MS, self._watch)

    def _start_due(self) -> None:
        state = self._state
        for machine in state.cluster.machines:
            if machine.world.alive or machine.is_retired or machine in state.victims:
                continue
            if machine not in self.down:
                # A primary with a damaged AOF exits if its replica is late, and finds it after a restart.
                if machine not in state.failing and not machine.node.persistence.aof.annotations.is_frozen:
                    state.failures.append(f"node exited: {machine.host}: {machine.world.lines[-1]}")
                self._restart_after(machine, self._random.choice((10, 200, 1500)))
            elif self.down[machine] <= state.now_ms:
                self._start(machine)

    def _start(self, machine: Machine) -> None:
        state, rng = self._state, self._random
        is_slow = "slow-load" in state.kinds and not state.is_protected and rng.random() < 0.15
        machine.load_ms = load_ms = is_slow * rng.choice((100, 1000, 3000))
        state.note("FAULT", f"{machine.name} starts at {machine.host}, and loads for {load_ms} ms")
        if machine.world.exit_code == 0:
            # As in Redis, a restart that undid CONFIG SET appendonly would ignore the files just saved.
            machine.settings["appendonly"] = "yes" if machine.node.options.appendonly else "no"
        del self.down[machine]
        state.failing.discard(machine)
        sickness.repair_disk(machine)
        try:
            machine.start()
        except StartError as error:
            raise NotRecovered(f"node does not start: {machine.host}: {error}") from error
        if not machine.node.is_loaded:
            state.hits["slow load"] += 1
            if rng.random() < 0.3:
                state.later(rng.uniform(0, load_ms - 1), partial(self._interrupt_load, machine))

    def _interrupt_load(self, machine: Machine) -> None:
        if machine.world.alive and not machine.node.is_loaded and may_disturb(self._state):
            (self.kill if self._random.random() < 0.5 else self.terminate)(machine, 100)
