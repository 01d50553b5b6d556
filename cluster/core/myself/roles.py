"""Switches this node between the primary and replica roles."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.admin_commands import CommandRefused, Replicate
from starling.cluster.core.effects import DataOrphaned, RoleChanged, ServingChanged
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.peers import Peer, make_node_id
from starling.cluster.core.state import parts
from starling.cluster.core.state.member_list import SharedView
from starling.protocol.gossip import slotset
from starling.protocol.values import component


@component
class Roles:
    """Makes this node a primary or a replica, and announces the change. The `abandon_failover` callback ends
    any election or manual failover that is in progress.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _votes: parts.Votes
    _local_copy: parts.LocalCopy
    _announcer: Announcer
    abandon_failover: Callable[[], None]

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._reported: RoleChanged | None = None

    def replicate(self, primary: Peer, *, same_data: bool = False) -> None:
        """Makes this node a replica of `primary`.

        `same_data` means that `primary` has taken over this node's shard, so the data here is still usable.
        """
        me = self._me
        has_all_writes = self._has_all_acknowledged_writes()
        self._local_copy.follow(primary.node_id, same_data=same_data, has_all_writes=has_all_writes)
        if not same_data and primary.node_id != me.primary_id:
            me.is_loading = True
            self._report_orphaned_data()
        me.is_loading |= self._local_copy.is_comparing_data
        self._members.set_primary(me, primary.node_id)
        self._members.set_my_claims(0)
        me.shard_id = ""
        self._slot_map.marks.close_all()
        self.abandon_failover()
        # After a power cut a replica must not come back as a primary, with its shard's keys.
        self._outbox.save(durable=True)
        self._announcer.claim()
        self.emit_role()

    def _report_orphaned_data(self) -> None:
        """A primary that has itself become a replica has saved its own keys, or has a successor."""
        primary, slot_map = self._members.my_primary() or self._me, self._slot_map
        if not primary.is_replica and (primary.failed or not primary.owned):
            # A replica may lack the DELs of a key-by-key move. What a primary still has was never moved.
            marked = slotset.from_slots(slot_map.replicated_marks) if self._me.is_replica else 0
            self._outbox.emit(DataOrphaned(slot_map.migration_slots | marked))

    def replicate_successor(self, successor: Peer, *, same_data: bool = True) -> None:
        """Becomes a replica of the node that has taken over this shard, or only its slots."""
        text = f"Configuration change detected. Reconfiguring myself as a replica of {successor.node_id}"
        self._outbox.trace("warning", text)
        self.replicate(successor, same_data=same_data)

    def was_in_sync(self, replica: Peer) -> bool:
        """Whether this primary has last waited for the acks of that replica."""
        return bool(self._env.settings.write_acks) and replica.node_id in self._local_copy.last_in_sync

    def set_loading(self, is_loading: bool) -> None:
        """Announces whether this replica lacks usable data, so that clients are not sent here to read."""
        me = self._me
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
        record = self._votes.records.get(self._me.node_id)
        return record is not None and bool(record.members) and self._local_copy.data.state.is_complete

    def promote(self, claims: int, shard_id: str) -> None:
        """Makes this node the primary of a shard, and announces that it claims the slots in the bitmap
        `claims`. The caller updates the table of slot owners.
        """
        me = self._me
        me.shard_id = shard_id
        self._members.set_primary(me, None)
        me.is_loading = False
        self._local_copy.promoted()
        self._members.set_my_claims(claims)
        self._announcer.claim()
        self.emit_role()

    def become_spare(self, shard_id: str) -> None:
        """Makes this replica a primary without slots, in a new shard. The caller has its data deleted."""
        me = self._me
        self.abandon_failover()
        self._members.set_primary(me, None)
        me.shard_id, me.is_loading = shard_id, False
        if (record := self._votes.records.get(me.node_id)) is not None:
            # A restarted replica has its primary's epoch, and voters refuse a record below our earlier one.
            self._epochs.set_config_epoch(max(me.config_epoch, record.config_epoch))
        self._local_copy.leave_shard()
        self._outbox.save(durable=True)
        self._announcer.claim()
        self.emit_role()

    def take_seat(self, view: SharedView) -> None:
        """Takes the members of a new cluster, and this node's role in it. The caller announces that."""
        self._me.shard_id, self._me.is_loading = "", False
        self._epochs.see(view.current_epoch)
        self._epochs.set_config_epoch(view.peers[self._me.node_id].config_epoch)
        self._members.adopt_view(view)
        if self._me.is_replica:
            self._local_copy.leave_shard()
        self._slot_map.adopt_view(view)

    def leave_shard(self, *, takes_new_id: bool) -> None:
        """Takes a new shard id for CLUSTER RESET, because the old shard may be named after this node."""
        new_id = make_node_id(self._env.rng)
        self._me.shard_id = "" if takes_new_id else new_id
        if takes_new_id:
            self._members.take_new_id(new_id)

    def execute(self, command: Replicate) -> None:
        """Runs CLUSTER REPLICATE. Raises CommandRefused."""
        primary = self._members.peers.get(command.node_id)
        if primary is None or primary.handshake:
            raise CommandRefused(f"ERR Unknown node {command.node_id}")
        if primary is self._me:
            raise CommandRefused("ERR Can't replicate myself")
        if primary.is_replica:
            raise CommandRefused("ERR I can only replicate a master, not a replica.")
        if not self._me.is_replica and (self._me.owned or command.keys):
            raise CommandRefused("ERR To set a master the node must be empty and without assigned slots.")
        self.replicate(primary)

    def leave_replica_chain(self) -> None:
        """If our primary has itself become a replica, starts replicating from its primary instead."""
        primary = self._members.my_primary()
        if primary is not None and primary.is_replica and primary.primary_id != self._me.node_id:
            above = self._members.peers.get(primary.primary_id or "")
            if above is not None and not above.is_replica:
                self._outbox.trace("notice", "I'm a sub-replica! Reconfiguring myself from my grandmaster.")
                self.replicate(above)

    def emit_role(self) -> None:
        """Notifies the server (with RoleChanged) if this node's primary, or that primary's address, has
        changed.
        """
        outbox = self._outbox
        primary = self._members.my_primary()
        if primary is None:
            role = RoleChanged(None, None, None)
        else:
            role = RoleChanged(
                primary.node_id, primary.host, primary.port_for(by_tls=self._env.settings.replicates_by_tls)
            )
        if role != self._reported:
            self._reported = role
            outbox.emit(role)
            outbox.emit(ServingChanged())

    def begin(self) -> None:
        """Notifies the server at startup if this node is a replica, because the server starts as a
        primary.
        """
        self._reported = RoleChanged(None, None, None)
        self.emit_role()
