"""Turns the cluster view and the members' reports into the planner's Snapshot."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from starling.cluster.core.autopilot.reporter import Reporter
from starling.cluster.core.autopilot.snapshot import Failure, Liveness, Member, Policy, Snapshot
from starling.cluster.core.coordination.polling import Polling
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_state import Shape, Step
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.gossip.slotset import ALL_SLOTS
from starling.protocol.values import component

BACKOFF_MS = 1000
"""How long no step is planned for a node whose step has failed. It doubles with each further failure."""
BACKOFF_MAX_MS = 60_000


@component
class Observer:
    """Each coordinator term gets a new instance. A member's report counts as current if the member had seen
    the record numbered `current_from`, or a later one.
    """

    _env: parts.Environment
    _members: parts.Members
    _voters: parts.Voters
    _management: parts.Management
    _polling: Polling
    _reporter: Reporter

    def __post_init__(self) -> None:
        self.current_from = 0
        self._is_down: dict[str, bool] = {}
        self._changed_ms = self._env.now_ms
        self._failures: dict[str, tuple[Failure, int, int]] = {}
        """By node id, the last failure, its time and the length of the backoff."""

    def step_ended(self, step: Step, error: str) -> None:
        last = self._failures.pop(step.node_id, None)
        if error:
            backoff_ms = BACKOFF_MS if last is None else min(2 * last[2], BACKOFF_MAX_MS)
            self._failures[step.node_id] = Failure(step, error), self._env.now_ms, backoff_ms

    def forget_failures(self) -> None:
        self._failures.clear()

    def snapshot(self) -> Snapshot:
        settings, record = self._env.settings, self._polling.record
        members = self.members()
        is_down = {each.node_id: each.liveness is Liveness.DOWN for each in members}
        # A removal is the coordinator's own doing, and does not unsettle the cluster.
        if not is_down.items() <= self._is_down.items():
            self._changed_ms = self._env.now_ms
        self._is_down = is_down
        self._failures = {key: each for key, each in self._failures.items() if key in is_down}
        failures = {
            node_id: failure
            for node_id, (failure, at_ms, backoff_ms) in self._failures.items()
            if self._env.now_ms < at_ms + backoff_ms
        }
        is_settled = self._env.now_ms - self._changed_ms >= settings.settle_ms and not self.is_failing_over()
        policy = Policy(settings.balance, settings.replace_after_ms, settings.required_replicas)
        return Snapshot(
            members, record.config, policy, is_settled, record.balancing, failures, record.spread.spread,
            self._spread_obstacle(), self._databases(),
        )  # fmt: skip

    def _spread_obstacle(self) -> str:
        """Goes by this node's own state, because a report could predate a migration."""
        if self._members.me.owned != ALL_SLOTS:
            return "the coordinator does not own all slots"
        if self._polling.record.step is not None:
            return "a step of the autopilot has not ended"
        if self._reporter.is_migrating:
            return "a slot migration has not ended"
        if self._reporter.is_importing:
            return "`starling import` has not finished"
        is_old = self._voters.is_converting
        return "the list of voters has yet to be converted after the upgrade" if is_old else ""

    def _databases(self) -> int:
        reports = filter(None, map(self._polling.last_report, self._members.ids))
        counts = filter(None, (each.condition.databases for each in reports))
        return min(counts, default=self._env.settings.databases)

    def is_failing_over(self) -> bool:
        """Returns whether some voter has voted to replace a node that we still take for a primary, or a
        former primary has yet to hand over its vote.
        """
        if self._voters.lag_behind_owners():
            return True
        voted_out = {
            node_id for report in self._polling.voter_reports() for node_id in report.witness.voted_out
        }
        return not voted_out.isdisjoint(self._members.primary_ids)

    def members(self) -> tuple[Member, ...]:
        peers = list(map(self._members.peers.peek, self._members.ids))
        alive = Counter(peer.machine for peer in peers if not peer.failed)
        return tuple(self._member(peer, peer.machine if alive[peer.machine] <= 1 else "") for peer in peers)

    def awaits_reports(self) -> bool:
        """Returns whether a member that seems alive has not reported its current state."""
        peers = map(self._members.peers.peek, self._members.ids)
        return any(not peer.failing and not self._is_current(peer) for peer in peers)

    def directives(self) -> dict[str, Shape | None]:
        """Returns the shape that each member's directives ask for, or None if it has not reported lately.
        Members that are FAIL are left out.
        """
        alive = (node_id for node_id in self._members.ids if not self._members.peers.peek(node_id).failed)
        reports = {node_id: self._polling.recent_report(node_id) for node_id in alive}
        return {key: None if each is None else each.condition.shape for key, each in reports.items()}

    def _is_current(self, peer: Peer) -> bool:
        report = self._polling.recent_report(peer.node_id)
        if report is None or report.number < self.current_from:
            return False
        return report.condition.claim_version == peer.claim_version

    def _member(self, peer: Peer, machine: str) -> Member:
        report = self._polling.last_report(peer.node_id)
        knows_growth = None if peer.capabilities is None else peer.supports(GROWTH)
        member = Member(
            peer.node_id,
            address=peer.client_address,
            machine=machine,
            shard_id=self._members.shard_id(peer),
            primary_id=(peer.primary_id or "") if peer.is_replica else "",
            slots=peer.owned.bit_count(),
            owned=peer.owned,
            no_failover=peer.no_failover or peer.health is not NodeHealth.OK,
            indexes=peer.indexes,
            priority=peer.priority,
            is_seed=peer.node_id in self._management.seed_ids,
            liveness=Liveness.DOWN if peer.failed else Liveness.UNSURE,
            down_ms=self._env.now_ms - peer.failed_since_ms if peer.failed else 0,
            knows_growth=peer is self._members.me or knows_growth,
            is_voter=peer.node_id in self._voters,
        )
        if report is None:
            return member
        condition = report.condition
        is_up = not (peer.failing or condition.busy_with) and self._is_current(peer)
        return replace(
            member,
            liveness=Liveness.UP if is_up else member.liveness,
            busy_with="" if peer.failing else condition.busy_with,
            zone=condition.zone,
            balance=condition.balance,
            ordinal=condition.ordinal - 1,
            attached_step=condition.attached_step,
            in_sync=condition.in_sync,
            is_migrating=condition.is_migrating,
            usage=report.usage,
        )
