"""Keeps a slot migration going when its source or target fails over.

A primary sends the migrating or importing state of its slots through the replication stream
(server/migration/slot_state.py), so that on a replica these states match the data exactly. After a failover:

- The promoted replica inherits the migrating and importing states.
- The other node in the migration continues it with the new primary.
- The old primary steps down even if it had no slot to lose, and the new one takes any that it still owns.
"""

from __future__ import annotations

from collections.abc import Mapping

from starling.cluster.core.data.slot_marks import MarkKind, SlotMark
from starling.cluster.core.effects import ServingChanged
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import StillMigrating, Vote
from starling.protocol.values import component


def _marks(kind: MarkKind, peer_ids: Mapping[int, str]) -> dict[int, SlotMark]:
    """Slots share their marks, because this runs for all open slots after each SETSLOT."""
    shared = {node_id: SlotMark(kind, node_id) for node_id in set(peer_ids.values())}
    return dict(zip(peer_ids, map(shared.__getitem__, peer_ids.values()), strict=True))


@component
class SlotFailover:
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _slots: Slots
    _roles: Roles

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._was_replica = self._me.is_replica
        self._predecessor_id = self._me.primary_id

    def marks(self) -> dict[int, SlotMark]:
        """Returns the migrating and importing slots that this primary must replicate to its replicas."""
        # A successor may take over a slot that was handed over a moment ago. It must redirect, not serve.
        migrating = {**self._slots.handed_over(), **self._slot_map.migrating}
        importing, accepted = self._slot_map.importing, self._slot_map.marks.accepted
        marks = _marks(MarkKind.MIGRATING, migrating) | _marks(MarkKind.IMPORTING, importing)
        if accepted:
            assigned = {slot: importing[slot] for slot in slotset.to_slots(accepted) if slot in importing}
            marks |= _marks(MarkKind.ACCEPTED, assigned)
        return marks

    def update(self) -> None:
        """Takes over the former primary's migrating and importing slots if this node was just promoted."""
        me = self._me
        if me.is_replica:
            self._predecessor_id = me.primary_id
        elif self._was_replica:
            self._inherit()
        self._was_replica = me.is_replica

    def _inherit(self) -> None:
        if count := self._open_marked_slots():
            self._outbox.trace("notice", f"Took over {count} open slots from the previous primary")

    def marks_loaded(self) -> None:
        """Restores the migrating and importing slots that a restarted primary has read from its AOF. After a
        crash, nodes.conf may lack them.
        """
        if not self._me.is_replica and (count := self._open_marked_slots()):
            self._outbox.trace("notice", f"Reopened {count} slots that are open in the append only file")

    def _open_marked_slots(self) -> int:
        """Applies the marks from the replication stream or the AOF, and returns how many slots changed."""
        before = len(self._slot_map.migrating) + len(self._slot_map.importing)
        for slot, mark in self._slot_map.replicated_marks.items():
            if (
                self._members.get(mark.node_id) is None
                or slot in self._slot_map.migrating
                or slot in self._slot_map.importing
            ):
                continue
            is_mine = slotset.contains(self._me.owned, slot)
            if mark.kind is MarkKind.MIGRATING and is_mine:
                self._slot_map.marks.set_migrating((slot,), mark.node_id)
            elif mark.kind is MarkKind.IMPORTING and not is_mine:
                self._slot_map.marks.set_importing((slot,), mark.node_id)
            elif mark.kind is MarkKind.ACCEPTED and not is_mine:
                self._slot_map.marks.accept(slot, mark.node_id)
        if count := len(self._slot_map.migrating) + len(self._slot_map.importing) - before:
            self._redirect_marks()
            self._outbox.save(durable=True)
        return count

    def claim_changed(self, peer: Peer) -> None:
        """Checks whether a member's new role, config epoch or slots reveal a failover, and adapts to it.

        If our shard has no slots and that member has taken it over, this node becomes its replica. If the
        other node in one of our slot migrations was replaced, the migration continues with the new primary.
        """
        primary = self._members.my_primary() or self._me
        if not primary.owned and self._members.supersedes(peer, primary):
            self._roles.replicate_successor(peer)
        if self._me.is_replica:
            return
        if peer.node_id == self._predecessor_id:
            self._adopt(peer)
        self._redirect_marks()

    def receive_vote(self, vote: Vote) -> None:
        """Follows a successor that gave all our slots away and joined another shard while we were absent.

        No claim shows that failover any more, so we have kept our keys as if they were the only copy. But a
        replaced primary acknowledges no write until it is re-elected, and those votes carry the successor's
        in-sync record. It proves that our keys are outdated: `fix` would bring deleted ones back.
        """
        me, members = self._me, self._members
        if me.is_replica or me.claims or me.owned or not self._slot_map.marks.has_stray_keys:
            return
        record = vote.shard_record
        if record is None or record.config_epoch <= me.config_epoch:
            return
        successor = members.get(record.primary_id)
        had_our_writes = record.primary_id in self._local_copy.last_in_sync
        if successor and had_our_writes and (primary := members.current_primary(successor)).owned:
            self._roles.replicate_successor(primary, same_data=members.same_shard(primary, me))

    def _adopt(self, predecessor: Peer) -> None:
        """Takes the slots that our former primary still owns. It gained them just before we replaced it, so
        the failover did not include them.
        """
        if predecessor.is_replica:
            self._predecessor_id = None
            return
        is_replaced = predecessor.config_epoch < self._me.config_epoch
        if predecessor.owned and is_replaced and self._members.same_shard(predecessor, self._me):
            self._outbox.trace(
                "notice", f"Claiming {predecessor.owned.bit_count()} slots of the previous primary"
            )
            self._slots.claim(predecessor.owned)

    def _redirect_marks(self) -> None:
        for node_id in sorted(self._slot_map.marks.node_ids()):
            before = self._members.get(node_id)
            primary = self._members.current_primary(before) if before is not None else None
            if primary is None or primary is before or primary is self._me or primary.is_replica:
                continue
            migrating = [slot for slot, target_id in self._slot_map.migrating.items() if target_id == node_id]
            self._slot_map.marks.redirect(node_id, primary.node_id)
            self._outbox.trace("notice", f"Slots open with {node_id} are now open with {primary.node_id}")
            self._outbox.save(now=True)
            self._outbox.emit(ServingChanged())
            if migrating:
                notice = StillMigrating(*self._outbox.header(), slotset.from_slots(migrating))
                self._outbox.send(primary, notice, reliable=True)

    def receive_still_migrating(self, source: Peer, message: StillMigrating) -> None:
        """Sets slots to importing when a migration's source reports that it is still migrating them to our
        shard.

        This node may have been promoted before its old primary replicated the importing state. Without that
        state, the source and this node would redirect clients to each other forever.
        """
        slots = slotset.to_slots(message.slots & source.owned)
        missing = [slot for slot in slots if slot not in self._slot_map.importing]
        if missing and not self._me.is_replica:
            self._slot_map.marks.set_importing(missing, source.node_id)
            self._outbox.save(now=True)
            self._outbox.emit(ServingChanged())
