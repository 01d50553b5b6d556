"""Refuses the admin commands that would break whole databases, or a cluster whose members vote."""

from __future__ import annotations

from starling.cluster.core.admin_commands import (
    AddSlots,
    AdminCommand,
    BumpEpoch,
    CommandRefused,
    DelSlots,
    FlushSlots,
    Forget,
    Replicate,
    Reset,
    SetConfigEpoch,
)
from starling.cluster.core.state import parts
from starling.protocol.spread import HOME_SLOT, Spread


def check_command(
    members: parts.Members, voters: parts.Voters, spread: Spread, command: AdminCommand
) -> None:
    """Raises CommandRefused if the cluster's state does not allow the command."""
    match command:
        case AddSlots() | DelSlots() | FlushSlots() if not spread:
            raise CommandRefused("ERR While no database is spread, the primary always owns all slots")
        case DelSlots() | FlushSlots() if spread.has_whole and members.me.owned >> HOME_SLOT & 1:
            if isinstance(command, FlushSlots) or HOME_SLOT in command.slots:
                raise CommandRefused(
                    f"ERR Slot {HOME_SLOT} holds the whole databases, and must keep its owner"
                )
        case BumpEpoch() | SetConfigEpoch() if not spread:
            # A primary that has been replaced would take all slots back, and no migration needs an epoch.
            raise CommandRefused("ERR While no database is spread, only a failover changes the config epoch")
        case Forget(node_id) if (peer := members.get(node_id)) and voters.must_keep(peer):
            raise CommandRefused("ERR Can't forget a voter of a cluster this small. Use CLUSTER DRAIN.")
        case Reset(hard=False) if members.others and voters.must_keep(members.me):
            raise CommandRefused(
                "ERR This node is a voter of its cluster. Use CLUSTER DRAIN first, or CLUSTER RESET HARD, "
                "which is the same as losing its disk."
            )
        case Replicate(node_id) if not spread and (peer := members.get(node_id)):
            if not (peer.owned or peer.is_replica):
                raise CommandRefused("ERR While no database is spread, only the primary can have replicas")
