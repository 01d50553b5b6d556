"""Decides whether this replica should replace its primary, and whether its data allows that."""

from __future__ import annotations

from starling.cluster.core.failover.manual_status import ManualFailoverStatus
from starling.cluster.core.failover.obstacles import LOG_TEXTS, Obstacle, data_obstacle, is_too_old
from starling.cluster.core.failover.restored import awaits_better_data
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.state import State
from starling.protocol.gossip.messages import SyncRecord


class Eligibility:
    def __init__(self, state: State, manual: ManualFailoverStatus) -> None:
        self._state = state
        self._manual = manual
        self._refusal = ""

    def replaceable_primary(self) -> Peer | None:
        """Returns our primary if it has anything to take over."""
        state = self._state
        primary = state.primary()
        return primary if primary is not None and (primary.owned or state.primary_imports()) else None

    def obstacle(self) -> Obstacle | None:
        state = self._state
        return data_obstacle(state)

    def note_record(self, record: SyncRecord | None) -> None:
        state = self._state
        if not state.synced and record is not None and record.members:
            # The primary had cluster-write-acks, even if we have not, so files without a proof will not do.
            state.restored_ms = None

    def primary_to_replace(self) -> Peer | None:
        """Returns our primary if this replica should run an election to replace it now, otherwise None."""
        state = self._state
        primary = self.replaceable_primary() if state.me.is_replica else None
        if primary is None or primary.is_replica:
            return None
        if self._manual.can_start:
            return primary
        if self._manual.is_pending or not primary.failed or state.settings.replica_no_failover:
            return None
        return None if awaits_better_data(state, primary) else primary

    def is_data_unfit(self) -> bool:
        """Returns whether this replica's data is too old or incomplete for a failover, and logs the
        reason.
        """
        state = self._state
        if self._manual.can_start and (
            state.synced or self.replaces_restarted() or not state.settings.write_acks
        ):
            return False
        obstacle = self.obstacle()
        reason = LOG_TEXTS[obstacle] if obstacle is not None else ""
        if reason and reason != self._refusal:
            state.trace("warning", f"Currently unable to failover: {reason}")
        self._refusal = reason
        return bool(reason)

    def replaces_restarted(self) -> bool:
        return self._manual.is_chosen and self._state.primary_is_comparing

    def may_win(self, record: SyncRecord | None) -> bool:
        """Returns False if our data is old and no in-sync record covers it. Voters without a record
        grant any request, for example if the primary did not have cluster-write-acks.
        """
        if record is None or not record.members:
            return self._manual.can_start or not is_too_old(self._state)
        return self.replaces_restarted() or not self._has_synced_from_rival(record)

    def _has_synced_from_rival(self, record: SyncRecord) -> bool:
        """Returns whether our data comes from a primary that the record's author has overtaken. That sync may
        have discarded writes which we had acknowledged to the author.
        """
        source = self._state.data_source if self._state.me.node_id in record.members else None
        return source is not None and source[0] != record.primary_id and source[1] < record.config_epoch
