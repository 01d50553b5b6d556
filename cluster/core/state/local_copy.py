"""What data this node has and where it came from, which decides whether the node may be elected."""

from __future__ import annotations

from starling.cluster.core.data.saved_data import DAMAGED_FILES, SavedData
from starling.cluster.core.effects import ClusterEvent, ServingChanged
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import ReplicationStatus
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.data_state import DataEvent, DataState, DataStatus
from starling.protocol.position import Position

LAG_MAX_MS = 2500
"""Half of the time that a replica has to catch up in a hand-over."""


class LocalCopy:
    """Invariant: only data of this node's present shard counts as complete, restored or saved.

    As of the server's last ReplicationStatus, of which there have been `status_number`:
    - `data_age_ms`: how long ago this replica last had all of its primary's writes, beyond the ping period.
    - `is_lagging`: it takes longer than LAG_MAX_MS to reach the offsets that its primary reports on the bus.
    - `link_up`, `syncing`: this replica receives its primary's stream, or a full sync.
    - `primary_is_comparing`: its primary `is_comparing_data`, and knows our replication position.
    """

    def __init__(self, env: Environment, outbox: Outbox, members: Members, data: DataStatus) -> None:
        self._env = env
        self._outbox = outbox
        self._members, self._me = members, members.me
        self.offset = self.data_age_ms = self.status_number = 0
        self.link_up = True
        self.syncing = self.sync_failed = self.primary_is_comparing = self.awaits_acks = False
        self.is_migrating_keys = self.is_lagging = False
        self.data = data
        self.linked_to = ""
        """The primary from which this replica has its complete data, or "" after a change of primary."""
        self.data_source: tuple[str, int] | None = None
        """The id and config epoch of that primary, until the next working link or a promotion."""
        self.saved_data: SavedData | None = None
        self.saved_position = Position()
        """How far the files are known to reach, while `saved_data` calls them complete."""
        self.has_missed_writes = False
        """This replica could not sync while its primary wrote (failover/elections/missed_writes.py)."""
        self._loaded_ms: int | None = None
        self._status_ms = self._fresh_ms = self._owed_ms = env.now_ms
        self._owed_offset = 0
        """An offset that our primary has reported on the bus. Our data ages until we have reached it."""
        self.last_in_sync: tuple[str, ...] = ()
        """The last set of replicas with which this primary could acknowledge writes."""
        self.served_id = ""
        """This primary's replication id when it last proposed such a set."""
        self.is_comparing_data = False
        """This primary has restarted, and a replica may have newer data (failover/handover/restart.py)."""
        self.lost_writes_ms: int | None = None
        """When this node last found that its shard had lost every in-sync copy."""
        self.is_short = False
        """This primary has restarted with less than it had stored, and no in-sync replica makes up for it."""

    def restore(self, saved: SavedData | None, last_in_sync: tuple[str, ...], served_id: str) -> None:
        self.saved_data, self.last_in_sync, self.served_id = saved, last_in_sync, served_id
        if self._me.is_replica:
            self.data.loaded(DataState.EMPTY)

    @property
    def restored_ms(self) -> int | None:
        """When this replica loaded its shard's data, until it has caught up (restored.py)."""
        return self._loaded_ms if self.data.state in (DataState.RESTORED, DataState.PROVEN) else None

    @property
    def acts_as_primary(self) -> bool:
        """Whether this node is a primary, and is not comparing its data with its replicas after a restart."""
        return not (self._me.is_replica or self.is_comparing_data)

    def is_too_old(self) -> bool:
        """Returns whether this replica's data is older than cluster-replica-validity-factor allows."""
        timeout_ms, factor = self._env.settings.node_timeout_ms, self._env.settings.replica_validity_factor
        age_ms = max(self.data_age_ms, 0 if self.restored_ms is None else self._me.missed_ms)
        # One more timeout allows for the time it took to detect the failure.
        return bool(factor) and age_ms > timeout_ms * (factor + 1)

    def is_outdated(self) -> bool:
        """Returns whether this replica is known to lack more than the latest writes."""
        is_old = self._me.is_replica and not self._env.settings.write_acks and self.is_too_old()
        return is_old or (self.has_missed_writes and self.sync_failed)

    # Reports

    def status_reported(self, status: ReplicationStatus, *, shows_link: bool) -> None:
        """With `shows_link`, the members are to learn of a broken link, for their Sentinel clients."""
        me, primary = self._me, self._members.my_primary()
        self.offset = me.replication_offset = status.offset
        self._update_age(status, primary)
        self.link_up, self.syncing, self.sync_failed = status.link_up, status.syncing, status.sync_failed
        lacks_writes = me.is_replica and (self.data.is_stale or self.data.state.is_flawed)
        self.has_missed_writes &= lacks_writes
        # A replica that is only behind can join the in-sync set before it has caught up.
        if status.link_up and self.data.state >= DataState.BEHIND and primary is not None:
            self.linked_to, self.data_source = primary.node_id, (primary.node_id, primary.config_epoch)
        self.primary_is_comparing, self.awaits_acks = status.primary_is_comparing, status.awaits_acks
        is_complete = self.saved_data is not None and self.saved_data.is_complete
        self.saved_position = (status.fsynced or self.saved_position) if is_complete else Position()
        self.is_migrating_keys = status.is_migrating_keys
        self.status_number += 1
        me.link_down = shows_link and lacks_writes
        me.indexes = status.indexes

    def _update_age(self, status: ReplicationStatus, primary: Peer | None) -> None:
        """Updates `data_age_ms`. A working link does not show that the data is fresh, because the replica may
        be far behind. So the age is reset only on reaching an offset that the primary has reported on the
        bus.
        """
        now_ms = self._env.now_ms
        if primary is None or status.offset >= primary.replication_offset:
            self.is_lagging = False
        elif self._owed_offset:
            is_overdue = now_ms - self._owed_ms > LAG_MAX_MS
            self.is_lagging = is_overdue or (self.is_lagging and status.offset < self._owed_offset)
        if primary is None or status.offset >= min(self._owed_offset, primary.replication_offset):
            has_answered = primary is not None and primary.pong_received_ms >= self._status_ms
            self._owed_offset = primary.replication_offset if primary and has_answered else 0
            self._fresh_ms, self._owed_ms = status.fresh_ms or now_ms, now_ms
        self._status_ms, self.data_age_ms = now_ms, now_ms - self._fresh_ms - status.ping_period_ms
        if self.restored_ms is not None and primary is not None:
            # Loaded data is known to age only while the primary runs.
            self.data_age_ms = primary.pong_received_ms - self.restored_ms

    def data_saved(self, saved: SavedData | None) -> None:
        if saved != self.saved_data:
            self.saved_data = saved
            self._outbox.save(durable=True)

    def data_loaded(self, state: DataState, verified: SavedData | None) -> None:
        """Records the state of the data loaded at startup. On a primary, the state changes only if the data
        has to be compared with that of replicas.
        """
        if self.saved_data is not None and self.saved_data.is_complete and state is not DataState.PROVEN:
            self.note_short_files()
        self.data_saved(verified)
        if self._me.is_replica:
            self.data.loaded(state)
            self._loaded_ms, self.data_source = self._env.now_ms, verified.source if verified else None

    def note_last_write(self, source: Peer, offset: int) -> None:
        """Handles the primary's report of its last write. Lacking it counts only if this replica has
        restarted or failed to reconnect. If the link has just broken, the primary may be dying, so the
        replica stays electable, as in Redis.
        """
        is_cut_off = (self.sync_failed and not self.link_up) or self.restored_ms is not None
        if is_cut_off and source.node_id == self._me.primary_id and offset > self.offset:
            self.has_missed_writes = True

    def note_short_files(self) -> None:
        """Without write acks, any failover may lose writes, so a loss is no news."""
        self.is_short = bool(self._env.settings.write_acks and self._me.claims) and not self._me.is_replica

    def note_complete_replica(self) -> None:
        """Once we serve, a replica may have its data from us, and proves nothing."""
        self.is_short &= not self.is_comparing_data

    def note_lost_writes(self, successor_id: str) -> None:
        self.lost_writes_ms, self.is_short = self._env.now_ms, False
        text = (
            "Acknowledged writes may be lost: every in-sync copy has lost data, and "
            f"{successor_id} goes on with the newest that is left."
        )
        self._outbox.emit(ClusterEvent("warning", text, "writes-lost", successor_id))

    # Changes of role

    def follow(self, primary_id: str, *, same_data: bool, has_all_writes: bool) -> None:
        """Called before this node becomes a replica. It can be elected with its present data only if it stays
        in its shard. A former primary must also have all acknowledged writes.
        """
        me = self._me
        if primary_id != me.primary_id:
            if not same_data:
                self.leave_shard()
            elif not (me.is_replica or has_all_writes):
                self.doubt_data()
            self.data.apply(DataEvent.FALL_BEHIND)
            self.linked_to, self._owed_offset = "", 0
        self.served_id, self.is_short = "", False

    def promoted(self) -> None:
        self.data_source = self._loaded_ms = None

    def leave_shard(self) -> None:
        self.data.apply(DataEvent.CHANGE_SHARD)
        self.is_short = False
        self.disown_files()

    def doubt_data(self) -> None:
        """Keeps this node from being elected with its present data, also after a restart."""
        self.data.apply(DataEvent.DOUBT)
        self.served_id = ""
        self.disown_files()

    def disown_files(self) -> None:
        if self.saved_data != DAMAGED_FILES:
            self.data_saved(None)

    # As a primary

    def begin_comparing(self, state: DataState) -> None:
        self.data.loaded(state)
        self.is_comparing_data = True
        self._outbox.emit(ServingChanged())

    def end_comparing(self) -> None:
        if self.is_comparing_data:
            if not self._me.is_replica:
                self.data.apply(DataEvent.SERVE)
            self.is_comparing_data = False
            self._outbox.emit(ServingChanged())

    def note_served(self, replication_id: str) -> None:
        assert self.acts_as_primary
        self.served_id = replication_id

    def keep_in_sync(self, ids: tuple[str, ...]) -> None:
        self.last_in_sync = ids

    def forget_in_sync(self) -> None:
        if self.last_in_sync:
            self.last_in_sync = ()
            self._outbox.save(durable=True)
