"""Simulated administrators who change shared users, directives and libraries, and check the outcome."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from functools import cache
from itertools import count
from typing import Any

from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.errors import AdminError
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.machines import ADMIN_HOST
from starling.tools.sim.nodes.process import SimProcess

PASSWORD = "pw"
_DIRECTIVE = "slowlog-max-len"
_COMMON_USER = "team"
_TIMEOUT_S = 4
_PAUSE_MS_MAX = 900


@dataclass
class _Expected:
    """What `read` may return in the end. A change without an answer can take effect at any later time."""

    read: Callable[[Callable[..., Any]], object]
    answered: object = False
    unanswered: set[object] = field(default_factory=set)


class SharedChanges:
    """`deleted` lists the users whose deletion has been answered."""

    def __init__(self, state: ManagedState) -> None:
        self.deleted: list[str] = []
        self._state = state
        self._random = state.random("shared changes")
        self._users: list[str] = []
        self._is_configuring = False
        self._numbers = count(1000)
        self._expected: dict[str, _Expected] = {}
        self._processes: list[SimProcess] = []

    @property
    def is_busy(self) -> bool:
        return any(each.alive for each in self._processes)

    def start(self) -> None:
        """Creates a few users, so that some can be deleted during the first fault, and starts the changes."""
        fleet = self._state.cluster
        self._expected[_DIRECTIVE] = _Expected(
            lambda call: int(call("CONFIG", "GET", _DIRECTIVE)[1]), fleet.options().slowlog_max_len
        )
        self._processes = [SimProcess(fleet, ADMIN_HOST, self._add_user) for _ in range(4)]
        fleet.simulation.run_until(lambda: not self.is_busy, _PAUSE_MS_MAX)
        self._next_round()

    def _next_round(self) -> None:
        """Starts two changes at once, however many still wait for an answer."""
        state, rng = self._state, self._random
        if not state.is_over:
            changes = self._add_user, self._delete_user, self._add_pattern, self._configure, self._load
            for change in rng.choices(changes, (1, 4, 4, 1, 1), k=2):
                self._processes.append(state.spawn(change, host=ADMIN_HOST))
            state.later(rng.uniform(0, _PAUSE_MS_MAX), self._next_round)

    def _add_user(self, _: SimProcess) -> None:
        user = self._new(f"u{next(self._numbers)}", "ACL", "USERS")
        if self._change(user, "ACL", "SETUSER", user, "on", f">{PASSWORD}", "+dbsize"):
            self._users.append(user)

    def _delete_user(self, process: SimProcess) -> None:
        if not self._users:
            self._add_user(process)
        elif self._change(user := self._users.pop(), "ACL", "DELUSER", user, result=False):
            self.deleted.append(user)

    def _add_pattern(self, _: SimProcess) -> None:
        pattern = self._new(f"~key{next(self._numbers)}", "ACL", "LIST")
        self._change(pattern, "ACL", "SETUSER", _COMMON_USER, pattern)

    def _configure(self, _: SimProcess) -> None:
        # Of two concurrent values, either could be the last.
        if not self._is_configuring:
            self._is_configuring, number = True, next(self._numbers)
            self._change(_DIRECTIVE, "CONFIG", "SET", _DIRECTIVE, str(number), result=number)
            self._is_configuring = False

    def _load(self, _: SimProcess) -> None:
        name = self._new(f"lib{next(self._numbers)}", "FUNCTION", "LIST")
        code = f"#!lua name={name}\nredis.register_function('{name}', function() return 1 end)"
        self._change(name, "FUNCTION", "LOAD", code)

    def _new(self, name: str, *listing: str) -> str:
        self._expected[name] = _Expected(lambda call: name in str(call(*listing)))
        return name

    def _change(self, name: str, *command: str, result: object = True) -> bool:
        """Returns whether the change was answered as stored."""
        state, expected = self._state, self._expected[name]
        machine = self._random.choice(state.running() or state.machines())
        code = outcome = "OK"
        with closing(Client(machine.address, timeout_s=_TIMEOUT_S)) as client:
            try:
                client.call("CLUSTER", "SHARED", *command)
            except AdminError as error:
                code, outcome = error.code if isinstance(error, ServerError) else "", str(error)
        state.note("ADMIN", f"{command[0]} {command[1]} {name} ({result}) on {machine.name}: {outcome}")
        if code in ("OK", "PARTIAL"):
            expected.answered = result
            state.hits["shared change"] += 1
            return True
        if code in ("", "TRYAGAIN", "UNCERTAIN"):
            expected.unanswered.add(result)
        elif code not in ("CLUSTERDOWN", "LOADING", "BUSY"):
            state.violated("shared-changes", f"a valid change of {name} was refused: {outcome}")
        return False

    def start_check(self) -> None:
        """Reads every change back from every node, as a client."""
        self._processes = [self._state.spawn(self._check, host=ADMIN_HOST)]

    def _check(self, _: SimProcess) -> None:
        state = self._state
        first: dict[str, object] = {}
        for machine in state.running():
            with closing(Client(machine.address)) as client:
                call = cache(client.call)
                for name, expected in self._expected.items():
                    found = expected.read(call)
                    if found != expected.answered and found not in expected.unanswered:
                        state.violated(
                            "shared-changes", f"{name} is {found} on {machine.name}, not {expected.answered}"
                        )
                    elif found != first.setdefault(name, found):
                        state.violated("shared-changes", f"the members differ in {name}")
