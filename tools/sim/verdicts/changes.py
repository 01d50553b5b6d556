"""The faults and admin operations of `starling sim verdicts`. Unlike in other histories, most of them last,
and the cluster need not be able to survive them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import closing
from functools import partial

from starling.tools.lib.autopilot.control import Control
from starling.tools.sim.history import sickness
from starling.tools.sim.history.admin import Admin
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.state import RunState

_WEIGHTS = {
    "crash": 5, "restart": 3, "wipe": 4, "pause": 2, "new-address": 1, "lost-files": 1,
    "partition": 2, "reject": 1, "one-way-reject": 2, "cut-link": 1, "blocked-port": 3,
    "sick-disk": 3, "masterauth": 2, "no-failover": 1, "min-replicas": 1, "maxmemory": 1,
    "failover": 1, "reshard": 3, "pause-autopilot": 3, "drain": 1, "scale": 1,
}  # fmt: skip
KINDS = tuple(_WEIGHTS)
_SELF_MANAGING = ("pause-autopilot", "drain", "scale")
_SILENT = ("partition", "reject", "one-way-reject", "cut-link", "blocked-port", "sick-disk", "maxmemory")
"""The faults that a node can notice only after a timeout or a write, while it goes on answering the tool."""
_FOREVER_MS = 10**9
_DOWNTIMES_MS = (10, 200, 1500, 3000)
_DELIVERY_MS = 10


class Changes:
    """`last_ms` is the time of the last change, which may be a restart that is yet to come. `last_silent_ms`
    is that of the last fault that no node can notice at once.
    """

    def __init__(self, state: RunState, kinds: Collection[str]) -> None:
        self.last_ms = self.last_silent_ms = 0
        self._state = state
        self._random = state.random("changes")
        self._faults = faults = Faults(state)
        self._admin = Admin(state, faults)
        excluded = {"reshard"} if state.machines()[0].is_self_managing else {*_SELF_MANAGING}
        excluded |= {"scale"} if state.setup.shape.is_unsharded else set()
        self._kinds = [kind for kind in kinds if kind not in excluded for _ in range(_WEIGHTS[kind])]
        self._shard: list[Machine] = []
        self._actions: dict[str, Callable[[Machine], object]] = {
            "crash": faults.supervisor.kill,
            "restart": lambda it: faults.supervisor.kill(it, self._downtime_ms()),
            "wipe": lambda it: faults.supervisor.wipe(it, self._downtime_ms()),
            "new-address": lambda it: faults.cause("new-address", it, self._downtime_ms()),
            "lost-files": lambda it: faults.cause("lost-files", it, self._downtime_ms()),
            "pause": lambda it: faults.cause("pause", it, _FOREVER_MS),
            "partition": partial(self._isolate, [""]),
            "reject": partial(self._isolate, ["in and out"]),
            "one-way-reject": partial(self._isolate, ["in", "out"]),
            "cut-link": lambda it: faults.network.cut([it], _FOREVER_MS, self._others(it)[:1]),
            "blocked-port": self._block_port,
            "sick-disk": self._break_disk,
            "masterauth": self._set_masterauth,
            "no-failover": lambda it: self._configure([it], "cluster-replica-no-failover", "yes"),
            "min-replicas": lambda _: self._configure(state.running(), "min-replicas-to-write", 1),
            "maxmemory": lambda it: self._configure([it], "maxmemory", 1),
            "failover": lambda _: faults.fail_over(),
            "reshard": lambda _: self._reshard(),
            "pause-autopilot": lambda it: self._control("pause", it, Control.pause),
            "drain": lambda it: self._control("drain", it, lambda control: control.drain(it.node_id)),
            "scale": self._scale,
        }

    def make(self) -> None:
        """Makes one random change. It often hits the same shard as the one before."""
        state, rng = self._state, self._random
        machines = [each for each in state.running() if not each.world.is_paused]
        if not (machines and self._kinds):
            return
        again = [each for each in machines if each in self._shard]
        kind, machine = rng.choice(self._kinds), rng.choice((rng.random() < 0.4 and again) or machines)
        self._shard = state.shard_of(machine)
        self._actions[kind](machine)
        state.run_for(_DELIVERY_MS)
        self.last_ms = max(self.last_ms, state.now_ms)
        if kind in _SILENT:
            self.last_silent_ms = state.now_ms

    def stop(self, machine: Machine) -> None:
        """Sends SIGTERM, and keeps the node down. One that does not exit is killed, as by systemd."""
        state, supervisor = self._state, self._faults.supervisor
        state.victims.append(machine)
        if machine.world.alive and not machine.world.is_paused:
            mode = machine.node.options.shutdown_on_sigterm
            state.note("ADMIN", f"SIGTERM ({mode})", [machine])
            machine.terminate(failover=mode == "failover", save=None)
            patience_ms = 2000 * machine.node.options.shutdown_timeout
            state.cluster.simulation.run_until(lambda: not machine.world.alive, patience_ms)
        if machine.world.alive:
            supervisor.kill(machine)
        self.last_ms = max(self.last_ms, state.now_ms)

    def _downtime_ms(self) -> int:
        downtime_ms = self._random.choice(_DOWNTIMES_MS)
        self.last_ms = max(self.last_ms, self._state.now_ms + downtime_ms)
        return downtime_ms

    def _others(self, machine: Machine) -> list[Machine]:
        others = [each for each in self._state.machines() if each is not machine]
        return self._random.sample(others, len(others))

    def _isolate(self, directions: list[str], machine: Machine) -> None:
        side = [machine, *self._others(machine)[: self._random.choice((0, 0, 0, 1, 2))]]
        self._faults.network.cut(side, _FOREVER_MS, rejects=self._random.choice(directions))

    def _block_port(self, machine: Machine) -> None:
        state = self._state
        target = state.by_id(machine.core.me.primary_id) or machine
        sources = self._others(target) if target is machine else [machine]
        state.note("FAULT", f"the client port of {target} is blocked for", sources)
        state.cluster.network.blocked |= {(each.host, target.address) for each in sources}

    def _break_disk(self, machine: Machine) -> None:
        for each in self._random.choice(([machine], [machine], self._shard)):
            self._state.victims.append(each)  # If it exits, a restart would repair its disk.
            sickness.break_disk(self._state, each, self._random)

    def _set_masterauth(self, machine: Machine) -> None:
        state = self._state
        machines = self._random.choice(([machine], self._shard, state.running()))
        self._configure(machines, "masterauth", "wrong")
        state.run_for(_DELIVERY_MS)
        for each in machines:
            state.cluster.send(each.host, "CLIENT", "KILL", "TYPE", "master")

    def _configure(self, machines: list[Machine], name: str, value: object) -> None:
        self._state.note("ADMIN", f"CONFIG SET {name} {value} at", machines)
        for each in machines:
            each.configure(name, value)

    def _reshard(self) -> None:
        tool = self._random.choice(("cli-reshard", "reshard", "atomic-reshard"))
        self._run(tool, partial(self._admin.operator.reshard, tool), self._random.randint(50, 300))

    def _scale(self, entry: Machine) -> None:
        shape = self._state.setup.shape
        for _ in range(self._random.choice((0, 1, 1)) * (shape.replicas + 1)):
            self._state.add_machine()
        self._control("scale", entry, lambda control: control.scale(shape.shards + 1, shape.replicas, 0))

    def _control(self, name: str, entry: Machine, operation: Callable[[Control], object]) -> None:
        def run() -> None:
            with closing(Control(entry.address, expects_node=True)) as control:
                operation(control)

        self._state.note("ADMIN", f"{name} at", [entry])
        self._run(name, run, 500)

    def _run(self, name: str, operation: Callable[[], object], killed_after_ms: int) -> None:
        tool = self._admin.spawn(name, operation)
        if not self._state.cluster.simulation.run_until(lambda: not tool.alive, killed_after_ms):
            self._state.note("FAULT", f"kill -9 of {name}")
            tool.kill()
