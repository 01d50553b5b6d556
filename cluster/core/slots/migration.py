"""A slot on its way from one primary to another: the SETSLOT family."""

from __future__ import annotations

from starling.cluster.core.admin_commands import (
    CommandRefused,
    KeysLoaded,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
)
from starling.cluster.core.effects import ServingChanged
from starling.cluster.core.failover.epochs import Epochs
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import State
from starling.protocol.gossip import slotset


class Migration:
    def __init__(self, state: State, slots: Slots, epochs: Epochs) -> None:
        self._state = state
        self._slots = slots
        self._epochs = epochs

    def _require_primary(self) -> None:
        if self._state.me.is_replica:
            raise CommandRefused("ERR Please use SETSLOT only with masters.")

    def _target(self, node_id: str, unknown: str) -> Peer:
        peer = self._state.peers.get(node_id)
        if peer is None or peer.handshake:
            raise CommandRefused(f"ERR {unknown} {node_id}")
        if peer.is_replica:
            raise CommandRefused("ERR Target node is not a master")
        return peer

    def _changed(self) -> None:
        # After a power cut a lost mark would hide the keys that have moved.
        self._state.save(now=True, durable=bool(self._state.settings.write_acks))
        self._state.emit(ServingChanged())

    def migrating(self, order: SetSlotMigrating) -> None:
        self._require_primary()
        if self._state.owners[order.slot] is not self._state.me:
            raise CommandRefused(f"ERR I'm not the owner of hash slot {order.slot}")
        target = self._target(order.node_id, "I don't know about node")
        before = self._state.member(self._state.migrating.get(order.slot, ""))
        if before is not None and before is not target and self._can_go_on(before):
            # Two tools at once: each would move some of the keys to its own target, and whichever target gets
            # the slot last has the other one delete what it was given.
            raise CommandRefused(f"ERR Hash slot {order.slot} is already migrating to {before.node_id}")
        self._state.migrating[order.slot] = target.node_id
        self._slots.let_go(1 << order.slot)
        self._changed()

    def _can_go_on(self, target: Peer) -> bool:
        """Whether the target of a migration is up, or has a replica that can take over the moved keys."""
        state = self._state
        shard = (target, *(state.peers[node_id] for node_id in state.replica_index.of(target.node_id)))
        return not target.is_replica and not all(peer.failed for peer in shard)

    def importing(self, order: SetSlotImporting) -> None:
        self._require_primary()
        if self._state.owners[order.slot] is self._state.me:
            raise CommandRefused(f"ERR I'm already the owner of hash slot {order.slot}")
        self._state.importing[order.slot] = self._target(order.node_id, "I don't know about node").node_id
        self._changed()

    def stable(self, order: SetSlotStable) -> None:
        self._require_primary()
        self._state.importing.pop(order.slot, None)
        self._state.migrating.pop(order.slot, None)
        self._changed()

    def node(self, order: SetSlotNode) -> None:
        """Ends a migration at one node.

        The target takes a fresh config epoch without asking anyone: its claim must win over the source's. Two
        targets that do so at the same time collide, which epochs.py settles; they claim different slots, so
        that meanwhile nobody's slot is in doubt. With cluster-write-acks it asks first (slot_claims.py).
        """
        self._require_primary()
        state = self._state
        slot = order.slot
        target = self._target(order.node_id, "Unknown node")
        was_mine = state.owners[slot] is state.me
        if was_mine and target is not state.me and order.keys_left:
            raise CommandRefused(
                f"ERR Can't assign hashslot {slot} to a different node while I still hold keys "
                "for this hash slot."
            )
        if not order.keys_left:
            state.migrating.pop(slot, None)
        if target is not state.me:
            state.accepted = slotset.without(state.accepted, 1 << slot)
        if target is state.me and slot in state.importing and state.claims_need_consent():
            self._slots.accept(1 << slot)
            return
        if target is state.me:
            imported = state.importing.pop(slot, None) is not None
            if imported and self._epochs.take_greatest():
                state.trace(
                    "warning",
                    f"configEpoch updated to {state.me.config_epoch} after importing slot {slot}",
                )
            self._slots.claim(1 << slot, imported=imported)
        elif was_mine:
            self._slots.cede(slot, target)
        else:
            # The owner's own word will follow: nothing here that the disk must have.
            self._slots.bind(1 << slot, target)
            if order.keys_left:
                # An owner would have refused. The news was here before the tool, which may want the keys.
                self.keys_loaded(KeysLoaded((slot,)))
            return
        self._changed()

    def keys_loaded(self, order: KeysLoaded) -> None:
        """Sees to keys whose slots are not this node's, as a restored file may have them.

        Nobody would ever find them: clients are sent to the owner, and no tool looks into a slot that is
        closed. So a slot without an owner becomes this node's, and one of another's is marked as imported
        from there: `--cluster fix` then hands the keys over. A replica has what its primary has.
        """
        state = self._state
        if state.me.is_replica:
            return
        unassigned = []
        for slot in order.slots:
            owner = state.owners[slot]
            if owner is None:
                unassigned.append(slot)
                state.trace(
                    "warning", f"I have keys for unassigned slot {slot}. Taking responsibility for it."
                )
            elif owner is not state.me and slot not in state.importing:
                state.importing[slot] = owner.node_id
                state.trace(
                    "warning",
                    f"I have keys for slot {slot}, but the slot is assigned to another node. "
                    "Setting it to importing state.",
                )
                self._changed()
        if unassigned:
            self._slots.claim(slotset.from_slots(unassigned))
