"""Checks the nodes' shared state after every event, and aims faults at the coordinator's work on it."""

from __future__ import annotations

from collections import defaultdict
from contextlib import closing, suppress
from functools import partial
from typing import NamedTuple

from starling.cluster.core.data.shared_content import Kind
from starling.protocol.gossip.autopilot_state import NO_STAMP, Stamp
from starling.tools.lib.client.connection import Client
from starling.tools.lib.errors import AdminError
from starling.tools.sim.autopilot.shared_changes import PASSWORD, SharedChanges
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import MAIN, Machine
from starling.tools.sim.nodes.process import SimProcess

_STRIKE_CHANCE = 0.06


class _Seen(NamedTuple):
    process: object
    node_id: str
    is_replica: bool
    is_current: bool
    staged: Stamp
    recorded: Stamp
    agreed: Stamp


class SharedChecks:
    def __init__(self, state: ManagedState, faults: Faults, changes: SharedChanges) -> None:
        self._state = state
        self._faults = faults
        self._changes = changes
        self._random = state.random("shared checks")
        self._seen: dict[Machine, _Seen] = {}
        self._deleted: dict[Machine, list[str]] = {}
        """The users that were deleted before each node last started, joined or was promoted."""
        self._holders: dict[Stamp, set[str]] = defaultdict(set)
        self._recorded = {NO_STAMP}
        self._agreed: dict[int, Stamp] = {}

    def start(self) -> None:
        check_others = self._state.cluster.on_event

        def on_event(machine: Machine) -> None:
            check_others(machine)
            if machine.group == MAIN:
                self._check(machine)

        self._state.cluster.on_event = on_event

    def unsettled(self) -> str:
        """Describes how the members' shared state differs."""
        stamps = set()
        for machine in self._state.running():
            shared = machine.core.shared
            if problem := shared.waits_for or shared.store.status.error:
                return f"{machine.name} lacks the shared state: {problem}"
            stamps.add(shared.store.stamp)
        return "the members have different shared state" if len(stamps) > 1 else ""

    def _check(self, machine: Machine) -> None:
        core, status = machine.core, machine.core.shared.store.status
        stamps = status.staged, core.autopilot.record.shared, status.agreed
        now = _Seen(machine.world, core.me.node_id, core.me.is_replica, core.shared.is_current, *stamps)
        before = self._seen.get(machine)
        if now == before:
            return
        self._seen[machine] = now
        if before is None or before[:2] != now[:2] or (before.is_replica and core.me.owned):
            self._deleted[machine] = list(self._changes.deleted)
            for user in self._still_known(machine)[:1] or self._changes.deleted[-1:]:
                self._state.spawn(self._log_in, machine, user)
        if now.is_current and machine.is_member and (users := self._still_known(machine)):
            self._state.violated(
                "deleted-users", f"{machine.name} is ready for clients with the deleted user {users[0]}"
            )
        self._check_versions(machine, now)
        if before is not None and core.autopilot.is_coordinator and now.agreed.version > 2:
            self._aim(machine, before, now)

    def _still_known(self, machine: Machine) -> list[str]:
        content = machine.core.shared.content
        return [each for each in self._deleted[machine] if content.get(Kind.USER, each.encode()).value]

    def _log_in(self, machine: Machine, user: str, _: SimProcess) -> None:
        self._state.hits["login of a deleted user"] += 1
        with suppress(AdminError), closing(Client(machine.address)) as client:
            client.call_all([("AUTH", user, PASSWORD), ("DBSIZE",)])
            self._state.violated("deleted-users", f"{machine.name} has served the deleted user {user}")

    def _check_versions(self, machine: Machine, now: _Seen) -> None:
        self._holders[now.staged].add(now.node_id)
        if now.recorded not in self._recorded:
            self._recorded.add(now.recorded)
            voters = machine.core.voters
            if len(self._holders[now.recorded].intersection(voters.ids)) < voters.quorum:
                self._state.violated(
                    "shared-versions", f"a record names version {now.recorded.version}, which no majority has"
                )
        if self._agreed.setdefault(now.agreed.version, now.agreed) != now.agreed:
            self._state.violated(
                "shared-versions", f"{machine.name} has applied another version {now.agreed.version}"
            )

    def _aim(self, coordinator: Machine, before: _Seen, now: _Seen) -> None:
        rng = self._random
        for moment in ("staged", "recorded", "agreed"):
            if getattr(now, moment) > getattr(before, moment) and rng.random() < _STRIKE_CHANCE:
                strike = partial(self._faults.strike_at, f"shared version {moment}", "shared", coordinator)
                self._state.later(rng.choice((0, rng.uniform(0, 4))), strike)
