"""Refuses the admin commands and saved states that would break an unsharded cluster."""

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
from starling.cluster.core.nodes_format import SavedView
from starling.cluster.core.settings import Settings
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_state import VOTERS_MIN


class OtherKindError(Exception):
    """nodes.conf belongs to a sharded cluster and this node is unsharded, or the reverse."""


def check_saved(settings: Settings, saved: SavedView) -> None:
    """Raises OtherKindError, because the two kinds count different majorities. A blank node may change."""
    is_blank = len(saved.peers) == 1 and not (saved.me.claims or saved.cluster_id)
    if is_blank or settings.unsharded == (saved.voters is not None):
        return
    if settings.unsharded:
        raise OtherKindError("belongs to a sharded cluster, but cluster-unsharded is yes")
    raise OtherKindError("belongs to an unsharded cluster, but cluster-unsharded is no")


def warn_of_few_voters(env: parts.Environment, outbox: parts.Outbox) -> None:
    replicas = env.settings.replicas
    if env.settings.unsharded and replicas + 1 < VOTERS_MIN:
        outbox.trace(
            "warning",
            f"WARNING cluster-replicas {replicas} gives fewer than {VOTERS_MIN} voters, so this unsharded "
            "cluster stops serving when any of them fails",
        )


def check_command(members: parts.Members, voters: parts.Voters, command: AdminCommand) -> None:
    """Raises CommandRefused if an unsharded cluster does not allow the command."""
    match command:
        case AddSlots() | DelSlots() | FlushSlots():
            raise CommandRefused("ERR In an unsharded cluster, the primary always owns all slots")
        case BumpEpoch() | SetConfigEpoch():
            # A primary that has been replaced could otherwise issue the newest list of voters.
            raise CommandRefused("ERR In an unsharded cluster, only a failover changes the config epoch")
        case Forget(node_id) if node_id in voters and members.get(node_id) is not None:
            raise CommandRefused("ERR Can't forget a voter of an unsharded cluster. Use CLUSTER DRAIN.")
        case Reset(hard=False) if voters.include_me:
            raise CommandRefused(
                "ERR This node is a voter of an unsharded cluster. Use CLUSTER DRAIN first, or CLUSTER RESET "
                "HARD, which is the same as losing its disk."
            )
        case Replicate(node_id) if (peer := members.get(node_id)) and not (peer.owned or peer.is_replica):
            raise CommandRefused("ERR In an unsharded cluster, only the primary can have replicas")
