"""The coordinator's side of an open step: commands its participants, and decides when it is over.

A silent participant may only be suspended, with a command waiting in its socket. So the coordinator sends
commands only while a majority has answered within a *lease* of 3 s. A command also echoes the participant's
clock from its last report, and is ignored once that is a lease old. An unanswered step can therefore be
closed one lease after the last command, or two after a change of coordinator.
"""

from __future__ import annotations

from starling.cluster.core.autopilot.observer import Observer
from starling.cluster.core.autopilot.participant import CANCELLED
from starling.cluster.core.coordination.polling import Polling
from starling.cluster.core.coordination.timing import COORDINATOR_LEASE_MS, REPEAT_MS
from starling.cluster.core.coordination.voters import Messenger
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import Outcome, Request, StepCommand, StepResult
from starling.protocol.gossip.autopilot_state import Step, StepKind
from starling.protocol.values import component

START_TIMEOUT_MS = 15_000
"""A step is cancelled if it has not started after this long."""
_COORDINATOR_LEASE_WITH_DRIFT_MS = COORDINATOR_LEASE_MS + COORDINATOR_LEASE_MS // 8

_DESCRIPTIONS = {
    StepKind.ATTACH: "attach {node} as a replica of {peer}",
    StepKind.RELEASE: "release the replica {node}",
    StepKind.REMOVE: "remove {node}",
    StepKind.FAILOVER: "fail over from {peer} to {node}",
    StepKind.MOVE: "move slots from {node} to {peer}",
}


def describe(members: parts.Members, step: Step) -> str:
    """Returns a line such as "remove 10.0.0.4:7000 (down for 300 s)"."""

    def name(node_id: str) -> str:
        peer = members.peers.get(node_id)
        return node_id if peer is None else peer.client_address

    text = _DESCRIPTIONS[step.kind].format(node=name(step.node_id), peer=name(step.peer_id))
    return f"{text} ({step.reason})" if step.reason else text


@component
class OpenStep:
    """Drives one agreed step. `cancel_reason` is set once the step should be cancelled.

    The step's node runs it. Before a shard with slots loses a member, its primary must approve. A REMOVE step
    has only that approval, and takes effect with the record that closes it.
    """

    _env: parts.Environment
    _members: parts.Members
    _messenger: Messenger
    _polling: Polling
    _observer: Observer
    step: Step
    _elected_ms: int

    def __post_init__(self) -> None:
        self.cancel_reason = ""
        self.is_interrupted = False
        self._opened_ms = self._env.now_ms
        self._cancelled_ms = 0
        self._sent: tuple[Request, int] | None = None
        # An earlier coordinator may still send commands for one lease after our election, and each command
        # stays valid for another lease.
        self._may_start_until_ms = self._elected_ms + 2 * _COORDINATOR_LEASE_WITH_DRIFT_MS

    def interrupt(self, reason: str) -> None:
        """Asks for a cancellation that is not the step's fault, so that it can be planned again at once."""
        self.cancel_reason, self.is_interrupted = self.cancel_reason or reason, True

    def advance(self, *, is_cancelled: bool) -> str | None:
        """Returns None while the step goes on, and then its error, which is "" for a success."""
        step = self.step
        if step.kind is StepKind.REMOVE:
            return self._advance_removal(is_cancelled=is_cancelled)
        result = self._result(step.node_id)
        if result is not None and result.outcome is not Outcome.RUNNING:
            return result.error and (self.cancel_reason or result.error)
        if is_cancelled:
            return self._advance_cancellation(has_started=result is not None)
        self.cancel_reason = self.cancel_reason or self._obstacle(has_started=result is not None)
        if not self.cancel_reason and result is None and self._is_approved():
            self._send(step.node_id, Request.RUN_APPROVED if self._needs_approval() else Request.RUN)
        return None

    def _advance_removal(self, *, is_cancelled: bool) -> str | None:
        peer = self._members.get(self.step.node_id)
        if peer is None:
            return ""
        if not peer.failed or peer.owned:
            return "the node is alive" if not peer.owned else "the node owns slots"
        if is_cancelled:
            return self.cancel_reason or CANCELLED
        if error := self._obstacle(has_started=False):
            return error
        # The node may have won a failover unnoticed, before the voters stored this step and began to refuse
        # it.
        return "" if self._is_approved() and not self._observer.is_failing_over() else None

    def _advance_cancellation(self, *, has_started: bool) -> str | None:
        """Waits until the node confirms that it has stopped. A silent node is given up on only when it would
        ignore any command that is still on its way.
        """
        node_id = self.step.node_id
        self._send(node_id, Request.CANCEL)
        self._cancelled_ms = self._cancelled_ms or self._env.now_ms
        if has_started and self.step.kind is StepKind.MOVE:
            # A committed migration waits for its target however long that takes, and must not hold up
            # repairs. The source reports that it is migrating, which keeps all other steps from starting.
            is_overdue = self._env.now_ms - self._cancelled_ms > COORDINATOR_LEASE_MS
            return (self.cancel_reason or CANCELLED) if is_overdue else None
        is_silent = self._is_gone(node_id) or self._polling.recent_report(node_id) is None
        if is_silent and self._env.now_ms > self._may_start_until_ms:
            return self.cancel_reason or "the node does not answer"
        return None

    def _obstacle(self, *, has_started: bool) -> str:
        step = self.step
        if step.kind is not StepKind.REMOVE and self._is_gone(step.node_id):
            return "the node has failed"
        if (step.kind in (StepKind.ATTACH, StepKind.MOVE) or self._needs_approval()) and self._is_gone(
            step.peer_id
        ):
            return "the other node has failed"
        approval = self._result(step.peer_id)
        if approval is not None and approval.outcome is Outcome.FAILED:
            return approval.error
        is_overdue = self._env.now_ms - self._opened_ms > START_TIMEOUT_MS
        return "it did not start in time" if is_overdue and not has_started else ""

    def _is_gone(self, node_id: str) -> bool:
        peer = self._members.peers.get(node_id)
        return peer is None or peer.failed

    def _needs_approval(self) -> bool:
        primary = self._members.peers.get(self.step.peer_id)
        return (
            self.step.kind in (StepKind.RELEASE, StepKind.REMOVE)
            and primary is not None
            and bool(primary.owned)
        )

    def _is_approved(self) -> bool:
        """Returns whether the step needs no approval or has it, and otherwise asks for it."""
        if not self._needs_approval():
            return True
        approval = self._result(self.step.peer_id)
        if approval is None:
            self._send(self.step.peer_id, Request.APPROVE)
        return approval is not None and approval.outcome is Outcome.DONE

    def _result(self, node_id: str) -> StepResult | None:
        report = self._polling.recent_report(node_id)
        if report is None or report.condition.step.number < self.step.number:
            return None
        if report.condition.step.number > self.step.number:
            # After a takeover, the newest surviving record can hold a step that was closed long ago.
            return StepResult(self.step.number, Outcome.FAILED, "the node has since taken a later step")
        return report.condition.step

    def _send(self, node_id: str, request: Request) -> None:
        now_ms, report = self._env.now_ms, self._polling.recent_report(node_id)
        # The participant checks the step against the shape, so it must have the current one.
        if report is None or report.condition.revision < self._polling.agreed.config.revision:
            return
        if self._sent is not None and self._sent[0] is request and now_ms < self._sent[1] + REPEAT_MS:
            return
        self._sent = request, now_ms
        if request is not Request.CANCEL:
            self._may_start_until_ms = max(
                self._may_start_until_ms, now_ms + _COORDINATOR_LEASE_WITH_DRIFT_MS
            )
        self._messenger.send(
            node_id, StepCommand(*self._messenger.header(), self.step, request, report.clock_ms)
        )
