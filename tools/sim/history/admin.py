"""Schedules random admin operations in `starling sim history`, and aims faults at slot migrations in
progress.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial

from starling.protocol.resp.reader import ReplyReader
from starling.tools.lib.errors import AdminError
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import ADMIN_HOST
from starling.tools.sim.history.migrations import Migrations, open_slots
from starling.tools.sim.history.operator import Operator
from starling.tools.sim.history.settings import config_set
from starling.tools.sim.history.state import RunState
from starling.tools.sim.nodes.process import SimProcess

_SHOWN_CHARACTERS = 200
_TRANSITION = re.compile(rb"\r\n(MEET|REPLICATE|FORGET)\r\n")
_NOT_SHOWN = ("CLUSTER NODES", "CLUSTER INFO", "CLIENT ", "CONFIG GET", "INFO", "FUNCTION")


class Admin:
    """Runs random admin operations (reshard, add-node, failover, ...) on the simulated cluster until the
    faults end.

    Only one tool that moves slots runs at a time. The other operations run concurrently with it, and so do
    atomic migrations, which the nodes run by themselves.
    """

    def __init__(self, state: RunState, faults: Faults) -> None:
        self.migrations = Migrations(state, faults, self.spawn)
        self.operator = operator = Operator(state, self.migrations.aim)
        self._state = state
        self._faults = faults
        self._random = state.random("admin")
        self._processes: list[SimProcess] = []
        self._is_shown: dict[SimProcess, bool] = {}
        """For each admin tool's process, whether its last command was shown in the --timeline output. If so,
        the reply is shown too.
        """
        self._pause_s = self._random.choice((0.02, 0.1, 0.25))
        self._operations: dict[str, Callable[[], object]] = {
            "cli-reshard": partial(operator.reshard, "cli-reshard"),
            "reshard": partial(operator.reshard, "reshard"),
            "atomic-reshard": partial(operator.reshard, "atomic-reshard"),
            "migrate-slots": self.migrations.start,
            "change-voters": self.migrations.change_voters,
            "fix": operator.fix,
            "add-primary": operator.add_primary,
            "del-node": operator.del_node,
            "add-replica": operator.add_replica,
            "failover": faults.fail_over,
            "config-set": partial(config_set, state, self._random),
        }

    def start(self) -> None:
        """Starts running admin operations at random times. Each one schedules the next."""
        delay_ms = self._state.head_start_ms()
        self._state.later(delay_ms + self._random.uniform(0, 300), self._next_exclusive)
        self._state.later(delay_ms + self._random.uniform(100, 2500), self._next_concurrent)

    def stop(self) -> None:
        """Kills the running admin tools if the fault kind "kill-tool" is enabled. Otherwise they run to
        completion.
        """
        if "kill-tool" in self._state.kinds:
            for process in self._processes:
                self._kill(process)

    @property
    def is_idle(self) -> bool:
        """Whether no simulated admin tool (reshard, fix, add-node, ...) is running."""
        return not any(process.alive for process in self._processes)

    def spawn(self, name: str, operation: Callable[[], object]) -> SimProcess:
        """Runs `operation` as a simulated admin tool process, and returns that process.

        An AdminError is only logged. Any other exception is a bug in the tool and fails the simulation.
        """

        def body(process: SimProcess) -> None:
            if self._state.timeline is not None:
                process.after_receive = partial(self._show_reply, name, process)
            process.before_send = partial(self._before_send, name, process)
            with self._state.recording_failure(f"tool crashed: {name}"):
                try:
                    operation()
                    self._state.detail("ADMIN", f"{name} is done")
                except AdminError as error:
                    self._state.note("ADMIN", f"{name} failed: {error}")

        self._processes.append(self._state.spawn(body, host=ADMIN_HOST))
        return self._processes[-1]

    def _draw(self, *kinds: str) -> str:
        allowed = [kind for kind in kinds if kind in self._state.kinds]
        return self._random.choice(allowed) if allowed and not self._state.is_over else ""

    def _next_exclusive(self, previous: SimProcess | None = None) -> None:
        if self._state.is_over:
            return
        if (previous is None or not previous.alive) and (kind := self._draw_exclusive()):
            previous = self.spawn(kind, self._operations[kind])
        self._state.later(self._random.uniform(200, 1000), partial(self._next_exclusive, previous))

    def _draw_exclusive(self) -> str:
        """Picks the name of the next admin operation that moves slots, or returns "" to run none now.

        While a slot is migrating, only `starling fix` is picked. The other tools refuse to run in that state,
        so starting one would only waste time on loading the topology.
        """
        if open_slots(self._state):
            return self._draw("fix") if self._random.random() < 0.6 else ""
        moves = ["cli-reshard", "reshard"] * 5 + ["atomic-reshard"] * 2 + ["migrate-slots"] * 12
        return self._draw(*moves, *["add-primary", "del-node", "change-voters"] * 3, "fix")

    def _next_concurrent(self) -> None:
        if kind := self._draw(*["failover", "config-set"] * 3, "add-replica"):
            self.spawn(kind, self._operations[kind])
            self._state.later(self._random.uniform(100, 2500), self._next_concurrent)

    def _before_send(self, name: str, process: SimProcess, host: str, data: bytes) -> None:
        """Runs before an admin tool sends a command. Around MIGRATE and CLUSTER SETSLOT, it randomly adds a
        delay, a fault or a failover, so that they hit a slot migration in progress.
        """
        state, rng = self._state, self._random
        is_migrate = b"\r\nMIGRATE\r\n" in data
        if not state.is_over and (is_migrate or b"\r\nSETSLOT\r\n" in data):
            if b"\r\nIMPORTING\r\n" in data:
                self._faults.targets = (host,)
            elif is_migrate:
                self._faults.targets = (host, _commands(data)[0].split()[1])
            process.sleep(rng.uniform(0, self._pause_s) if is_migrate or rng.random() < 0.3 else 0)
            chance, delay_ms = rng.random(), rng.uniform(0, 8)
            if chance < 0.08:
                state.later(delay_ms, self._faults.inject)
            elif chance < 0.11 and self._draw("failover"):
                self._faults.fail_over()
            elif chance < 0.13 and self._draw("kill-tool"):
                state.later(delay_ms, partial(self._kill, process))
        elif "transitions" in state.kinds and (found := _TRANSITION.search(data)) and rng.random() < 0.15:
            machine = next((each for each in state.machines() if each.host == host), None)
            strike = partial(self._faults.strike_at, found[1].decode(), "transitions", machine)
            state.later(rng.uniform(0, 4), strike)
        if state.timeline is not None:
            commands = "; ".join(_commands(data))
            self._is_shown[process] = not commands.startswith(_NOT_SHOWN)
            if self._is_shown[process]:
                state.detail(name, f"{host} <- {commands[: 2 * _SHOWN_CHARACTERS]}")

    def _kill(self, process: SimProcess) -> None:
        if process.alive:
            self._state.note("FAULT", "kill -9 of a tool")
            process.kill()

    def _show_reply(self, name: str, process: SimProcess, host: str, data: bytes) -> None:
        if self._is_shown[process]:
            lines = [line for line in data.decode(errors="replace").split("\r\n") if line[:1] != "$"]
            self._state.detail(name, f"{host} -> {' '.join(lines)[:_SHOWN_CHARACTERS]}")


def _commands(data: bytes) -> list[str]:
    reader = ReplyReader()
    reader.feed(data)
    return [
        " ".join(arg.decode(errors="replace") for arg in args if isinstance(arg, bytes))
        for args in reader.replies()
        if isinstance(args, list)
    ]
