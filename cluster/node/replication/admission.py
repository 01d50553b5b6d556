"""Whether a cluster node may feed a replica: it must be that replica's primary, and not have older data."""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.orders import ReplicaReported
from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.replication.primary import Replica
from starling.cluster.server.server import Server
from starling.protocol.position import Content, DataReport, Position
from starling.protocol.psync import COMPARING_DATA


def wrong_primary(core: Core | None, replica: Replica) -> bytes:
    """The error for a cluster replica that has reached another node than its primary; empty if it has not."""
    if not replica.node_id:
        return b""
    if core is None:
        return b"NOMASTERLINK Can't SYNC a cluster replica: cluster support is disabled here"
    member, me = core.member(replica.node_id), core.me
    if member is None:
        # CLUSTER RESET SOFT keeps the node id but forgets all members.
        return b"NOMASTERLINK Can't SYNC: you are not a member of my cluster"
    expected = replica.primary_id
    if not expected:
        # Older releases do not name their primary. Gossip shows if it is a node whose address we have taken.
        followed = core.peers.get(member.primary_id or "", me)
        expected = followed.node_id if followed.client_address == me.client_address else me.node_id
    return b"" if expected == me.node_id else b"NOMASTERLINK Can't SYNC: I am not your primary"


def older_data(host: ReplicaHost, replica: Replica, asked_id: str, asked_offset: int) -> bytes:
    """The error while a restarted primary may have older data than a replica; empty once it may serve."""
    core = host.server.core
    if core is None:
        return b""
    loaded = core.loaded_data
    # A replica that has our current id got its data from us after the restart.
    if loaded is not None and replica.node_id and asked_id != host.replication.id:
        data = replica.data or _estimate(asked_id, asked_offset)
        is_suspect = replica.data is not None or data.position.offset > loaded.position.offset
        if core.hollow or (is_suspect and host.is_unchanged_since_start()):
            report = ReplicaReported(replica.node_id, data, is_estimate=replica.data is None)
            core.order(host.world.now_ms(), report)
    return COMPARING_DATA if core.hollow else b""


def _estimate(asked_id: str, asked_offset: int) -> DataReport:
    """What PSYNC alone says about a replica of an older release. We assume the most that it may have."""
    return DataReport(Position(asked_id, max(0, asked_offset - 1)), Content.KEYS, is_live=True)


def describe_data(server: Server) -> DataReport:
    """This cluster node's copy of its shard."""
    core = server.core
    assert core is not None
    slots = server.databases[0].filled_slots()
    primary = core.primary()
    is_live = primary is not None and core.synced and not server.replication.data_discarded
    if primary is not None and not is_live:
        # After CLUSTER REPLICATE, a replica holds another shard's keys until its first sync.
        ours = sum(
            core.owners.id_of(slot) == primary.node_id or slot in core.replicated_marks for slot in slots
        )
        if 2 * ours < len(slots):
            return DataReport(Position(), Content.NOTHING)
    content = Content.FUNCTIONS if any(server.scripting.libraries.codes()) else Content.NOTHING
    replication = server.replication
    position, is_diverged = replication.position(), bool(replication.divergence.error)
    if is_diverged:
        # It has kept applying the stream, so it may well have more than a restarted primary.
        position = Position(position.id, replication.written_offset, position.ancestors)
    return DataReport(position, Content.KEYS if slots else content, is_live, is_diverged)
