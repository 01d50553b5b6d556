"""Decides whether this replica should replace its primary, and whether its data allows that."""

from __future__ import annotations

from starling.cluster.core.effects import DataChosen
from starling.cluster.core.failover.elections.manual_status import ManualFailoverStatus
from starling.cluster.core.failover.elections.obstacles import LOG_TEXTS, Obstacle, data_obstacle
from starling.cluster.core.failover.elections.restored import awaits_better_data
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.data_state import DataState
from starling.protocol.gossip.messages import SyncRecord
from starling.protocol.values import component


@component
class Eligibility:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _manual: ManualFailoverStatus

    def __post_init__(self) -> None:
        self._refusal = ""

    def replaceable_primary(self) -> Peer | None:
        """Returns our primary if it owns or imports slots, and otherwise None."""
        primary = self._members.my_primary()
        return (
            primary if primary is not None and (primary.owned or self._slot_map.primary_imports()) else None
        )

    def obstacle(self) -> Obstacle | None:
        return data_obstacle(self._env, self._members, self._local_copy)

    def note_record(self, record: SyncRecord | None) -> None:
        if self._local_copy.data.state is DataState.RESTORED and record is not None and record.members:
            # The record shows that the primary had cluster-write-acks, even if this node has not. Files that
            # are not proven complete may then lack acknowledged writes.
            self._local_copy.doubt_data()

    def note_win(self, record: SyncRecord | None) -> None:
        """The voters elect a replica that their record leaves out only if all that it names are lost."""
        node_id = self._members.me.node_id
        if record is not None and record.members and node_id not in (record.primary_id, *record.members):
            self._local_copy.note_lost_writes(node_id)
            self._outbox.emit(DataChosen())  # If such a disk returns after all, its node sets its keys aside.

    def primary_to_replace(self) -> Peer | None:
        """Returns our primary if this replica should run an election to replace it now, otherwise None."""
        primary = self.replaceable_primary() if self._members.me.is_replica else None
        if primary is None or primary.is_replica:
            return None
        if self._manual.can_start:
            return primary
        if self._manual.is_pending or not primary.failed or self._env.settings.replica_no_failover:
            return None
        return None if awaits_better_data(self._env, self._members, self._local_copy, primary) else primary

    def is_data_unfit(self) -> bool:
        """Returns whether this replica's data is too old or incomplete for a failover, and logs the
        reason.
        """
        if self._manual.can_start and (
            self._local_copy.data.state.is_complete
            or self.replaces_restarted()
            or not self._env.settings.write_acks
        ):
            return False
        obstacle = self.obstacle()
        reason = LOG_TEXTS[obstacle] if obstacle is not None else ""
        if reason and reason != self._refusal:
            self._outbox.trace("warning", f"Currently unable to failover: {reason}")
        self._refusal = reason
        return bool(reason)

    def replaces_restarted(self) -> bool:
        return self._manual.is_chosen and self._local_copy.primary_is_comparing

    def may_win(self, record: SyncRecord | None) -> bool:
        """Returns whether our data allows us to win, given the shard's newest in-sync record.

        Without a record, as when the primary had no cluster-write-acks, the voters grant any request. This
        replica must then check the age of its data by itself.
        """
        if record is None or not record.members:
            return self._manual.can_start or not self._local_copy.is_too_old()
        return self.replaces_restarted() or not self._has_synced_from_rival(record)

    def _has_synced_from_rival(self, record: SyncRecord) -> bool:
        """Returns whether our data comes from a primary that the record's author has overtaken. That sync may
        have discarded writes which we had acknowledged to the author.
        """
        source = self._local_copy.data_source if self._members.me.node_id in record.members else None
        return source is not None and source[0] != record.primary_id and source[1] < record.config_epoch
