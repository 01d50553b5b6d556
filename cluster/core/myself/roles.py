"""Switches this node between the primary and replica roles."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.effects import RoleChanged, ServingChanged
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.state import State


class Roles:
    """Makes this node a primary or a replica, and announces the change. The `abandon_failover` callback ends
    any election or manual failover that is in progress.
    """

    def __init__(self, state: State, announcer: Announcer, abandon_failover: Callable[[], None]) -> None:
        self._state = state
        self._announcer = announcer
        self.abandon_failover = abandon_failover
        self._reported: RoleChanged | None = None

    def replicate(self, primary: Peer, *, same_data: bool = False) -> None:
        """Makes this node a replica of `primary`.

        `same_data` means that `primary` has taken over this node's shard, so the data here is still usable.
        """
        me = self._state.me
        if not me.is_replica and same_data and self._has_all_acknowledged_writes():
            self._state.synced = True
        elif not me.is_replica or (primary.node_id != me.primary_id and not same_data):
            self._disown_data()
        if not same_data and primary.node_id != me.primary_id:
            me.is_loading = True
        me.is_loading |= self._state.is_comparing_data
        if primary.node_id != me.primary_id:
            self._state.linked_to = ""
        self._state.set_primary(me, primary.node_id)
        me.claims, me.shard_id = 0, ""
        self._state.marks.close_all()
        self._state.served_id = ""
        self.abandon_failover()
        # After a power cut a replica must not come back as a primary, with its shard's keys.
        self._state.save(durable=True)
        self._announcer.claim()
        self.emit_role()

    def _disown_data(self) -> None:
        """Keeps this node from being elected with its present data, also after a restart."""
        state = self._state
        state.synced, state.saved_data, state.restored_ms = False, None, None

    def replicate_successor(self, successor: Peer) -> None:
        """Becomes a replica of the node that has taken over this shard."""
        text = f"Configuration change detected. Reconfiguring myself as a replica of {successor.node_id}"
        self._state.trace("warning", text)
        self.replicate(successor, same_data=True)

    def set_loading(self, is_loading: bool) -> None:
        """Announces whether this replica lacks usable data, so that clients are not sent here to read."""
        me = self._state.me
        if me.is_replica and is_loading != me.is_loading:
            me.is_loading = is_loading
            self._announcer.claim_unsaved()

    def _has_all_acknowledged_writes(self) -> bool:
        """Returns whether this primary uses cluster-write-acks and still has every write that it
        acknowledged.

        Such a node stays eligible for election after a demotion, because it may be the only node with all
        those writes. If its successor has acknowledged newer writes, the voting primaries know that and
        refuse to elect it.
        """
        record = self._state.sync_records.get(self._state.me.node_id)
        is_intact = self._state.has_proven_data or not self._state.is_comparing_data
        return record is not None and bool(record.members) and is_intact

    def promote(self, claims: int, config_epoch: int) -> None:
        """Makes this replica the primary of its shard, and announces that it claims the slots in the bitmap
        `claims`. The caller updates the table of slot owners.
        """
        me = self._state.me
        me.shard_id = self._state.shard_id(me)
        self._state.set_primary(me, None)
        me.is_loading, self._state.data_source, self._state.restored_ms = False, None, None
        me.claims = claims
        me.config_epoch = config_epoch
        self._announcer.claim()
        self.emit_role()

    def become_spare(self, shard_id: str) -> None:
        """Makes this replica a primary without slots, in a new shard. The caller has its data deleted."""
        state, me = self._state, self._state.me
        self.abandon_failover()
        state.set_primary(me, None)
        me.shard_id, me.is_loading = shard_id, False
        self._disown_data()
        state.save(durable=True)
        self._announcer.claim()
        self.emit_role()

    def emit_role(self) -> None:
        """Notifies the server (with RoleChanged) if this node's primary, or that primary's address, has
        changed.
        """
        primary = self._state.primary()
        if primary is None:
            role = RoleChanged(None, None, None)
        else:
            role = RoleChanged(
                primary.node_id,
                primary.host,
                primary.port_for(by_tls=self._state.settings.replicates_by_tls),
            )
        if role != self._reported:
            self._reported = role
            self._state.emit(role)
            self._state.emit(ServingChanged())

    def begin(self) -> None:
        """Notifies the server at startup if this node is a replica, because the server starts as a
        primary.
        """
        self._reported = RoleChanged(None, None, None)
        self.emit_role()
