"""The simulated administrator, who runs the code of `starling scale`, `drain` and `pause`."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from functools import partial

from starling.protocol.gossip.autopilot_state import SHARDS_MIN, Shape
from starling.protocol.spread import Spread
from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import ADMIN_HOST
from starling.tools.sim.history.settings import config_set
from starling.tools.sim.nodes.process import SimProcess

_TIMEOUT_S = 30
"""A tool that asks a node outside the cluster must give up before the run does."""
_TOOLS = ("scale", "scale-nodes", "replicas", "drain", "pause-autopilot")
_NODES_MAX = 10
"""No shape needs more nodes than this, because the run time grows with their number."""

Operation = Callable[[SimProcess, Control], None]


class Administrator:
    """Runs operations one after the other until the faults end.

    `wanted` is the shape that the cluster has last accepted, or None if that is not known.
    """

    def __init__(self, state: ManagedState, faults: Faults) -> None:
        self.wanted: Shape | None = state.setup.shape
        self._state = state
        self._random = state.random("operations")
        self._process: SimProcess | None = None
        self._has_changed_directives = False
        self._operations: dict[str, tuple[int, Operation]] = {
            "scale": (4, self._scale),
            "scale-nodes": (3, self._scale_nodes),
            "failover": (2, lambda *_: faults.fail_over()),
            "replicas": (5 if state.setup.shape.is_unsharded else 2, self._change_replicas),
            "config-set": (2, lambda *_: config_set(state, self._random)),
            "drain": (4, self._drain),
            "pause-autopilot": (1, self._pause),
            "add-machine": (1, self._add_machine),
            "directives": (1, self._change_directives),
        }

    @property
    def is_busy(self) -> bool:
        return self._process is not None and self._process.alive

    def start(self) -> None:
        if self._state.kinds & self._operations.keys():
            self._process = self._state.spawn(self._work, host=ADMIN_HOST)

    def _work(self, process: SimProcess) -> None:
        state, rng = self._state, self._random
        process.sleep(state.head_start_ms() / 1000 + rng.uniform(0, 0.5))
        while not state.is_over:
            kind = state.draw(rng, {kind: weight for kind, (weight, _) in self._operations.items()})
            entry = rng.choice([each for each in state.running() if each.is_member] or state.machines())
            if kind in _TOOLS and "kill-tool" in state.kinds and rng.random() < 0.1:
                state.later(rng.uniform(0, 9), partial(self._kill, process))
            # The tool knows no other address until the first reply, and this one may be given up for good.
            with closing(Control(entry.address, timeout_s=_TIMEOUT_S, expects_node=True)) as control:
                try:
                    self._operations[kind][1](process, control)
                except WaitTimeoutError as error:
                    self.wanted = None
                    state.note("ADMIN", f"{kind}: {error}")
                except AdminError as error:
                    state.note("ADMIN", f"{kind} has failed: {error}")
            for _ in range(rng.choice((0, 1, 10, 20, 30))):
                process.sleep(0 if state.is_over else 0.1)
            process.sleep(0.01)

    def _kill(self, process: SimProcess) -> None:
        """Ends the operations: the tool's request may still take effect, and contradict the next one."""
        self._state.note("FAULT", "kill -9 of a tool")
        process.kill()
        self.wanted = None

    def _set_shape(self, control: Control, shape: Shape) -> None:
        state = self._state
        if shape.size > _NODES_MAX or shape.replicas < state.cluster.required_replicas:
            return
        state.note("ADMIN", f"scale to {shape}")
        has_machines_first = self._random.random() < 0.5
        if has_machines_first:
            self._add_machines_for(shape)
        # The databases that no client uses stay whole, so the home shard never retires.
        used = Spread(tuple(sorted({0, *state.setup.layout.databases})))
        is_growing = shape.shards > 1 and state.setup.shape.is_unsharded
        control.scale(shape.shards, shape.replicas, shape.nodes, used if is_growing else None)
        self.wanted = shape
        state.note("ADMIN", "the shape is agreed")
        if self._random.random() < 0.8:
            self._add_machines_for(shape)

    def _add_machines_for(self, shape: Shape) -> None:
        state = self._state
        for _ in range(shape.size - len(state.usable())):
            state.add_machine()

    def _scale(self, _: SimProcess, control: Control) -> None:
        shape = self._state.config().shape
        if self._state.setup.shape.is_unsharded:
            shards = self._random.choice([each for each in (1, 2, 3) if each != shape.shards])
            self._set_shape(
                control, Shape(shards, 2 if shards == 1 else max(1, self._state.cluster.required_replicas))
            )
        else:
            shards = shape.shards + 1 if shape.shards == SHARDS_MIN else self._random.choice((3, 3, 3, 4, 5))
            self._set_shape(control, Shape(shards, shape.replicas))

    def _change_replicas(self, _: SimProcess, control: Control) -> None:
        shape = self._state.config().shape
        self._set_shape(control, _other_replicas(shape))

    def _scale_nodes(self, _: SimProcess, control: Control) -> None:
        """Shrinks the cluster as a Helm upgrade does. The surplus machines stop when the tool returns."""
        state = self._state
        config = state.config()
        shape = Shape(1, 2) if state.setup.shape.is_unsharded else Shape(SHARDS_MIN, config.shape.replicas)
        if config.drained or max(state.setup.seeds) >= shape.size or state.setup.maxmemory:
            return
        state.note("ADMIN", f"scale to {shape} on {shape.size} nodes")
        control.scale(shape.shards, shape.replicas, shape.size)
        self.wanted = replace(shape, nodes=shape.size)
        control.wait_drained()
        for machine in state.machines():
            if machine.ordinal >= shape.size:
                state.note("ADMIN", f"{machine.name} is deleted")
                state.retire(machine)

    def _drain(self, process: SimProcess, control: Control) -> None:
        state, rng = self._state, self._random
        members = [each for each in state.usable() if each.is_member]
        if state.config().shape.nodes or state.config().drained or not members:
            return
        machine = rng.choice(members)
        node_id = machine.node_id
        state.note("ADMIN", f"drain {machine.name}")
        control.drain(node_id)
        self._add_machines_for(state.config().shape)
        if rng.random() < 0.4:
            process.sleep(rng.choice((0.0, 0.3, 1.5)))
            state.note("ADMIN", f"undrain {machine.name}")
            control.undrain(node_id)

    def _pause(self, process: SimProcess, control: Control) -> None:
        self._state.note("ADMIN", "pause")
        control.pause()
        process.sleep(self._random.uniform(0, 1.5))
        self._state.note("ADMIN", "resume")
        control.resume()

    def _add_machine(self, *_: object) -> None:
        if len(self._state.machines()) < _NODES_MAX:
            self._state.add_machine()

    def _change_directives(self, process: SimProcess, _: Control) -> None:
        state, setup = self._state, self._state.setup
        shape = replace(setup.shape, shards=SHARDS_MIN + (setup.shape.shards == SHARDS_MIN))
        name, value = "cluster-shards", shape.shards
        if setup.shape.is_unsharded:
            shape = _other_replicas(setup.shape)
            name, value = "cluster-replicas", shape.replicas
        # Each part of the shape follows its own directive.
        part = name.removeprefix("cluster-")
        wanted = replace(state.config().shape, nodes=0, **{part: value})
        if self._has_changed_directives or setup.maxmemory or wanted.size > _NODES_MAX:
            return
        self._has_changed_directives = True
        state.note("ADMIN", f"{name} becomes {value}")
        setup.shape, self.wanted = shape, self.wanted and replace(self.wanted, **{part: value})
        for machine in state.machines():
            machine.configure(name, value)
            process.sleep(self._random.uniform(0, 0.1))
        # A later `starling scale` would race with the directives.
        while getattr(state.config().shape, part) != value:
            process.sleep(0.1)
            # A fault may have kept the command from a node.
            for machine in state.running():
                if getattr(machine.node.options, name.replace("-", "_")) != value:
                    machine.configure(name, value)
        self._add_machines_for(wanted)


def _other_replicas(shape: Shape) -> Shape:
    fewer, more = (2, 4) if shape.is_unsharded else (1, 2)
    return Shape(shape.shards, more if shape.replicas == fewer else fewer)
