"""Makes a running primary hand over to a better replica, by a manual failover that loses no write.

It does so if it is sick (cluster-sick-failover), or if it has just won an election against a preferred
replica (ranking.py). Three rules prevent flapping:
- A primary must be sick for a moment first, because a failed write may succeed when it is retried.
- Only a healthy replica is asked, and only if it and a majority of the voters can fsync (disk_check.py). So
  nothing moves, and no client is paused, while all nodes are sick or about to be.
- A node that was replaced while sick reports RECOVERING, and is not asked, until it has been well for a
  probation period. That period doubles with each relapse.
"""

from __future__ import annotations

from starling.cluster.core.failover.candidate import Candidate, ManualFailoverStatus
from starling.cluster.core.failover.disk_check import DiskCheck
from starling.cluster.core.failover.manual import TIMEOUT_MS, ManualFailover
from starling.cluster.core.failover.ranking import preference
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import ReplicationStatus
from starling.cluster.core.state import State
from starling.protocol.gossip.health import NodeHealth

GRACE_MAX_MS = 2000
HAND_OVER_RETRY_MS = 500
DISK_POLL_MS = 20
DISK_LIMIT_MS = 500
"""How long the others' fsyncs may take while this primary still accepts writes. A hand-over pauses them."""
DISK_RETRY_MS = 2000
BACKOFF_MAX_MS = 60_000
PROBATION_MS = 10_000
PROBATION_MAX_MS = 300_000
RELAPSE_MS = 2 * PROBATION_MAX_MS
"""A node that has been well for this long starts again with the shortest probation."""
AFTER_ELECTION_MS = 60_000
"""How long a winner waits for a preferred replica to sync. Later, a failover would come as a surprise."""
_REFUSES_WRITES = (NodeHealth.SAVE_FAILED, NodeHealth.AOF_FAILED, NodeHealth.SCRIPT_STUCK)


class StepDown:
    """Keeps this node's `health`, and starts the hand-overs."""

    def __init__(
        self,
        state: State,
        prober: Prober,
        candidate: Candidate,
        manual: ManualFailover,
        manual_status: ManualFailoverStatus,
    ) -> None:
        self._state = state
        self._prober = prober
        self._candidate = candidate
        self._manual = manual
        self._manual_status = manual_status
        self.disk_check = DiskCheck(state)
        self._online: tuple[str, ...] = ()
        self._next_ms = self._backoff_ms = 0
        self._last_sick_ms = self._probation_ms = 0
        self._is_on_probation = self._has_asked = False

    def status_reported(self, status: ReplicationStatus) -> None:
        state, me, now_ms = self._state, self._state.me, self._state.now_ms
        self._online = status.online_replicas
        if self._has_asked and me.is_replica:
            self._has_asked, self._is_on_probation = False, True
            self._probation_ms = min(max(PROBATION_MS, 2 * self._probation_ms), PROBATION_MAX_MS)
        if status.health.is_sick and not me.health.is_sick:
            # A stuck script has had its time already.
            if status.health is not NodeHealth.SCRIPT_STUCK:
                grace_ms = min(GRACE_MAX_MS, state.settings.node_timeout_ms // 2)
                self._next_ms = max(self._next_ms, now_ms + grace_ms)
            if now_ms - self._last_sick_ms > RELAPSE_MS:
                self._probation_ms = self._backoff_ms = 0
        if status.health.is_sick or me.health.is_sick:
            self._last_sick_ms = now_ms
        elif now_ms - self._last_sick_ms >= max(self._probation_ms, TIMEOUT_MS):
            self._is_on_probation = self._has_asked = False
        if me.is_replica:
            self._next_ms = self._backoff_ms = 0
        me.health = status.health or (NodeHealth.RECOVERING if self._is_on_probation else NodeHealth.OK)

    def deadline_ms(self) -> int | None:
        state = self._state
        is_due = (self._is_unfit() or self._passed_over()) and state.can_be_failed_over()
        return max(state.now_ms, self._next_ms) if is_due and not state.is_comparing_data else None

    def _is_unfit(self) -> bool:
        return self._state.settings.sick_failover and self._state.me.health.is_sick

    def _passed_over(self) -> frozenset[str]:
        ids, won_ms = self._candidate.passed_over
        return ids if self._state.now_ms < won_ms + AFTER_ELECTION_MS else frozenset()

    def tick(self) -> None:
        state = self._state
        due_ms = self.deadline_ms()
        if due_ms is None:
            self.disk_check.end()
        if due_ms != state.now_ms:
            return
        self._next_ms = state.now_ms + HAND_OVER_RETRY_MS
        if self._manual_status.ends_ms is not None:
            # Each attempt pauses clients, so those that fail must become rare.
            self._next_ms = self._manual_status.ends_ms + self._backoff_ms
            self._backoff_ms = min(max(TIMEOUT_MS, 2 * self._backoff_ms), BACKOFF_MAX_MS)
            return
        replicas = list(filter(None, map(state.member, self._online)))
        better = sorted(filter(self._is_better, replicas), key=lambda each: -each.replication_offset)
        better = [each for each in better if each.health is NodeHealth.OK] or better
        if not (better and self._is_majority(set(state.voters.ids))):
            self._prober.probe_all(replicas)  # The acks show when one has recovered.
            return
        is_stuck = state.me.health is NodeHealth.SCRIPT_STUCK
        successor = self._manual.ask_best(better if is_stuck else self._with_working_disks(better))
        if successor is None:
            return
        self._has_asked = state.me.health.is_sick
        reason = f"this node is sick ({state.me.health.label})" if self._has_asked else "of replica-priority"
        state.trace("warning", f"Asking replica {successor.node_id} to take over, because {reason}.")

    def _with_working_disks(self, replicas: list[Peer]) -> list[Peer]:
        """Advances the disk check. Once it has ended, returns those that could be elected quickly."""
        state, check = self._state, self.disk_check
        if check.ends_ms is None or state.now_ms > check.ends_ms + DISK_LIMIT_MS:
            refuses_writes = state.me.health in _REFUSES_WRITES
            members = [each for each in (*replicas, *state.voters.peers) if not each.failing]
            check.begin(members, TIMEOUT_MS // 2 if refuses_writes else DISK_LIMIT_MS)
            state.save(durable=True)  # Our own vote needs the same proof.
        assert check.ends_ms is not None
        can_vote = state.is_durable
        has_majority = self._is_majority(check.passed | {state.me.node_id} if can_vote else check.passed)
        passed = [each for each in replicas if each.node_id in check.passed and has_majority]
        has_best = min(map(preference, replicas)) in map(preference, passed)
        if not has_best and state.now_ms < check.ends_ms:
            self._next_ms = state.now_ms + DISK_POLL_MS
            return []
        check.end()
        if not passed:
            self._next_ms = state.now_ms + DISK_RETRY_MS
        return passed

    def _is_better(self, replica: Peer) -> bool:
        is_wanted = self._is_unfit() or replica.node_id in self._passed_over()
        # A replica on probation cannot be worse than a primary that accepts no write. But if we have been
        # replaced before too, the disk fault may follow the primary.
        health = self._state.me.health
        is_urgent = health is NodeHealth.SCRIPT_STUCK or (
            health in _REFUSES_WRITES and not self._probation_ms
        )
        is_well = (is_urgent or replica.health is NodeHealth.OK) and not replica.is_loading
        is_well = is_well and self._manual.is_eligible(replica)
        return is_wanted and is_well and preference(replica) < preference(self._state.me)

    def _is_majority(self, ids: set[str]) -> bool:
        """Returns whether these are enough voters. In a sharded cluster with write acks, we cannot vote."""
        state, voters = self._state, self._state.voters
        absent = {*voters.failing_ids}
        if state.settings.write_acks and voters.listed is None and voters.include_me:
            absent.add(state.me.node_id)
        return len(ids.intersection(voters.ids) - absent) >= voters.quorum
