"""CLUSTER FAILOVER: a replica takes over from its primary at an administrator's request.

By default the replica asks its primary to pause writes, and the primary replies with its replication offset.
Once the replica has reached that offset no write can be lost, and it runs an election although the primary is
not FAIL. FORCE skips the primary, which may be dead. TAKEOVER skips the voters too and takes a config epoch
without agreement. If the failover is not done within TIMEOUT_MS, both nodes resume their roles. FORCE
relies on no pause, so it also waits for slow disks.

A primary that is shutting down or sick asks its best replica to start the default failover. It only sends
the request, so a lost, duplicated or late request affects only when the replica takes over, and never loses
data.

Any member may send the owner of slot 0 the same request, to make it choose a replica. Some
clients send SENTINEL FAILOVER to all nodes at once, and only the primary can turn that into one failover.
"""

from __future__ import annotations

from starling.cluster.core.admin_commands import CommandRefused, HandOver
from starling.cluster.core.effects import PauseWrites
from starling.cluster.core.failover.elections.candidate import Candidate
from starling.cluster.core.failover.elections.manual_status import (
    ManualEvent,
    ManualFailoverStatus,
    ManualPhase,
)
from starling.cluster.core.failover.elections.ranking import preference
from starling.cluster.core.failover.write_acks.in_sync import InSyncSets
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.myself.config_epoch import ConfigEpoch
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import REPEAT_MS
from starling.cluster.core.state import parts
from starling.protocol.data_state import DataState
from starling.protocol.gossip.messages import PausedOffset, PauseRequest, TakeOverRequest
from starling.protocol.values import component

TIMEOUT_MS = 5000
PAUSE_FACTOR = 2
CATCH_UP_MS = 10
LAST_ACKS_MS = 1500
"""How long a paused primary waits for the acks of its other replicas. When it is demoted, the replies that
still wait for acks fail, although the successor has their writes. A client would then never get an element
that it has popped.
"""
SILENT_MS = 300
AVOID_MS = 120_000
"""How long other replicas are preferred to one whose failover has timed out."""
_FLAWS = {
    DataState.DIVERGED: "could not apply a replicated command, please use CLUSTER FAILOVER FORCE",
    DataState.DAMAGED: "has damaged or edited data, please use CLUSTER FAILOVER TAKEOVER",
}


@component
class ManualFailover:
    """Implements both the replica's and the primary's side of a manual failover."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _status: ManualFailoverStatus
    _candidate: Candidate
    _config_epoch: ConfigEpoch
    _in_sync: InSyncSets
    _prober: Prober

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._next_ms = 0
        self._planned = (0, 0)
        """The primary's config epoch at the last planned failover, and when that failover times out."""
        # The replica's side
        self._primary_offset: int | None = None
        self._earlier_pause_ends_ms = 0
        self._began_ms = 0
        # The primary's side
        self._replica_id = ""
        self._paused_status = self._paused_ms = 0
        self._timed_out = "", 0

    def replace_restarted_primary(self) -> None:
        """Starts a forced failover because our primary has restarted with older data and asked us to take
        over.

        A failover that is already under way continues. Raises CommandRefused if none can start.
        """
        if not self._status.can_start:
            self.start("FORCE")
        self._status.is_chosen = True

    def start(self, mode: str) -> None:
        """Runs CLUSTER FAILOVER with `mode` "", "FORCE" or "TAKEOVER". Raises CommandRefused."""
        primary = self._members.my_primary()
        if not self._me.is_replica:
            raise CommandRefused("ERR You should send CLUSTER FAILOVER to a replica")
        if primary is None:
            raise CommandRefused("ERR I'm a replica but my master is unknown to me")
        if not mode and (primary.failed or not primary.reachable):
            raise CommandRefused("ERR Master is down or failed, please use CLUSTER FAILOVER FORCE")
        if not mode and (flaw := _FLAWS.get(self._local_copy.data.state)):
            raise CommandRefused(f"ERR This replica {flaw}")
        self.abandon()
        if mode == "TAKEOVER":
            self._outbox.trace("warning", "Taking over the master (user request).")
            self._config_epoch.take_above(primary)
            # An override does not wait a node timeout for the reads of a primary that is most likely dead.
            skips_lease = self._env.settings.acks_alone
            self._candidate.take_over(primary, self._me.config_epoch, succeeds_replica_lease=skips_lease)
            return
        self._begin(forced=mode == "FORCE")
        self._outbox.trace("warning", f"{'Forced' if mode else 'Manual'} failover user request accepted.")

    def _begin(self, *, forced: bool = False) -> None:
        self._status.ends_ms = self._env.now_ms + TIMEOUT_MS
        self._next_ms = self._env.now_ms
        self._status.apply(ManualEvent.FORCE if forced else ManualEvent.START)
        self._began_ms = self._env.now_ms
        primary = self._members.my_primary()
        if not forced and primary is not None:
            if self._env.now_ms < self._earlier_pause_ends_ms:
                # Send this request over TCP too. If it were lost, an offset meant for the previous attempt
                # would look like its answer, and we would stop repeating it.
                self._outbox.send(primary, PauseRequest(*self._outbox.header()), reliable=True)
            self._earlier_pause_ends_ms = self._env.now_ms + TIMEOUT_MS * PAUSE_FACTOR

    def hand_over(self, command: HandOver) -> None:
        """Asks a replica to take over from this primary, which is shutting down. Raises CommandRefused."""
        members = self._members
        replicas = [members.peers[node_id] for node_id in command.replica_ids if node_id in members.peers]
        if self._me.is_replica or self.ask_best(replicas) is None:
            raise CommandRefused("ERR No replica can take over")

    def ask_best(self, replicas: list[Peer]) -> Peer | None:
        """Asks the best eligible replica to take over, the first among equals, and returns it."""
        successor = min(filter(self.is_eligible, replicas), key=self._sort_key, default=None)
        if successor is not None:
            self._outbox.send(successor, TakeOverRequest(*self._outbox.header()))
            self._prober.probe(successor, keeps_retry=True)
        return successor

    def _sort_key(self, replica: Peer) -> tuple[bool, bool, tuple[bool, int, int]]:
        """Ranks a replica last if it is silent or its last failover has timed out. Otherwise a preferred
        replica that hangs or cannot catch up would use up every attempt.
        """
        now_ms = self._env.now_ms
        is_silent = replica.link_down or 0 < replica.ping_sent_ms < now_ms - SILENT_MS
        node_id, at_ms = self._timed_out
        return is_silent, replica.node_id == node_id and now_ms < at_ms + AVOID_MS, preference(replica)

    def plan(self) -> None:
        """Starts a failover to the best replica, of the home shard, on any node. Raises
        CommandRefused.
        """
        slot_map, members = self._slot_map, self._members
        primary = slot_map.owners[0]
        if primary is None or primary.seems_down() or not slot_map.is_ok:
            raise CommandRefused("NOGOODSLAVE A planned failover needs the primary and a majority of voters")
        epoch, ends_ms = self._planned
        if self._status.is_pending or (epoch == primary.config_epoch and self._env.now_ms < ends_ms):
            raise CommandRefused("INPROG Failover already in progress")
        replicas = [
            each
            for each in members.replicas_of(primary.node_id)
            if not (each.failing or each.no_failover or each.is_loading or each.health.is_sick)
            and not each.link_down
            and (primary is not self._me or self.is_eligible(each))
        ]
        if not replicas:
            raise CommandRefused("NOGOODSLAVE No suitable replica to promote")
        self._planned = primary.config_epoch, self._env.now_ms + TIMEOUT_MS
        best = min(replicas, key=lambda each: (self._sort_key(each), -each.replication_offset))
        request = TakeOverRequest(*self._outbox.header())
        self._outbox.send(best if primary is self._me else primary, request, reliable=True)

    def is_eligible(self, replica: Peer) -> bool:
        """Returns whether `replica` is a reachable, healthy replica of ours that allows failover. With
        cluster-write-acks it must also be listed as having every acknowledged write.
        """
        is_our_replica = replica.primary_id == self._me.node_id
        in_sync = self._in_sync.agreed if self._env.settings.write_acks else None
        is_trusted = in_sync is None or replica.node_id in in_sync
        is_fit = not (replica.failing or replica.no_failover or replica.health.is_sick)
        return is_our_replica and is_trusted and is_fit

    def receive_take_over_request(self, source: Peer, message: TakeOverRequest) -> None:
        me = self._me
        # A request from before this node's promotion was meant for its predecessor.
        if self._slot_map.owners[0] is me and message.epoch >= me.config_epoch:
            try:
                self.plan()
            except CommandRefused as refusal:
                self._outbox.trace("notice", f"Ignoring the failover request of {source.node_id}: {refusal}")
            return
        if (
            source is not self._members.my_primary()
            or self._status.is_pending
            or self._local_copy.data.state in _FLAWS
        ):
            return
        if me.health.is_sick or me.no_failover:
            return  # The primary does not know yet that this replica is unfit.
        self._begin()
        self._outbox.trace("warning", "Manual failover primary request accepted.")

    def abandon(self) -> None:
        """Ends the manual failover, whether or not it succeeded. A primary that paused writes resumes
        them.
        """
        if self._status.phase is ManualPhase.PAUSED:
            self._outbox.emit(PauseWrites(0))
        self._end()

    def _end(self) -> None:
        self._status.apply(ManualEvent.END)
        self._status.is_chosen, self._primary_offset, self._replica_id = False, None, ""

    def deadline_ms(self) -> int | None:
        if not self._status.is_pending:
            return None
        return self._status.ends_ms if self._status.can_start else min(self._status.ends_ms, self._next_ms)

    def tick(self) -> None:
        if not self._status.is_pending:
            return
        if self._status.phase is ManualPhase.FORCED:
            # Recompute the deadline, because the election's own saves may be the first sign of slow disks.
            allowance_ms = max(self._outbox.disk_allowance_ms, self._candidate.timer.missed_vote_ms)
            self._status.ends_ms = self._began_ms + TIMEOUT_MS + allowance_ms
        if self._env.now_ms >= self._status.ends_ms:
            self._outbox.trace("warning", "Manual failover timed out.")
            self._timed_out = self._replica_id, self._env.now_ms
            self.abandon()
            self._candidate.abandon()
            return
        if self._status.phase is ManualPhase.PAUSED:
            self._send_offset()
        elif not self._status.can_start:
            self._catch_up()
        primary = self._members.my_primary()
        if primary is not None and primary.failed and not self._status.can_start:
            # The primary will not send its offset, and the automatic election must not wait for that.
            self._outbox.trace("warning", "Manual failover aborted: the master has failed.")
            self.abandon()

    def _catch_up(self) -> None:
        now_ms, outbox = self._env.now_ms, self._outbox
        primary = self._members.my_primary()
        if self._primary_offset is not None and self._local_copy.offset >= self._primary_offset:
            outbox.trace("warning", "All master replication stream processed, manual failover can start.")
            self._status.apply(ManualEvent.REACH_OFFSET)
        elif now_ms >= self._next_ms:
            # Once the offset is known the primary has paused writes, so check more often to keep the pause
            # short.
            self._next_ms = now_ms + (REPEAT_MS if self._primary_offset is None else CATCH_UP_MS)
            if primary is not None and self._primary_offset is None:
                outbox.send(primary, PauseRequest(*outbox.header()))

    def _send_offset(self) -> None:
        """Sends this primary's replication offset to the replica that asked for the manual failover.

        Nothing is sent until the server has reported an offset taken after writes were paused. An earlier
        offset could miss writes.
        """
        replica = self._members.get(self._replica_id)
        if self._env.now_ms < self._next_ms:
            return
        self._next_ms = self._env.now_ms + REPEAT_MS
        if replica is None or self._local_copy.status_number <= self._paused_status:
            return
        awaits_acks = self._local_copy.awaits_acks and self._env.now_ms < self._paused_ms + LAST_ACKS_MS
        # The successor must get the DEL of a running MIGRATE, or both shards would have its keys.
        if awaits_acks or self._local_copy.is_migrating_keys:
            self._next_ms = self._env.now_ms + CATCH_UP_MS
            return
        self._outbox.send(replica, PausedOffset(*self._outbox.header(), self._local_copy.offset))

    def receive_pause_request(self, source: Peer) -> None:
        if self._me.is_replica or source.primary_id != self._me.node_id:
            return
        if self._replica_id == source.node_id:
            # This may be a new attempt, which can win for TIMEOUT_MS more with the offset that it is sent.
            self._status.ends_ms = self._env.now_ms + TIMEOUT_MS
            if self._env.now_ms >= self._paused_ms + TIMEOUT_MS // 2:
                self._pause()
            return
        # Keep writes paused while switching to this replica. The one that asked earlier may still win, and
        # would lack any new writes.
        self._end()
        self._status.apply(ManualEvent.PAUSE)
        self._status.ends_ms = self._env.now_ms + TIMEOUT_MS
        self._replica_id = source.node_id
        self._paused_status = self._local_copy.status_number
        self._next_ms = self._env.now_ms
        self._outbox.trace("warning", f"Manual failover requested by replica {source.node_id}.")
        self._pause()

    def _pause(self) -> None:
        self._paused_ms = self._env.now_ms
        self._outbox.emit(PauseWrites(self._paused_ms + TIMEOUT_MS * PAUSE_FACTOR))

    def receive_offset(self, source: Peer, message: PausedOffset) -> None:
        if source is self._members.my_primary() and self._status.is_pending and self._primary_offset is None:
            self._status.apply(ManualEvent.RECEIVE_OFFSET)
            self._primary_offset = message.offset
            self._next_ms = self._env.now_ms
            self._outbox.trace(
                "warning", f"Received replication offset for paused master manual failover: {message.offset}"
            )
