"""Recognizes that this node runs on an old copy of its directory, and takes back what that copy lacks.

The files cannot show their age, because nodes.conf is rolled back with them. But the members remember what a
later process with this id has announced.

A copy is old if a reply has a later incarnation, config epoch or in-sync record than its nodes.conf. With
`appendfsync always`, probes also carry the position that the sender's AOF has reached, so the members can
expose even a copy that was made during the node's last run.

An old copy adopts the slots, config epoch and in-sync record that the node last had. It votes only in later
epochs, because it has forgotten its votes.
"""

from __future__ import annotations

from collections.abc import Collection

from starling.cluster.core.effects import DataDoubted
from starling.cluster.core.failover.voter_lists.old_list import OldList
from starling.cluster.core.failover.write_acks.in_sync import InSyncSets
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords, recency
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.data_state import DataState
from starling.protocol.gossip.identity import IdStatus
from starling.protocol.gossip.messages import ClaimFact, SyncRecord
from starling.protocol.gossip.slotset import without
from starling.protocol.position import DataReport, Position
from starling.protocol.values import component


@component
class OldCopy:
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _local_copy: parts.LocalCopy
    _roles: Roles
    _slots: Slots
    _records: SyncRecords
    _in_sync: InSyncSets
    _old_list: OldList

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._last_incarnation = self._me.incarnation
        """The incarnation from nodes.conf. If a member knows a higher one for our id, that file is old."""
        self._proven: Position | None = None
        self._was_replica = self._me.is_replica
        self._has_taken_over = False

    def took_over(self) -> None:
        """Notes a CLUSTER FAILOVER TAKEOVER. The operator has chosen this data, even if it turns out to be
        old.
        """
        self._has_taken_over = True

    def data_loaded(self, loaded: DataReport) -> None:
        self._proven = loaded.position if loaded.state is DataState.PROVEN else None

    def knows_later_run(self, status: IdStatus) -> bool:
        return status.member is not None and status.member.incarnation > self._last_incarnation

    def is_shown_by(self, status: IdStatus) -> bool:
        """Returns whether a member's answer shows that our files are old. A node saves these facts before it
        announces them, so current files cannot lack one that a member knows.
        """
        member, claim, record = status.member, status.claim, status.record
        if member is None or claim is None:
            return False
        if self.knows_later_run(status) or (claim.slots and claim.config_epoch > self._epochs.current):
            return True
        if record is not None and record.primary_id == member.node_id and self._is_news(record):
            return record.config_epoch >= self._me.config_epoch
        return self._knows_later_writes(status)

    def _knows_later_writes(self, status: IdStatus) -> bool:
        proven = self._proven
        # A higher offset under one of our earlier replication ids proves nothing, because a failover may have
        # discarded those writes.
        return bool(
            proven and status.saved_offset > proven.offset and status.saved_id not in dict(proven.ancestors)
        )

    def _is_news(self, record: SyncRecord) -> bool:
        known = self._records.about(self._me)
        return not self._me.is_replica and (known is None or recency(record) > recency(known))

    def doubt_data(self) -> None:
        """Keeps a replica from being elected, and makes a primary compare its data before it serves."""
        self._has_taken_over = False
        self._local_copy.doubt_data()
        self._roles.abandon_failover()
        if not self._me.is_replica:
            self._in_sync.abandon()
            self._local_copy.begin_comparing(self._local_copy.data.state)
            self._outbox.emit(DataDoubted(self._local_copy.data.state))

    def adopt(self, answers: Collection[IdStatus]) -> None:
        self._outbox.trace(
            "warning", "The members know a later state of this node. Its files may be an old copy."
        )
        self._epochs.see(max((each.epoch for each in answers), default=0))
        self._epochs.record_vote(self._epochs.current)  # The forgotten votes must not be cast again.
        self._epochs.voters_changed()
        if claims := [each.claim for each in answers if each.claim is not None]:
            self._resume(max(claims, key=lambda each: (each.version, each.config_epoch)))
        for each in answers:
            self._old_list.adopt(each.voters)
            # The voters refuse a record whose version is lower than that of the last one.
            if each.record and each.record.primary_id in self._members.peers and self._is_news(each.record):
                self._records.store(each.record)
        # Unless a member has seen how far our files had got, the later state may include writes.
        seen = [each for each in answers if each.saved_id]
        if not seen or any(map(self._knows_later_writes, seen)):
            self._local_copy.note_short_files()
        if not self._has_taken_over:
            self.doubt_data()
            return
        self._in_sync.abandon()
        if self._was_replica:  # Its takeover has used an epoch that the cluster may have passed.
            self._epochs.set_config_epoch(self._epochs.start())

    def _resume(self, claim: ClaimFact) -> None:
        """Claims the slots that the members know as ours. Announcing the copy's old claim would leave the
        newer slots without an owner, and no replica could take them over. Slots that we have lost since need
        no handling, because their owners have higher epochs.
        """
        me, slots = self._me, claim.slots
        epoch = (self._members.my_primary() or me).config_epoch
        if claim.config_epoch == epoch:
            slots = without(slots, self._slot_map.uncovered)  # An operator may be undoing ADDSLOTS.
        if slots and claim.config_epoch >= epoch:
            changed = me.claims | slots
            self._epochs.set_config_epoch(claim.config_epoch)
            self._roles.promote(slots, claim.shard_id)
            self._slots.take_over(changed)
