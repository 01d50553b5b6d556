"""Decides whether CLIENT PAUSE keeps a replica from applying its primary's stream.

The replica buffers the stream meanwhile. Its offset stands still, so to its primary it is a lagging replica.
"""

from __future__ import annotations

from starling.cluster.node.replication.host import ReplicaHost

PAUSE_POLL_MS = 10


def holds_stream(host: ReplicaHost) -> bool:
    """Returns whether the stream must wait. The pause is ignored where it would lose writes or make the shard
    unavailable.
    """
    server, replica_side = host.server, host.server.replica_side
    if not (server.is_paused_for("client") and replica_side.link_up):
        return False
    if replica_side.sync_buffer_bytes >= replica_side.sync_buffer_limit_bytes:
        return False  # A full buffer stops reading, which would hide the primary's death.
    core = server.core
    if core is None:
        return True
    # With write acks, the primary's clients wait for this replica. A failover needs its true offset.
    primary = core.members.my_primary()
    return not (core.settings.write_acks or core.is_failing_over or primary is None or primary.failing)
