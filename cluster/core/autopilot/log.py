"""The coordinator's log lines, cluster events and step counters."""

from __future__ import annotations

import re
from collections import Counter

from starling.cluster.core.autopilot import config_rules
from starling.cluster.core.autopilot.steps import describe
from starling.cluster.core.effects import ClusterEvent, EventKind
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_state import Activity, ClusterConfig, Progress, Step, StepKind
from starling.protocol.values import component

WAIT_LOGGED_MS = 2000
"""A shorter wait, such as for a small full sync, is not logged."""
_NUMBERS = re.compile(r"(?<= )\d+(?=[ %])")


@component
class CoordinatorLog:
    """`done` and `failed` count the steps that this node has closed as the coordinator, by kind."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members

    def __post_init__(self) -> None:
        self.done: Counter[StepKind] = Counter()
        self.failed: Counter[StepKind] = Counter()
        self._situation = self._logged = ""
        self._since_ms = 0

    def elected(self, term: int) -> None:
        self._situation = self._logged = ""
        me = self._members.me
        self._emit(
            "notice", f"{me.client_address} is the coordinator for term {term}", "coordinator", me.node_id
        )

    def config_changed(self, before: ClusterConfig, after: ClusterConfig) -> None:
        if text := config_rules.describe_change(before, after):
            self._emit("notice", text, "config")

    def step_started(self, step: Step, *, is_inherited: bool) -> None:
        self._situation = self._logged = ""
        verb = "Continuing" if is_inherited else "Starting"
        text = f"{verb} step {step.number}: {describe(self._members, step)}"
        self._emit("notice", text, "step", step.node_id, step.peer_id)

    def step_ended(self, step: Step, error: str) -> None:
        (self.failed if error else self.done)[step.kind] += 1
        if error:
            text = f"Step {step.number} has failed: {error}"
            self._emit("warning", text, "step-failed", step.node_id, step.peer_id)
        else:
            self._emit("notice", f"Step {step.number} is done", "step-done", step.node_id, step.peer_id)

    def progressed(self, progress: Progress) -> None:
        """Logs that the cluster has become stable, or what it waits for. A countdown is logged only once."""
        now_ms = self._env.now_ms
        situation = f"{progress.activity.name} {_NUMBERS.sub('', progress.reason)}"
        if situation != self._situation:
            self._situation, self._since_ms = situation, now_ms
        if situation == self._logged:
            return
        if progress.activity is Activity.STABLE:
            self._logged = situation
            self._emit("notice", "The cluster has its wanted shape", "stable")
        elif progress.activity is Activity.WAITING and now_ms - self._since_ms >= WAIT_LOGGED_MS:
            self._logged = situation
            reason = progress.reason
            text = reason if reason.startswith("waiting") else f"waiting: {reason}"
            self._emit("notice", f"The autopilot is {text}", "waiting")

    def _emit(self, level: str, text: str, kind: EventKind, node_id: str = "", other_id: str = "") -> None:
        self._outbox.emit(ClusterEvent(level, text, kind, node_id, other_id))
