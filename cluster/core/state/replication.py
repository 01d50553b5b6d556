"""What data this node has and where it came from, which decides whether the node may be elected."""

from __future__ import annotations

from starling.cluster.core.data.saved_data import SavedData
from starling.cluster.core.effects import ServingChanged
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import ReplicationStatus
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox


class Replication:
    """Invariant: only data of this node's present shard counts as `synced`, restored or saved.

    As of the server's last ReplicationStatus, of which there have been `status_number`:
    - `data_age_ms`: how long this replica has heard nothing from its primary, beyond the ping period.
    - `link_up`: this replica's link to its primary works.
    - `diverged`: this replica could not apply a command from its primary.
    - `primary_is_comparing`: its primary `is_comparing_data`, and knows our replication position.
    """

    def __init__(self, env: Environment, outbox: Outbox, members: Members, *, synced: bool) -> None:
        self._env = env
        self._outbox = outbox
        self._members, self._me = members, members.me
        self.offset = self.data_age_ms = self.status_number = 0
        self.link_up = True
        self.diverged = self.syncing = self.sync_failed = self.primary_is_comparing = False
        self.synced = synced
        """This node has had a working link since it became a replica, or has restarted with proven data."""
        self.linked_to = ""
        """The primary with which this replica last had such a link, or "" after a change of primary."""
        self.data_source: tuple[str, int] | None = None
        """The id and config epoch of that primary, until the next such link or a promotion."""
        self.saved_data: SavedData | None = None
        self.has_proven_data = False
        """The data loaded at startup had every write that this node had acknowledged."""
        self.has_missed_writes = False
        """This replica could not sync while its primary wrote (failover/missed_writes.py)."""
        self.restored_ms: int | None = None
        """When this replica loaded its shard's data, until it syncs (failover/restored.py)."""
        self.last_in_sync: tuple[str, ...] = ()
        """The last set of replicas with which this primary could acknowledge writes."""
        self.served_id = ""
        """This primary's replication id when it last proposed such a set."""
        self.is_comparing_data = False
        """This primary has restarted, and a replica may have newer data (failover/restart.py)."""

    def restore(self, saved: SavedData | None, last_in_sync: tuple[str, ...], served_id: str) -> None:
        self.saved_data, self.last_in_sync, self.served_id = saved, last_in_sync, served_id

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

    # Reports

    def status_reported(self, status: ReplicationStatus) -> None:
        me, primary = self._me, self._members.my_primary()
        self.offset = me.replication_offset = status.offset
        silent_ms = self._env.now_ms - status.fresh_ms if status.fresh_ms else 0
        self.data_age_ms = silent_ms - status.ping_period_ms
        if status.link_up or status.void:
            self.restored_ms = None
        elif self.restored_ms is not None and primary is not None:
            # Loaded data is known to age only while the primary runs.
            self.data_age_ms = primary.pong_received_ms - self.restored_ms
        self.link_up, self.sync_failed = status.link_up, status.sync_failed
        self.has_missed_writes &= me.is_replica and not status.link_up
        self.syncing = status.syncing or status.void
        self.synced = (self.synced or status.link_up) and not status.void
        if status.link_up and primary is not None:
            self.linked_to, self.data_source = primary.node_id, (primary.node_id, primary.config_epoch)
        self.primary_is_comparing, self.diverged = status.primary_is_comparing, status.diverged
        self.status_number += 1
        me.link_down = self._env.settings.unsharded and me.is_replica and not status.link_up

    def data_saved(self, saved: SavedData | None) -> None:
        if saved != self.saved_data:
            self.saved_data = saved
            self._outbox.save(durable=True)

    def data_loaded(self, verified: SavedData | None) -> None:
        self.data_saved(verified)
        self.has_proven_data = verified is not None and verified.is_complete
        if verified is not None and self._me.is_replica:
            self.restored_ms, self.data_source = self._env.now_ms, verified.source
            self.synced = verified.is_complete

    def note_last_write(self, source: Peer, offset: int) -> None:
        """A replica whose link has just broken stays electable, as in Redis: its primary may be dying."""
        is_cut_off = not self.link_up and (self.sync_failed or self.restored_ms is not None)
        if is_cut_off and source.node_id == self._me.primary_id and offset > self.offset:
            self.has_missed_writes = True

    # Changes of role

    def follow(self, primary_id: str, *, same_data: bool, has_all_writes: bool) -> None:
        """Called before this node becomes a replica. Its data stays electable only within its shard, and
        that of a primary only with all acknowledged writes.
        """
        me = self._me
        if not me.is_replica and same_data and has_all_writes:
            self.synced = True
        elif not me.is_replica or (primary_id != me.primary_id and not same_data):
            self.disown_data()
        if primary_id != me.primary_id:
            self.linked_to = ""
        self.served_id = ""

    def promoted(self) -> None:
        self.data_source = self.restored_ms = None

    def disown_data(self) -> None:
        """Keeps this node from being elected with its present data, also after a restart."""
        self.await_sync()
        self.disown_files()

    def disown_files(self) -> None:
        self.data_saved(None)
        self.distrust_loaded_data()

    def distrust_loaded_data(self) -> None:
        self.restored_ms = None

    def await_sync(self) -> None:
        self.synced = False

    # As a primary

    def set_comparing(self, is_comparing: bool) -> None:
        if is_comparing != self.is_comparing_data:
            self.is_comparing_data = is_comparing
            self._outbox.emit(ServingChanged())

    def note_served(self, replication_id: str) -> None:
        assert self.acts_as_primary
        self.served_id = replication_id

    def keep_in_sync(self, ids: tuple[str, ...]) -> None:
        self.last_in_sync = ids
