"""Makes a running primary hand over to a better replica, by a manual failover that loses no write.

It does so if it is sick (cluster-sick-failover), or if it has just won an election against a preferred
replica (ranking.py). Even without that directive, it does so once its votes and slot claims have waited a
node timeout for nodes.conf, if that save has failed, or if its disk fails under `appendfsync always`: Redis
would block or exit, and be failed over. It also does so if it builds the search indexes of its data, as after
a quick restart, and a replica has them built.

Three rules prevent flapping:
- A primary must be sick for a moment first, because a failed write may succeed when it is retried. That does
  not apply to a stuck script or a stalled disk, which have had their time, or to a disk that keeps the node
  from voting.
- A replica is asked only if it is not sick, and it and a majority of the voters can fsync (disk_check.py). So
  nothing moves, and no client is paused, while all nodes are sick or about to be.
- A node that was replaced while sick reports RECOVERING until it has been well for a probation period, which
  doubles with each relapse. Meanwhile it is only the last resort of a primary that is stuck, or that refuses
  writes and has not been replaced lately. Otherwise the fault may be one that follows the primary.
"""

from __future__ import annotations

from starling.cluster.core.failover.elections.candidate import Candidate
from starling.cluster.core.failover.elections.manual_status import ManualFailoverStatus
from starling.cluster.core.failover.elections.ranking import preference
from starling.cluster.core.failover.handover.disk_check import DiskCheck, can_elect_successor
from starling.cluster.core.failover.handover.manual import TIMEOUT_MS, ManualFailover
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import ReplicationStatus
from starling.cluster.core.state import parts
from starling.protocol.gossip.health import IndexState, NodeHealth
from starling.protocol.values import component

GRACE_MAX_MS = 2000
HAND_OVER_RETRY_MS = 500
DISK_LIMIT_MS = 500
"""The time limit for the disk check while this primary still accepts writes. It is short, because writes are
paused for as long as the election takes.
"""
DISK_LIMIT_MAX_MS = 20_000
DISK_RETRY_MS = 2000
BACKOFF_MAX_MS = 60_000
PROBATION_MS = 10_000
PROBATION_MAX_MS = 300_000
RELAPSE_MS = 2 * PROBATION_MAX_MS
"""A node that has been well for this long starts again with the shortest probation."""
AFTER_ELECTION_MS = 60_000
"""How long a winner waits for a preferred replica to sync. Later, a failover would come as a surprise."""
INDEX_GRACE_MS = 2000
"""A shorter build disturbs clients less than a hand-over would."""
_NEVER_MS = 1 << 62
_HANGS = (NodeHealth.SCRIPT_STUCK, NodeHealth.DISK_STALLED)
_REFUSES_WRITES = (NodeHealth.SAVE_FAILED, NodeHealth.AOF_FAILED)


@component
class StepDown:
    """Keeps this node's `health`, and starts the hand-overs."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _prober: Prober
    _candidate: Candidate
    _manual: ManualFailover
    _manual_status: ManualFailoverStatus

    def __post_init__(self) -> None:
        self._me = self._members.me
        self.disk_check = DiskCheck(self._env, self._outbox, self._members, self._voters)
        self._online: tuple[str, ...] = ()
        self._next_ms = self._backoff_ms = self._grace_ends_ms = 0
        self._last_sick_ms = self._probation_ms = self._loading_since_ms = 0
        self._is_on_probation = self._has_asked = self._has_save_failed = False

    def status_reported(self, status: ReplicationStatus) -> None:
        me, now_ms = self._me, self._env.now_ms
        if self._online != status.online_replicas:
            self.disk_check.end()  # The check might be waiting for a replica that is gone.
        self._online = status.online_replicas
        is_loading = status.indexes is IndexState.LOADING
        self._loading_since_ms = (self._loading_since_ms or now_ms) if is_loading else 0
        if is_loading and self._manual_status.is_pending:
            # Undo no operator's failover, and pause no clients again for a hand-over that has failed.
            self._loading_since_ms = _NEVER_MS
        self._has_save_failed &= not self._outbox.is_durable
        if self._has_asked and me.is_replica:
            self._has_asked, self._is_on_probation = False, True
            self._probation_ms = min(max(PROBATION_MS, 2 * self._probation_ms), PROBATION_MAX_MS)
        if status.health.is_sick and not me.health.is_sick:
            self._grace_ends_ms = now_ms + min(GRACE_MAX_MS, self._env.settings.node_timeout_ms // 2)
            if now_ms - self._last_sick_ms > RELAPSE_MS:
                self._probation_ms = self._backoff_ms = 0
        if status.health.is_sick or me.health.is_sick:
            self._last_sick_ms = now_ms
        elif now_ms - self._last_sick_ms >= max(self._probation_ms, TIMEOUT_MS):
            self._is_on_probation = self._has_asked = False
        if me.is_replica or status.health in _HANGS or self._is_config_stalled():
            self._grace_ends_ms = 0
        if me.is_replica:
            self._next_ms = self._backoff_ms = 0
        me.health = status.health or (NodeHealth.RECOVERING if self._is_on_probation else NodeHealth.OK)

    def config_save_failed(self) -> None:
        """Reacts to a disk error that keeps this node from voting, and from being elected."""
        # Hand over at once. Without our vote, one more failure could leave no majority for any election.
        self._grace_ends_ms = 0
        self._has_save_failed = True
        status = self._manual_status
        if self._me.is_replica and status.is_pending and not status.is_chosen:
            # Our vote for ourselves would keep the primary from renewing its read lease.
            self._outbox.trace(
                "warning", "Manual failover aborted: the cluster config file cannot be written."
            )
            self._manual.abandon()
            self._candidate.abandon()

    def deadline_ms(self) -> int | None:
        due_ms, repeat_ms = self._due_ms(), self.disk_check.repeat_deadline_ms()
        return due_ms if due_ms is None or repeat_ms is None else min(due_ms, repeat_ms)

    def _due_ms(self) -> int | None:
        has_reason = self._is_unfit() or self._passed_over() or self._lacks_indexes()
        if not (has_reason and self._slot_map.can_be_failed_over()) or self._local_copy.is_comparing_data:
            return None
        return max(self._env.now_ms, self._grace_ends_ms, self.disk_check.deadline_ms() or self._next_ms)

    def _is_unfit(self) -> bool:
        health, settings = self._me.health, self._env.settings
        hands_over = settings.sick_failover or (
            settings.disk_failover and health is not NodeHealth.SCRIPT_STUCK
        )
        return health.is_sick and (hands_over or self._has_save_failed or self._is_config_stalled())

    def _lacks_indexes(self) -> bool:
        return 0 < self._loading_since_ms <= self._env.now_ms - INDEX_GRACE_MS

    def _is_config_stalled(self) -> bool:
        return not self._outbox.is_durable and self._outbox.save_ms > self._env.settings.node_timeout_ms

    def _passed_over(self) -> frozenset[str]:
        ids, won_ms = self._candidate.passed_over
        return ids if self._env.now_ms < won_ms + AFTER_ELECTION_MS else frozenset()

    def tick(self) -> None:
        due_ms = self._due_ms()
        if due_ms is None:
            self.disk_check.end()
        if due_ms != self._env.now_ms:
            self.disk_check.tick()
            return
        electable = self.disk_check.end()
        self._next_ms = self._env.now_ms + HAND_OVER_RETRY_MS
        if self._manual_status.is_pending:
            # Each attempt pauses clients, so those that fail must become rare.
            self._next_ms = self._manual_status.ends_ms + self._backoff_ms
            self._backoff_ms = min(max(TIMEOUT_MS, 2 * self._backoff_ms), BACKOFF_MAX_MS)
            return
        replicas = list(filter(None, map(self._members.get, self._online)))
        successors = self._successors(replicas)
        if not (successors and can_elect_successor(self._members, self._voters, set(self._voters.ids))):
            self._prober.probe_all(replicas)  # The acks show when one has recovered.
        elif electable is None:
            self.disk_check.begin(successors, self._disk_limit_ms())
        elif electable:
            self._ask_best([each for each in successors if each in electable])
        else:
            self._next_ms = self._env.now_ms + DISK_RETRY_MS

    def _disk_limit_ms(self) -> int:
        """Returns the time limit for the disk check. The less this primary can still serve, the more a slow
        election is worth it.
        """
        health = self._me.health
        if health is NodeHealth.SCRIPT_STUCK:
            return DISK_LIMIT_MAX_MS
        limit_ms = TIMEOUT_MS // 2 if health in _REFUSES_WRITES else DISK_LIMIT_MS
        # If our own save hangs, accept slow disks too, as long as they are four times faster than ours.
        stalled_ms = self._outbox.save_ms if self._is_config_stalled() else 0
        return min(max(limit_ms, stalled_ms // 4), DISK_LIMIT_MAX_MS)

    def _successors(self, replicas: list[Peer]) -> list[Peer]:
        """Returns the replicas that may be asked, with the highest offset first."""
        better = sorted(filter(self._is_better, replicas), key=lambda each: -each.replication_offset)
        health = self._me.health
        is_urgent = health is NodeHealth.SCRIPT_STUCK or (
            health in _REFUSES_WRITES and not self._probation_ms
        )
        return [each for each in better if each.health is NodeHealth.OK] or (better if is_urgent else [])

    def _is_better(self, replica: Peer) -> bool:
        is_wanted = self._is_unfit() or replica.node_id in self._passed_over()
        is_wanted |= self._lacks_indexes() and replica.indexes is IndexState.BUILT
        is_ready = self._manual.is_eligible(replica) and not replica.is_loading
        return is_wanted and is_ready and preference(replica) < preference(self._me)

    def _ask_best(self, replicas: list[Peer]) -> None:
        health = self._me.health
        if (successor := self._manual.ask_best(replicas)) is not None:
            self._has_asked = health.is_sick
            reason = "it has built the search indexes" if self._lacks_indexes() else "of replica-priority"
            reason = f"this node is sick ({health.label})" if health.is_sick else reason
            self._outbox.trace(
                "warning", f"Asking replica {successor.node_id} to take over, because {reason}."
            )
