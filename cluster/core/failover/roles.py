"""Becoming a primary or a replica."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.effects import RoleChanged, ServingChanged
from starling.cluster.core.membership.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import State


class Roles:
    """Changes this node's role. `abandon()` is called to end an election or a manual failover of the old
    role."""

    def __init__(self, state: State, announcer: Announcer) -> None:
        self._state = state
        self._announcer = announcer
        self._told: RoleChanged | None = None
        self.abandon: Callable[[], None] = lambda: None

    def follow(self, primary: Peer, *, same_data: bool = False) -> None:
        """This node becomes (or stays) a replica, now of `primary`. `same_data`: that one has taken over from
        this node, or from the primary that it followed, so that what it has is still of use."""
        me = self._state.me
        if not me.is_replica:
            self._state.synced = same_data and self._has_kept_its_promise()
        elif primary.node_id != me.primary_id and not same_data:
            self._state.synced = False
        if not same_data and primary.node_id != me.primary_id:
            me.is_loading = True
        me.is_loading |= self._state.is_comparing_data
        self._state.set_primary(me, primary.node_id)
        me.claims, me.shard_id = 0, ""
        self._state.migrating.clear()
        self._state.importing.clear()
        self._state.accepted = 0
        self.abandon()
        # After a power cut a replica must not come back as a primary, with its shard's keys.
        self._state.save(durable=True)
        self._announcer.claim()
        self.tell_node()

    def follow_successor(self, successor: Peer) -> None:
        """Becomes a replica of the node that has taken over this shard."""
        text = f"Configuration change detected. Reconfiguring myself as a replica of {successor.node_id}"
        self._state.trace("warning", text)
        self.follow(successor, same_data=True)

    def set_loading(self, is_loading: bool) -> None:
        """Tells everyone whether this replica lacks a usable copy, so that no client is sent here to read."""
        me = self._state.me
        if me.is_replica and is_loading != me.is_loading:
            me.is_loading = is_loading
            self._announcer.claim_less()

    def _has_kept_its_promise(self) -> bool:
        """Whether this primary has all that it ever acknowledged, by agreement with the voters. They know
        whether its successor has acknowledged anything since; until then no other node may have it all."""
        record = self._state.sync_records.get(self._state.me.node_id)
        return record is not None and bool(record.members) and not self._state.is_comparing_data

    def lead(self, claims: int, config_epoch: int) -> None:
        """This node becomes a primary with these slots, of the shard that it was a replica in. The caller
        weighs the claims anew."""
        me = self._state.me
        me.shard_id = self._state.shard_id(me)
        self._state.set_primary(me, None)
        me.is_loading = False
        me.claims = claims
        me.config_epoch = config_epoch
        self._announcer.claim()
        self.tell_node()

    def tell_node(self) -> None:
        """Tells the node whom to follow, when that (or where it is) has changed."""
        primary = self._state.primary()
        if primary is None:
            told = RoleChanged(None, None, None)
        else:
            told = RoleChanged(
                primary.node_id,
                primary.host,
                primary.port_for(by_tls=self._state.settings.replicates_by_tls),
            )
        if told != self._told:
            self._told = told
            self._state.emit(told)
            self._state.emit(ServingChanged())

    def begin(self) -> None:
        """A new node is a primary; nobody needs to be told. One that was saved as a replica follows at
        once."""
        self._told = RoleChanged(None, None, None)
        self.tell_node()
