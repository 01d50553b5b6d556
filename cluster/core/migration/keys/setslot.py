"""CLUSTER SETSLOT: the commands that open, close and complete a slot migration.

Each command changes all its slots or none, with one save and one announcement.
"""

from __future__ import annotations

from starling.cluster.core.admin_commands import (
    CommandRefused,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
)
from starling.cluster.core.data.migration_records import slots_of
from starling.cluster.core.effects import ServingChanged
from starling.cluster.core.myself.config_epoch import ConfigEpoch
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import KeysLoaded
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip import slotset
from starling.protocol.values import component


@component
class SetslotCommands:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _slots: Slots
    _config_epoch: ConfigEpoch

    def __post_init__(self) -> None:
        self._me = self._members.me

    def _require_primary(self) -> None:
        if self._me.is_replica:
            raise CommandRefused("ERR Please use SETSLOT only with masters.")

    def _target(self, node_id: str, unknown: str) -> Peer:
        peer = self._members.peers.get(node_id)
        if peer is None or peer.handshake:
            raise CommandRefused(f"ERR {unknown} {node_id}")
        if peer.is_replica:
            raise CommandRefused("ERR Target node is not a master")
        return peer

    def _changed(self) -> None:
        # If a power loss dropped the migrating or importing mark, the keys that have moved would be
        # unreachable.
        self._outbox.save(now=True, durable=bool(self._env.settings.write_acks))
        self._outbox.emit(ServingChanged())

    def migrating(self, command: SetSlotMigrating) -> None:
        self._require_primary()
        for slot in command.slots:
            if self._slot_map.owners[slot] is not self._me:
                raise CommandRefused(f"ERR I'm not the owner of hash slot {slot}")
        target = self._target(command.node_id, "I don't know about node")
        for slot in command.slots:
            before = self._members.get(self._slot_map.migrating.get(slot, ""))
            if before is not None and before is not target and self._can_continue(before):
                # Two tools are migrating this slot at once. Each would move some keys to its own target, and
                # the target that ends up without the slot would delete its keys.
                raise CommandRefused(f"ERR Hash slot {slot} is already migrating to {before.node_id}")
        self._slot_map.marks.set_migrating(command.slots, target.node_id)
        self._slots.stop_defending(slotset.from_slots(command.slots))
        self._changed()

    def _can_continue(self, target: Peer) -> bool:
        """Returns whether a migration's target is up, or has a replica to take over the moved keys."""
        members = self._members
        shard = (target, *members.replicas_of(target.node_id))
        return not target.is_replica and not all(peer.failed for peer in shard)

    def importing(self, command: SetSlotImporting) -> None:
        self._require_primary()
        for slot in command.slots:
            if self._slot_map.owners[slot] is self._me:
                raise CommandRefused(f"ERR I'm already the owner of hash slot {slot}")
        source = self._target(command.node_id, "I don't know about node")
        self._slot_map.marks.set_importing(command.slots, source.node_id)
        self._changed()

    def stable(self, command: SetSlotStable) -> None:
        self._require_primary()
        self._slot_map.marks.close(migrating=command.slots, importing=command.slots)
        self._changed()

    def node(self, command: SetSlotNode) -> None:
        """Runs CLUSTER SETSLOT NODE, which completes a slot migration on this node.

        The migration's target takes a new config epoch without an election, because it must beat the
        source's. Two targets that do so at once get the same epoch, which myself/config_epoch.py resolves.
        They claim different slots, so ownership stays clear meanwhile. With cluster-write-acks the target
        asks a majority first (claims.py).
        """
        self._require_primary()
        target = self._target(command.node_id, "Unknown node")
        for slot in command.with_keys if target is not self._me else ():
            if self._slot_map.owners[slot] is self._me:
                raise CommandRefused(
                    f"ERR Can't assign hashslot {slot} to a different node while I still hold keys "
                    "for this hash slot."
                )
        self._slot_map.marks.close(migrating={*command.slots}.difference(command.with_keys))
        if target is self._me:
            self._take(command.slots)
        else:
            self._give(command, target)

    def _take(self, slots: tuple[int, ...]) -> None:
        slot_map = self._slot_map
        moved = [slot for slot in slots if slot in slot_map.importing and not slot_map.is_restoring(slot)]
        imported = slotset.from_slots(moved)
        if imported and self._env.settings.write_acks:
            self._slots.accept(imported)
        elif imported:
            slot_map.marks.close(importing=moved)
            if self._config_epoch.take_greatest():
                text = slotset.ranges_text(slotset.to_ranges(imported), ",", is_short=True)
                self._outbox.trace(
                    "warning", f"configEpoch updated to {self._me.config_epoch} after importing slot {text}"
                )
            self._slots.claim(imported, imported=True)
            self._changed()
        if others := slotset.without(slotset.from_slots(slots), imported):
            slot_map.marks.close(importing=slotset.to_slots(others))
            self._slots.claim(others)
            self._changed()

    def _give(self, command: SetSlotNode, target: Peer) -> None:
        slots = slotset.from_slots(command.slots)
        mine = slots & self._me.owned
        self._slot_map.marks.drop_accepted(slots)
        if others := slots ^ mine:
            # The new owner's own claim will follow, so this change need not be saved at once.
            self._slots.bind(others, target)
        if command.with_keys:
            # The target's claim arrived before this command, so the check for remaining keys did not apply.
            # Reopen the slots, so that a tool can still move them.
            self.keys_loaded(KeysLoaded(command.with_keys))
        if mine:
            self._slots.hand_over(mine, target)
            self._changed()

    def keys_loaded(self, command: KeysLoaded) -> None:
        """Makes keys reachable that are in slots this primary does not own, for example after restoring a
        file.

        Clients are redirected to the owner, and tools inspect only migrating and importing slots. This node
        therefore takes an unassigned slot, and marks another node's slot as importing, so that `--cluster
        fix` moves the keys. A replica does nothing, because it mirrors its primary. The keys of an atomic
        migration stay hidden, because they may be incomplete or outdated.
        """
        slot_map = self._slot_map
        if self._me.is_replica:
            return
        unassigned = []
        hidden = slots_of((*slot_map.own_migrations.values(), *slot_map.replicated_migrations.values()))
        for slot in slotset.to_slots(slotset.without(slotset.from_slots(command.slots), hidden)):
            owner = slot_map.owners[slot]
            if owner is None and not slot_map.is_restoring(slot):  # A restored slot may be half filled.
                unassigned.append(slot)
                self._outbox.trace(
                    "warning", f"I have keys for unassigned slot {slot}. Taking responsibility for it."
                )
            elif owner is not None and owner is not self._me and slot not in slot_map.importing:
                slot_map.marks.set_importing((slot,), owner.node_id)
                self._outbox.trace(
                    "warning",
                    f"I have keys for slot {slot}, but the slot is assigned to another node. "
                    "Setting it to importing state.",
                )
                self._changed()
        slot_map.marks.note_stray_keys(command.slots)
        if unassigned:
            self._slots.claim(slotset.from_slots(unassigned))
