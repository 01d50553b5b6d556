"""The primary's side of cluster-write-acks: agreeing on its in-sync replicas.

With cluster-write-acks, a write is acknowledged only once the *in-sync* replicas have it, and only they may
be elected. The server proposes that list (ProposeInSync). This module gets a majority of the voters, the
primaries that own slots, to store it as a record (sync_records.py). Until they have, a voter may go by either
the old list or the new one, so writes wait for the replicas of both.
A newly promoted primary starts with no agreed list, and a new epoch repeats the proposal.
"""

from __future__ import annotations

from starling.cluster.core.effects import InSyncChanged
from starling.cluster.core.failover.write_acks.read_lease import ReadLease
from starling.cluster.core.failover.write_acks.reelection import Reelection
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import REPEAT_MS, QuorumRequest, VotedOut
from starling.cluster.core.server_reports import ReplicaReported
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import (
    REPLICA_LEASE_STEP,
    InSync,
    InSyncAck,
    SyncRecord,
)
from starling.protocol.values import component

REMIND_MS = 1000


@component
class InSyncSets:
    """Gets a majority of the primaries to store which of this primary's replicas have every acknowledged
    write.

    `agreed` is the list of replicas that a majority has stored, or None before the first agreement.
    `proposed` is the list sent last, and equals `agreed` when no proposal is pending.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _votes: parts.Votes
    _promises: parts.Promises
    _local_copy: parts.LocalCopy
    _records: SyncRecords
    _lease: ReadLease
    _reelection: Reelection

    def __post_init__(self) -> None:
        self._me = self._members.me
        self.agreed: tuple[str, ...] | None = None
        self.proposed: tuple[str, ...] | None = None
        self._record: SyncRecord | None = None
        self._request: QuorumRequest[tuple[int, VotedOut]] = QuorumRequest(
            self._env, self._outbox, self._voters
        )
        """Has the voters that have stored `_record`, each with the time of its ack."""
        self._agreed_replica_lease = self._is_sole = False
        self._old_leases_ended = False
        """Whether the shard's earlier primaries are known to serve no more reads, or will once we propose."""
        self._retry_ms: int | None = None
        """When the server is to repeat a proposal that came too soon after our promotion."""

    # Agreement

    def propose(self, members: tuple[str, ...], replication_id: str) -> None:
        """Asks the slot-owning primaries to store `members` as the replicas that have every acknowledged
        write.

        Does nothing while an earlier proposal is still waiting for a majority.
        """
        if (
            self._slot_map.can_be_failed_over()
            and not self.is_proposing()
            and not self._local_copy.is_comparing_data
        ):
            self._local_copy.note_served(replication_id)
            self._propose(members)

    def is_proposing(self) -> bool:
        """Returns whether our latest list of in-sync replicas has yet to be stored by a majority of
        primaries.
        """
        return self._record is not None and (
            self.proposed != self.agreed or self._record.has_replica_lease != self._agreed_replica_lease
        )

    def _propose(self, members: tuple[str, ...]) -> None:
        me = self._me
        if self._record is None:
            ends_ms = self._promises.replica_lease_ends_ms()
            if self._env.now_ms < ends_ms and not self._is_sole_primary():
                self._retry_ms = ends_ms
                return
            self._old_leases_ended = self._promises.take_succession()
        elif self._reelection.won_epoch > self._record.config_epoch:
            # A replica may have won an election before our re-election. Voters may go by its record until
            # they have our next one, so nothing counts as agreed.
            self.agreed = None
        if self.agreed is None:
            self._local_copy.keep_in_sync(tuple(sorted(self.holders())))
        known = self._votes.records.get(me.node_id)
        version, fence = (known.version, known.vote_fence) if known is not None else (0, 0)
        step = REPLICA_LEASE_STEP if self._wants_replica_lease(members) else 1
        self._record = SyncRecord(me.node_id, me.config_epoch, (version // step + 1) * step, fence, members)
        self._lease.follow(self._record, is_agreed=False)
        self.proposed = members
        self._request.restart()
        self._records.store(self._record)
        self._send()
        self._count()

    def _wants_replica_lease(self, members: tuple[str, ...]) -> bool:
        # Our successor waits only for our own lease, so our predecessor's must be over.
        return self._old_leases_ended and self._lease.may_rely_on(members)

    def _send(self) -> None:
        assert self._record is not None
        self._is_sole = not self._old_leases_ended and self._is_sole_primary()
        message = InSync(
            *self._outbox.header(),
            self._record,
            is_sole_primary=self._is_sole,
            old_leases_ended=self._old_leases_ended,
        )
        # Until there is agreement, ask every voter again. Its last ack may have disqualified another voter
        # because of a failover vote that has been withdrawn since.
        settled, repeat_ms = ({}, REPEAT_MS) if self.is_proposing() else (self._request.answers, REMIND_MS)
        for voter in self._request.next_round(skip={self._me.node_id, *settled}, repeat_ms=repeat_ms):
            self._outbox.send(voter, message)

    def _is_sole_primary(self) -> bool:
        """Returns whether every earlier primary of this shard has stepped down, so that none can still serve
        reads under a lease. Takes O(members).

        A node can have served reads only if a majority stored its in-sync record, which the votes for us then
        carried. Our view of such a node's role may be old, unless it shows the node replicating from us.
        """
        me = self._me
        for peer in map(self._members.peers.peek, self._members.ids):
            if peer.node_id == me.node_id or peer.primary_id == me.node_id:
                continue
            may_have_served = not peer.is_replica or peer.node_id in self._votes.records
            if peer.claims & me.owned or (may_have_served and self._members.same_shard(peer, me)):
                return False
        return True

    def receive_ack(self, source: Peer, message: InSyncAck) -> None:
        """Counts another primary's confirmation that it has stored our list of in-sync replicas.

        If it refused because it has voted to replace us, the epoch of that vote is remembered.
        """
        record = self._record
        if record is None or (message.config_epoch, message.version) != (record.config_epoch, record.version):
            return
        if message.stored:
            self._request.record(source.node_id, (self._env.now_ms, message.voted_out))
            self._count()
        else:
            self._reelection.note_fence(message.vote_fence)

    def _count(self) -> None:
        outbox, voters = self._outbox, self._voters
        since_ms = self._env.now_ms - self._env.settings.election_ms
        stored_by = {
            node_id: voted_out
            for node_id, (at_ms, voted_out) in self._request.answers.items()
            if at_ms > since_ms
        }
        replaced = voters.replaced({*self._records.voted_out()}.union(*stored_by.values()))
        is_on_disk = outbox.is_durable or bool(stored_by)  # The request has waited for our fsync.
        if is_on_disk and self._records.counts_own_vote(
            may_skip_lease=self._old_leases_ended or self._is_sole
        ):
            stored_by[self._me.node_id] = ()
        is_enough = voters.is_majority(dict.fromkeys(stored_by.keys() - replaced, ())) or (
            self._me.node_id in stored_by and voters.need_my_vote()
        )
        if self._record is None or not is_enough:
            return
        self._agreed_replica_lease, self._old_leases_ended = self._record.has_replica_lease, True
        self._lease.follow(self._record, is_agreed=True)
        if self._env.settings.acks_alone and self.proposed == (self._me.node_id,):
            self._local_copy.forget_in_sync()  # No earlier, since the voters could still elect them.
        if self.agreed != self.proposed:
            self.agreed = self.proposed
            if self.agreed != (self._me.node_id,):
                self._local_copy.keep_in_sync(self.agreed or ())
            outbox.trace("notice", f"Agreed in-sync set: {', '.join(self.agreed or ()) or 'none'}")
            outbox.emit(InSyncChanged())
        # A primary that has been replaced gets no agreement, and its files do not matter.
        if self._local_copy.is_short and self._local_copy.acts_as_primary:
            self._local_copy.note_lost_writes(self._me.node_id)

    def config_saved(self) -> None:
        if self.is_proposing():
            self._count()
        if self._env.settings.write_acks:
            self._outbox.emit(InSyncChanged())

    def voters_changed(self) -> None:
        self._request.restart()

    # Timers

    def deadline_ms(self) -> int | None:
        if self._record is None:
            return self._retry_ms
        is_current = self._slot_map.can_be_failed_over() and not self._is_outdated(self._record)
        return max(self._env.now_ms, self._request.due_ms) if is_current else self._env.now_ms

    def _is_outdated(self, record: SyncRecord) -> bool:
        """Returns whether to propose the same replicas again, for a new epoch or for the other read lease."""
        if record.config_epoch != self._me.config_epoch:
            return True
        return (
            not self.is_proposing() and self._wants_replica_lease(record.members) != record.has_replica_lease
        )

    def tick(self) -> None:
        record = self._record
        if self._retry_ms is not None and self._env.now_ms >= self._retry_ms:
            self._retry_ms = None
            self._outbox.emit(InSyncChanged())
        if record is None:
            return
        if not self._slot_map.can_be_failed_over():
            self.abandon()
        elif self._is_outdated(record):
            self._propose(record.members)
        elif self._request.is_due:
            self._send()
            self._count()
            if self.is_proposing() and (
                self._reelection.fenced_at > record.config_epoch or self._has_inherited_fence()
            ):
                self._reelection.start_soon()

    def abandon(self) -> None:
        self._record = self.agreed = self.proposed = None
        self._lease.give_up()
        self._reelection.abandon()
        self._outbox.emit(InSyncChanged())

    def _has_inherited_fence(self) -> bool:
        return self._voters.hand_over_state and self._records.has_voted_against(self._me)

    # After a restart (restart.py)

    def holders(self) -> set[str]:
        """Returns the ids of the other nodes that have every write acknowledged by this shard, according to
        the last stored list of in-sync replicas.
        """
        record = self._records.about(self._me)
        if record is None or not record.members:
            return set()
        me = self._me.node_id
        # While the record names only this node, the previous set has every write, unless `auto` has begun to
        # acknowledge them alone.
        return {record.primary_id, *record.members} - {me} or {*self._local_copy.last_in_sync} - {me}

    def is_only_copy(self) -> bool:
        """Returns whether no other node is known to have every acknowledged write."""
        record = self._records.about(self._me)
        return record is not None and bool(record.members) and not self.holders()

    def replica_reported(self, report: ReplicaReported) -> None:
        if report.data.state.is_complete and self._local_copy.is_short and report.node_id in self.holders():
            self._local_copy.note_complete_replica()

    def allow_election_of(self, successor_id: str) -> None:
        """Asks the other primaries to record the replica `successor_id` as in sync, so that they may vote for
        it.

        A restarted primary calls this before asking that replica to take over. The list of in-sync replicas
        that the primary sent before its restart may never have arrived.
        """
        if self._local_copy.is_short:
            self._local_copy.note_lost_writes(successor_id)
        record = self._records.about(self._me)
        if record is not None and record.members and successor_id not in (self.proposed or ()):
            self._propose(tuple(sorted({successor_id, *self.holders()})))
