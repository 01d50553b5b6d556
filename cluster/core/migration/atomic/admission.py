"""Decides whether an atomic slot migration may start, and which commands must wait for one to end."""

from __future__ import annotations

from starling.cluster.core.admin_commands import (
    AddSlots,
    AdminCommand,
    CommandRefused,
    DelSlots,
    FlushSlots,
    Forget,
    Replicate,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
)
from starling.cluster.core.data.migration_commands import StartExport
from starling.cluster.core.data.migration_records import (
    ENDED,
    HANDED_OVER,
    MIGRATIONS_MAX,
    UNDECIDED,
    Phase,
    SlotMigration,
    slots_of,
)
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_state import Record
from starling.protocol.spread import HOME_SLOT

NOTHING_SPREAD = (
    "ERR Slots cannot be moved while no database is spread, because requests may span slots. Use `starling "
    "scale` with --shards and --spread"
)


def check_migration(
    members: parts.Members,
    voters: parts.Voters,
    slot_map: parts.SlotMap,
    local_copy: parts.LocalCopy,
    slots: int,
    source_id: str,
    target_id: str,
) -> None:
    """Raises CommandRefused unless these slots can move from `source_id` to `target_id`, in this node's view.

    An error that starts with TRYAGAIN has a cause that normally passes within moments.
    """
    if not 0 < slots <= slotset.ALL_SLOTS:
        raise CommandRefused("ERR No slots to migrate")
    source, target = _primary(members, source_id), _primary(members, target_id)
    if members.same_shard(source, target):
        raise CommandRefused("ERR The source and the target belong to the same shard")
    is_involved = members.me in (source, target)
    if is_involved:
        _check_overlap(members, slot_map, slots)
    if foreign := slotset.without(slots, source.owned):
        # Only the source knows for certain. Another node may not have heard of the slot's last move yet.
        code = "ERR" if source is members.me else "TRYAGAIN"
        raise CommandRefused(f"{code} Slot {_first(foreign)} is not served by node {source_id}")
    for peer in (source, target):
        if peer.failing:
            raise CommandRefused(f"TRYAGAIN Node {peer.node_id} is not reachable")
    if is_involved and local_copy.is_comparing_data:
        raise CommandRefused("TRYAGAIN This node has restarted and is comparing its data with its replicas")
    if not voters.can_reach_majority():
        raise CommandRefused("TRYAGAIN A majority of the primaries is not reachable")


def check_home_slot(management: parts.Management, slot_map: parts.SlotMap, slots: int) -> None:
    """Raises CommandRefused if whole databases would lose their slot. A lost shard's may be reassigned,
    even if no majority is left to mark it as FAIL.
    """
    home = slot_map.owners[HOME_SLOT]
    if management.spread.has_whole and slotset.contains(slots, HOME_SLOT) and home and not home.failing:
        raise CommandRefused(f"ERR Slot {HOME_SLOT} cannot move, because the whole databases belong to it")


def check_spread(
    members: parts.Members,
    slot_map: parts.SlotMap,
    management: parts.Management,
    agreed: Record,
    command: StartExport | SetSlotMigrating | SetSlotImporting | SetSlotNode,
) -> None:
    """Raises CommandRefused if the whole and spread databases forbid a command that moves slots.

    They can change while one shard has all slots. Only the coordinator, whose record is `agreed`, knows
    that no change is under way, and it proposes none once a slot is open.
    """
    slots = command.slots if isinstance(command, StartExport) else slotset.from_slots(command.slots)
    if isinstance(command, SetSlotNode) and (owner := members.peers.get(command.node_id)) is not None:
        slots = slotset.without(slots, owner.owned)
    if slots and not management.spread:
        raise CommandRefused(NOTHING_SPREAD)
    check_home_slot(management, slot_map, slots)
    is_alone = members.me.owned == slotset.ALL_SLOTS and management.config.shape.shards
    if slots and is_alone and not (agreed.term and agreed.spread == management.saved.record.spread):
        raise CommandRefused("TRYAGAIN The coordinator has yet to confirm which databases are spread")


def _primary(members: parts.Members, node_id: str) -> Peer:
    peer = members.peers.get(node_id)
    if peer is None or peer.handshake:
        raise CommandRefused(f"ERR Unknown node {node_id[:64]}")
    if peer.is_replica:
        raise CommandRefused(f"ERR Node {node_id} is not a primary")
    if peer.primary_id is not None:
        # It only stands in for a demoted primary until its own claim arrives. That claim has the shard id,
        # by which the record finds the other shard.
        raise CommandRefused(f"TRYAGAIN Node {node_id} has not announced its promotion yet")
    return peer


def _check_overlap(members: parts.Members, slot_map: parts.SlotMap, slots: int) -> None:
    if is_open := slots & slotset.from_slots((*slot_map.migrating, *slot_map.importing)):
        raise CommandRefused(f"ERR Slot {_first(is_open)} is being migrated key by key")
    _require_unused(members, slot_map, slots)
    if len(slot_map.migrations) >= MIGRATIONS_MAX:
        raise CommandRefused("TRYAGAIN Too many slot migrations are in progress")


def check_command(members: parts.Members, slot_map: parts.SlotMap, command: AdminCommand) -> None:
    """Raises CommandRefused if a CLUSTER subcommand would interfere with one of this primary's migrations."""
    match command:
        case AddSlots() | DelSlots() | SetSlotMigrating() | SetSlotImporting():
            _require_unused(members, slot_map, slotset.from_slots(command.slots))
        case FlushSlots():
            _require_unused(members, slot_map, members.me.owned)
        case SetSlotNode():
            if moved := [slot for slot in command.slots if slot_map.owners.id_of(slot) != command.node_id]:
                _require_unused(members, slot_map, slotset.from_slots(moved))
        case Replicate() if not members.me.owned and slots_of(slot_map.own_migrations.values(), UNDECIDED):
            raise CommandRefused("TRYAGAIN Slots are being handed over")
        case Forget():
            _require_peer_down(members, slot_map, command.node_id)


def _require_unused(members: parts.Members, slot_map: parts.SlotMap, slots: int) -> None:
    """Raises CommandRefused if one of these slots belongs to an atomic migration of this primary, or if
    `starling import` is filling it.
    """
    if slot_map.replicated.import_stage:
        raise CommandRefused("ERR Slots cannot move until `starling import` has finished")
    for record in slot_map.own_migrations.values():
        if shared := record.slots & slots:
            if _is_finishing(members, record):
                raise CommandRefused(f"TRYAGAIN Slot {_first(shared)} is in a slot migration that is ending")
            raise CommandRefused(f"ERR Slot {_first(shared)} is in slot migration {record.migration_id}")


def _is_finishing(members: parts.Members, record: SlotMigration) -> bool:
    is_claimed = record.phase is Phase.READY and bool(record.slots & members.me.owned)
    return is_claimed or record.phase is Phase.RELEASED or record.phase in ENDED


def _require_peer_down(members: parts.Members, slot_map: parts.SlotMap, node_id: str) -> None:
    """Refuses CLUSTER FORGET of a reachable primary with which slots are changing hands.

    Forgetting it declares its shard lost, and this node would then serve the slots. Both might serve them.
    """
    peer = members.get(node_id)
    for record in slot_map.own_migrations.values():
        is_undecided = record.phase in HANDED_OVER or record.phase is Phase.READY
        if is_undecided and record.peer_id == node_id and peer is not None and not peer.failing:
            raise CommandRefused(f"TRYAGAIN Slots are being handed over with node {node_id}")


def _first(slots: int) -> int:
    return (slots & -slots).bit_length() - 1
