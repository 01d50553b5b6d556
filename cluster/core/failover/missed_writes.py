"""Keeps a replica that cannot sync from replacing a primary that has newer writes on disk.

A wrong password, an ACL rule or a certificate stops replication but not the cluster bus. The replica would be
elected when its primary restarts, and would undo all writes since the link broke. So the primary reports its
last write over the bus. With cluster-write-acks, the in-sync set does this job.
"""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import WritesSaved
from starling.cluster.core.state.state import State
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.messages import LastWrite


def notify_replicas(state: State, saved: WritesSaved) -> None:
    for peer in filter(None, map(state.member, saved.unlinked_replicas)):
        is_behind = peer.replication_offset < saved.offset
        if is_behind and not peer.seems_down() and peer.supports(Capability.EXTENSIBLE):
            state.send(peer, LastWrite(state.me.node_id, state.current_epoch, saved.offset))


def receive(state: State, source: Peer, message: LastWrite) -> None:
    """A replica whose link has only just broken stays electable, as in Redis: its primary may be dying."""
    is_cut_off = not state.link_up and (state.sync_failed or state.restored_ms is not None)
    if is_cut_off and source.node_id == state.me.primary_id and message.offset > state.offset:
        state.has_missed_writes = True


def may_return(state: State) -> bool:
    """Whether missed writes are worth waiting for. They are gone if the primary has returned blank."""
    if not state.has_missed_writes or (primary := state.primary()) is None:
        return False
    return not any(
        peer is not primary and peer.machine == primary.machine and not peer.seems_down()
        for peer in state.members
    )
