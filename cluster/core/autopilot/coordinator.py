"""The coordinator: decides the next change to the agreed record, for as long as its term lasts.

Everything that it does goes through that record, one change at a time. A successor therefore finds the open
step there, and needs nothing else from this node.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from starling.cluster.core.autopilot import config_rules
from starling.cluster.core.autopilot.log import CoordinatorLog
from starling.cluster.core.autopilot.observer import Observer
from starling.cluster.core.autopilot.planning import planner, refusals
from starling.cluster.core.autopilot.reporter import Reporter
from starling.cluster.core.autopilot.requests import ChangeRequests
from starling.cluster.core.autopilot.snapshot import Plan, Snapshot
from starling.cluster.core.autopilot.steps import OpenStep
from starling.cluster.core.coordination.polling import Polling
from starling.cluster.core.coordination.timing import POLL_MS, REPEAT_MS
from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.peers import make_node_id
from starling.cluster.core.shared.editor import Editor
from starling.cluster.core.shared.member import SharedMember
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import ChangeRequest, Report
from starling.protocol.gossip.autopilot_state import (
    WARNINGS_MAX,
    Activity,
    ClusterConfig,
    Progress,
    Record,
    Shape,
    StepKind,
)
from starling.protocol.gossip.shared_messages import EditRequest
from starling.protocol.gossip.usage import Balancing
from starling.protocol.spread import NONE_SPREAD, DatedSpread
from starling.protocol.values import component

MEMBERS_PER_MS = 10
"""Planning reads every member, so the pause between two runs grows by 1 ms for this many of them."""


@component
class Coordinator:
    """run() must be called at `due_ms`."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _management: parts.Management
    _messenger: Messenger
    _witnesses: Witnesses
    _reporter: Reporter
    _log: CoordinatorLog
    _shared: SharedMember
    _record: Record

    def __post_init__(self) -> None:
        self.polling = Polling(
            self._env, self._members, self._voters, self._management, self._messenger, self._witnesses,
            self._record,
        )  # fmt: skip
        self.observer = Observer(
            self._env, self._members, self._voters, self._management, self.polling, self._reporter
        )
        self._editor = Editor(
            self._env, self._outbox, self._members, self._management, self._messenger, self._witnesses,
            self.polling, self._shared,
        )  # fmt: skip
        self._elected_ms = self.due_ms = self._decide_ms = self._env.now_ms
        self._open: OpenStep | None = None
        self._closed_with = ""
        """The error of the step that the pending record closes."""
        self._reports_due_ms = self._env.now_ms + POLL_MS
        self._requests = ChangeRequests(self._messenger, self.polling)
        self._log.elected(self.polling.term)

    @property
    def is_needed(self) -> bool:
        """False once the autopilot is off and every live member knows that."""
        polling = self.polling
        if self._management.is_managed or not polling.is_agreed:
            return True
        reports = map(polling.recent_report, self.observer.directives())
        return any(each and each.condition.revision < polling.agreed.config.revision for each in reports)

    def receive_report(self, report: Report) -> None:
        if self.polling.receive(report):
            self.wake()

    def receive_request(self, request: ChangeRequest) -> None:
        if self._requests.receive(request):
            self.wake()

    def receive_edits(self, request: EditRequest) -> None:
        if self._editor.receive(request):
            self.wake()

    def wake(self) -> None:
        """Schedules a decision soon, because something has changed."""
        soon_ms = self._env.now_ms + 1 + len(self._members.ids) // MEMBERS_PER_MS
        self._decide_ms = min(self._decide_ms, soon_ms)
        self.due_ms = min(self.due_ms, soon_ms)

    def run(self) -> None:
        now_ms, polling = self._env.now_ms, self.polling
        if now_ms >= self._decide_ms:
            before = polling.agreed
            if polling.check_agreement():
                self._agreed(before, polling.agreed)
            may_decide = polling.has_coordinator_lease()
            if may_decide and polling.is_agreed:
                self._decide(polling.agreed)
            is_idle = may_decide and polling.is_agreed and polling.progress.activity is not Activity.WORKING
            self._decide_ms = now_ms + (POLL_MS if is_idle and not self._editor.is_busy else REPEAT_MS)
        self.due_ms = min(self._decide_ms, polling.send_polls())

    def _agreed(self, before: Record, record: Record) -> None:
        if self._open is not None and record.step is None:
            self._log.step_ended(self._open.step, self._closed_with)
            self._open = None
            self.observer.current_from, self._reports_due_ms = record.number, self._env.now_ms + POLL_MS
        if before.term:
            self._log.config_changed(before.config, record.config)
            self._requests.config_changed(before.config, record.config)
        self._reporter.apply(record.config)
        self._management.adopt_spread(record.spread)
        progress, config = self.polling.progress, record.config
        is_planned = replace(config, revision=progress.revision) == before.config != config
        # Only the revision has changed, so the plan still holds. Report that now, because the planner does
        # not run again until the open step ends.
        if is_planned and self._open is not None:
            self.polling.publish(replace(progress, revision=config.revision))
        is_inherited = record.step is not None and not before.term
        if record.step is not None and self._open is None:
            self._open = OpenStep(
                self._env, self._members, self._messenger, self.polling, self.observer, record.step,
                self._elected_ms,
            )  # fmt: skip
            self._log.step_started(record.step, is_inherited=is_inherited)
        if is_inherited or record.step != self.polling.progress.step:
            self.polling.publish(
                replace(self.polling.progress, step=record.step, activity=Activity.WORKING, reason="")
            )

    def _decide(self, record: Record) -> None:
        """Proposes at most one change to the record."""
        if record.config.revision and (shared := self._editor.advance(record.shared)) != record.shared:
            self.polling.propose(replace(record, shared=shared))
            return
        snapshot = self.observer.snapshot()
        has_reports = self._env.now_ms >= self._reports_due_ms or not self.observer.awaits_reports()
        reported, problem = self.observer.directives(), ""
        shapes = [each for each in reported.values() if each is not None]
        config, spread = record.config, snapshot.spread
        if config.shape.shards and has_reports:
            config, spread = self._requests.next_config(snapshot, shapes, self._env.now_ms)
        if config == record.config and has_reports:
            config, problem = self._follow_directives(snapshot, shapes, are_all=len(shapes) == len(reported))
        if config != record.config or self.polling.highest_revision > config.revision:
            self._propose_config(replace(record, spread=DatedSpread(spread=spread)), config)
        elif self._open is not None:
            self._advance(record, self._open, snapshot)
        elif not config.shape.shards:
            self._publish(record, Plan(reason=problem or "waiting for the reports of all nodes"))
        elif has_reports:
            self._plan(record, snapshot, self._editor.warning or problem)

    # Steps

    def _plan(self, record: Record, snapshot: Snapshot, warning: str) -> None:
        plan = planner.plan(snapshot)
        if warning:
            plan = replace(plan, warnings=(warning, *plan.warnings))
        spread = DatedSpread(spread=NONE_SPREAD) if plan.ends_spread else record.spread
        planned = replace(record, step=plan.step, balancing=plan.balancing, spread=spread)
        if not record.config.is_paused and planned != record:
            self.polling.propose(planned)
        self._publish(record, plan)

    def _advance(self, record: Record, current: OpenStep, snapshot: Snapshot) -> None:
        step = current.step
        if step.kind is StepKind.MOVE and not current.cancel_reason and planner.plan(snapshot).is_urgent:
            current.interrupt("a shard needs a replica first")
        error = current.advance(is_cancelled=record.is_cancelled)
        if error is not None:
            self._closed_with, config = error, record.config
            self.observer.step_ended(step, "" if current.is_interrupted else error)
            if step.kind is StepKind.REMOVE and not error:
                config = replace(
                    config_rules.with_removed(config, step.node_id), revision=config.revision + 1
                )
            self.polling.propose(replace(record, config=config, step=None, is_cancelled=False))
        elif current.cancel_reason and not record.is_cancelled:
            self.polling.propose(replace(record, is_cancelled=True))

    def _publish(self, record: Record, plan: Plan) -> None:
        if record.config.is_paused:
            activity = Activity.PAUSED
        elif plan.step is not None:
            activity = Activity.WORKING
        else:
            activity = Activity.WAITING if plan.reason else Activity.STABLE
        progress = Progress(
            revision=record.config.revision,
            activity=activity,
            reason=plan.reason if plan.step is None else "",
            warnings=plan.warnings[:WARNINGS_MAX],
            shards=len(self._members.primary_ids),
            spares=plan.spares,
            draining=plan.draining,
        )
        self.polling.publish(progress)
        self._log.progressed(progress)

    # The cluster's settings

    def _propose_config(self, record: Record, config: ClusterConfig) -> None:
        before = record.config
        config = replace(
            config,
            revision=self.polling.next_revision,
            cluster_id=before.cluster_id or self._management.cluster_id or make_node_id(self._env.rng),
        )
        # The open step was planned for the old settings. The planner repeats it if it is still wanted.
        is_outdated = self._open is not None and bool(config_rules.describe_change(before, config))
        if self._open is not None and is_outdated:
            self._open.interrupt("the cluster's settings have changed")
        # A hand-made cluster that already has the wanted shards is not evened out unless it is far from even.
        is_reshaped = config.shape.shards not in (before.shape.shards or len(self._members.primary_ids), 0)
        if replace(config, revision=before.revision) != before:
            self.observer.forget_failures()
        self.polling.propose(
            replace(
                record,
                config=config,
                is_cancelled=record.is_cancelled or is_outdated,
                balancing=Balancing.RESHAPING if is_reshaped else record.balancing,
            )
        )

    def _follow_directives(
        self, snapshot: Snapshot, shapes: list[Shape], *, are_all: bool
    ) -> tuple[ClusterConfig, str]:
        """Returns the settings that the members' directives ask for, or why they cannot be applied."""
        config = snapshot.config
        is_new = not config.revision and bool(self._management.cluster_id)
        if is_new:
            wanted = config_rules.first_config(config, shapes, is_sharded=bool(snapshot.spread))
        elif are_all:
            wanted = config_rules.with_directives(config, shapes)
        else:
            return config, ""
        if wanted.shape == config.shape:
            return (wanted, "") if config.shape.shards else (config, _disagreement(shapes))
        if not (is_new or snapshot.is_settled):
            return config, "" if config.shape.shards else "waiting for the cluster to settle"
        if refusal := refusals.why_not_configurable(snapshot, wanted.shape):
            return config, f"cluster-shards and cluster-replicas are not applied: {refusal}"
        return wanted, ""


def _disagreement(shapes: list[Shape]) -> str:
    count = max(Counter(each for each in shapes if each.shards).values(), default=0)
    return f"only {count} of {len(shapes)} nodes have the same cluster-shards and cluster-replicas"
