"""Checks that a self-managing cluster reaches its shape when the faults have ended, and then stays still."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from starling.cluster.core.failover.handover.step_down import PROBATION_MAX_MS
from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.protocol.gossip.autopilot_state import Shape
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.spread import HOME_SLOT
from starling.tools.sim.autopilot.invariants import Invariants
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.redundancy import is_in_sync
from starling.tools.sim.history.runner import unsettled
from starling.tools.sim.history.sickness import unwell
from starling.tools.sim.history.state import POLL_MS, NotRecovered

LIMIT_MS = 45_000
_QUIET_MS = 1500
_STEPS_PER_NODE_MAX = 6
_FAILURE_DETECTION = ("ping", "pong")
_IDLE_MESSAGES_MAX = 24
"""The most messages other than probes that a node may send in the quiet time: reports to the coordinator, and
greetings to and from the seeds. It does not depend on the number of nodes.
"""


class Convergence:
    """Waits for the cluster. Like an administrator, it starts missing machines and ends a pause."""

    def __init__(self, state: ManagedState, invariants: Invariants) -> None:
        self._state = state
        self._invariants = invariants
        self._waits_for_reason = state.random("convergence").random() < 0.3
        self._replanned_ms = 0

    def wait(self, problem: Callable[[], str]) -> None:
        """Runs the simulation until `problem` returns "". Raises NotRecovered if that takes too long."""
        state = self._state
        end_ms, probation_ends_ms = state.now_ms + LIMIT_MS, state.now_ms + PROBATION_MAX_MS
        while text := problem():
            if state.now_ms < probation_ends_ms and self._has_probation():
                end_ms += POLL_MS
            if state.now_ms > end_ms:
                state.violated("convergence", f"{text}; the autopilot says {self._status()}")
            if state.failures:
                raise NotRecovered(state.failures[0])
            self._add_missing_machines()
            if state.config().is_paused:
                state.resume_autopilot()
            state.run_for(POLL_MS)

    def _has_probation(self) -> bool:
        return any(each.core.me.health is NodeHealth.RECOVERING for each in self._state.running())

    def _status(self) -> str:
        machine = self._state.coordinator() or self._state.machines()[0]
        return f"'{machine.core.autopilot.state}: {machine.core.autopilot.reason}'"

    def _add_missing_machines(self) -> None:
        state = self._state
        shape = state.config().shape if state.config().revision else state.setup.shape
        if len(state.usable()) < shape.size and (not self._waits_for_reason or "more node" in self._status()):
            ordinal = state.free_ordinal()
            if not 0 < shape.nodes <= ordinal:
                state.add_machine(ordinal)

    def not_founded(self) -> str:
        return "" if self._state.config().revision else "no cluster is founded"

    @staticmethod
    def not_ready(machine: Machine, old_process: object) -> str:
        """Describes why a rolling restart must still wait for this node, as its readiness probe would."""
        if machine.world is old_process:
            return f"{machine.name} has not restarted"
        reason = why_not_ready(machine.node.server)
        return reason and f"{machine.name} is not ready: {reason}"

    def unsettled(self) -> str:
        """Describes how the cluster differs from its shape, unless the coordinator gives a valid reason."""
        state = self._state
        coordinator, running = state.coordinator(), state.running()
        if coordinator is None:
            return "there is no coordinator"
        if problem := unwell(state):
            self._replanned_ms = state.now_ms + _QUIET_MS
            return problem
        if state.now_ms < self._replanned_ms:
            return "the coordinator may still promote a node that has just recovered"
        core = coordinator.core
        for machine in state.machines():
            if not (machine.is_up and machine.is_member and machine.node_id in core.members.ids):
                return f"{machine.name} is not a member"
            if machine.core.members.view_hash != core.members.view_hash:
                return f"{machine.name} has another view than the coordinator"
            if (
                machine.core.autopilot.state != core.autopilot.state
                or machine.core.management.config != core.management.config
            ):
                return f"{machine.name} has another status than the coordinator"
            if machine.core.autopilot.is_forwarding_change:
                return f"{machine.name} still forwards a change to the coordinator"
        if problem := unsettled(state) or "a step is open" * (core.autopilot.record.step is not None):
            return problem
        if (
            core.autopilot.state == "waiting"
            and state.setup.maxmemory
            and "maxmemory" in core.autopilot.reason
        ):
            return ""
        if len(core.members.ids) > len(running):
            return "a dead member is not removed"
        return self._misshapen(coordinator) or (
            "" if core.autopilot.state == "stable" else "it is not stable"
        )

    def _misshapen(self, coordinator: Machine) -> str:
        state, shape = self._state, coordinator.core.management.config.shape
        shards = self.shards()
        if len(shards) != shape.shards:
            return f"there are {len(shards)} shards instead of {shape.shards}"
        usable = state.usable()
        for primary, *replicas in shards:
            if len(replicas) != shape.replicas or not all(is_in_sync(each, primary) for each in replicas):
                return f"{primary.name} does not have exactly {shape.replicas} replicas, all in sync"
            if leaving := [each.name for each in (primary, *replicas) if each not in usable]:
                return f"{leaving[0]} is not drained"
            is_home = shape.members_vote and primary.core.owners[HOME_SLOT] is primary.core.me
            if is_home and (unlisted := self._misses_voters([primary, *replicas], shape)):
                return unlisted
            is_in_one_zone = replicas and all(each.zone == primary.zone for each in replicas)
            if is_in_one_zone and state.setup.zones > 1 and not coordinator.core.autopilot.warnings:
                return f"the shard of {primary.name} is in one zone, and there is no warning"
        for machine in state.running():
            is_spare = all(machine not in shard for shard in shards)
            if is_spare and (machine.core.me.is_replica or machine.data_bytes()):
                return f"{machine.name} is in no shard, but is not an empty spare"
        return ""

    def _misses_voters(self, home: list[Machine], shape: Shape) -> str:
        count = len(home) + (shape.shards - 1) * max(1, shape.replicas)
        for machine in self._state.running():
            voters = machine.core.voters
            if len(voters.ids) != count or any(each.node_id not in voters for each in home):
                return f"{machine.name} does not list the shards' members as the voters"
        return ""

    def shards(self) -> list[list[Machine]]:
        """Returns each running primary that has slots, followed by its running replicas."""
        return [[primary, *self._state.replicas_of(primary)] for primary in self._state.primaries()]

    def check_outcome(self, wanted: Shape | None, steps_before: int) -> None:
        """Checks the settled cluster. It took `steps_before` steps during the faults."""
        state, invariants = self._state, self._invariants
        config = state.config()
        if wanted is not None and (config.shape.shards, config.shape.replicas) != (
            wanted.shards,
            wanted.replicas,
        ):
            state.violated("convergence", f"the cluster accepted {wanted}, but has {config.shape}")
        if (count := len(invariants.steps) - steps_before) > _STEPS_PER_NODE_MAX * len(state.machines()):
            state.violated("convergence", f"the cluster took {count} steps after the faults")
        for machine in state.running():
            if set(invariants.latest.config.removed).intersection(machine.core.members.ids):
                state.violated("clean-removal", f"{machine.name} lists a removed node")
        # The rumors of the last step may still be spreading in the first period.
        if self._idle_traffic() and (problem := self._idle_traffic()):
            state.violated("idle-traffic", problem)

    def _idle_traffic(self) -> str:
        """Checks that no step follows, and describes a node that sends too many messages meanwhile."""
        state, steps = self._state, self._invariants.steps
        count = len(steps)
        before = {each: Counter(each.core.outbox.messages_sent) for each in state.running()}
        state.run_for(_QUIET_MS)
        if len(steps) > count:
            state.violated("convergence", f"the settled cluster takes another step: {steps[count].reason}")
            return ""
        for machine, earlier in before.items():
            sent = Counter(machine.core.outbox.messages_sent) - earlier
            others = {kind: number for kind, number in sent.items() if kind not in _FAILURE_DETECTION}
            if sum(others.values()) > _IDLE_MESSAGES_MAX and not machine.core.autopilot.is_coordinator:
                return f"{machine.name} sends {others} in {_QUIET_MS} ms of idle time"
        return ""
