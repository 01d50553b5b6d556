"""Keeps a replica that cannot sync from replacing a primary that has newer writes on disk.

A wrong password, an ACL rule or a certificate stops replication but not the cluster bus. The replica would be
elected when its primary restarts, and would undo all writes since the link broke. So the primary reports its
last write over the bus. With cluster-write-acks, the in-sync set does this job.
"""

from __future__ import annotations

from starling.cluster.core.server_reports import WritesSaved
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import LastWrite


def notify_replicas(outbox: parts.Outbox, members: parts.Members, saved: WritesSaved) -> None:
    for peer in filter(None, map(members.get, saved.unlinked_replicas)):
        if peer.replication_offset < saved.offset and not peer.seems_down():
            outbox.send(peer, LastWrite(*outbox.header(), saved.offset))


def may_return(members: parts.Members, local_copy: parts.LocalCopy) -> bool:
    """Whether the primary may still return with the writes that this replica has missed. It cannot if a new
    node runs at its address, because it has then lost its disk.
    """
    if not local_copy.has_missed_writes or (primary := members.my_primary()) is None:
        return False
    return not any(
        peer is not primary and peer.machine == primary.machine and not peer.seems_down()
        for peer in members.others
    )
