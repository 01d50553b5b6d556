"""Decides whether a node may sync a replica.

The replica must run a supported release. A cluster node must be that replica's primary. Its data must also
not be older than the replica's, or the sync would destroy newer writes.
"""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.server_reports import ReplicaReported
from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.node.replication.sync_sharing import is_server
from starling.cluster.replication.primary import Replica
from starling.cluster.server.newer_types import NewerKeys, is_older
from starling.cluster.server.server import Server
from starling.cluster.spec.version import UNSUPPORTED_RELEASE
from starling.protocol.data_state import DataState
from starling.protocol.gossip import slotset
from starling.protocol.position import Content, DataReport, Position
from starling.protocol.psync import COMPARING_DATA, DATA_FEATURES
from starling.protocol.rdb import versions


def unsupported_release(host: ReplicaHost, replica: Replica, psync_id: str, newer_keys: NewerKeys) -> bytes:
    """Returns an error if the replica is a Starling node that could not load all our data, or else b"".

    It would drop its own data before it noticed. Redis, Valkey and tools report no features, and are synced.
    """
    core = host.server.core
    is_starling = replica.node_id or replica.rdb_version == versions.STARLING
    is_too_old = is_starling and is_server(replica) and DATA_FEATURES & ~replica.features
    peer = core.members.get(replica.node_id) if core is not None else None
    if is_too_old or (peer is not None and peer.is_refused):
        cause = UNSUPPORTED_RELEASE
    elif is_older(replica) and is_server(replica) and newer_keys.exist():
        cause = "it runs release 2.0, which cannot hold time series, sketches or arrays. Upgrade it."
    else:
        return b""
    if not wrong_primary(core, replica):
        older_data(host, replica, psync_id)  # A restarted primary must still learn who has the newest data.
    reason = f"Refusing the replica at {replica.address}: {cause}"
    host.clients.log_throttled("warning", reason)
    return b"NOMASTERLINK " + reason.encode()


def wrong_primary(core: Core | None, replica: Replica) -> bytes:
    """Returns an error if a replica's PSYNC reached another node at its primary's address, or else b""."""
    if not replica.node_id:
        return b""
    if core is None:
        return b"NOMASTERLINK Can't SYNC a cluster replica: cluster support is disabled here"
    if core.members.get(replica.node_id) is None:
        # CLUSTER RESET SOFT keeps the node id but forgets all members.
        return b"NOMASTERLINK Can't SYNC: you are not a member of my cluster"
    return b"" if replica.primary_id == core.me.node_id else b"NOMASTERLINK Can't SYNC: I am not your primary"


def older_data(host: ReplicaHost, replica: Replica, psync_id: str) -> bytes:
    """Returns an error that refuses PSYNC while this primary, after a restart, is still checking whether a
    replica has newer data, which a full sync would destroy. Returns b"" if the sync may proceed.
    """
    core = host.server.core
    if core is None:
        return b""
    if host.server.import_stage.name and not replica.node_id:
        # The source of the import must keep its data until the import has ended.
        return b"NOMASTERLINK Can't SYNC until `starling import` has finished"
    # If this node may have missed changes of the shared users, it accepts PSYNC only to learn the replica's
    # position, and must send no data.
    is_report_only = core.local_copy.is_comparing_data and not core.shared.is_current
    loaded = core.loaded_data
    # A replica that has the id which we took at the restart got its data from us.
    if (
        loaded is not None
        and replica.data is not None
        and (psync_id != host.replication.id or psync_id == loaded.position.id)
        and (core.local_copy.is_comparing_data or host.is_unchanged_since_start())
    ):
        core.execute(host.world.now_ms(), ReplicaReported(replica.node_id, replica.data))
    return COMPARING_DATA if core.local_copy.is_comparing_data or is_report_only else b""


def describe_data(server: Server) -> DataReport:
    """Returns this node's replication id and offset, and whether it holds any of its shard's data. After a
    primary restarts, these reports show whether one of its replicas has newer data.
    """
    core = server.core
    assert core is not None
    slots = server.filled_slots()
    primary = core.members.my_primary()
    primary_epoch = primary.config_epoch if primary is not None else 0
    state = server.replication.data.state
    if primary is not None and not state.is_complete:
        # After CLUSTER REPLICATE, a replica holds another shard's keys until its first sync.
        known = (
            primary.owned | core.slot_map.migration_slots | slotset.from_slots(core.slot_map.replicated_marks)
        )
        ours = (known & slotset.from_slots(slots)).bit_count()
        # A drained source joins the target's shard with outdated copies of that shard's keys.
        shard_id = core.members.shard_id(core.me)
        exports = (each for each in core.slot_map.migrations.values() if each.is_export)
        is_drained = any(each.peer_shard_id == shard_id for each in exports)
        if is_drained or 2 * ours < len(slots):
            return DataReport(Position(), Content.NOTHING, DataState.EMPTY, primary_epoch=primary_epoch)
    has_definitions = server.scripting.libraries.has_unshared() or server.search
    content = Content.FUNCTIONS if has_definitions else Content.NOTHING
    replication = server.replication
    position = replication.position()
    if replication.divergence.error:
        # A diverged replica keeps applying the stream, so it may have more data than a restarted primary.
        position = Position(position.id, replication.written_offset, position.ancestors)
    is_durable = server.options.appendonly and server.options.appendfsync == "always"
    # Without a recorded source, use this node's own id and config epoch. That is right for a former primary.
    # A restarted replica has its primary's epoch from nodes.conf, so its data is not taken for that of an
    # overtaken winner.
    source_id, epoch = core.local_copy.data_source or (core.me.node_id, core.me.config_epoch)
    rival_epoch = 0 if source_id == core.me.primary_id else epoch
    if not state.is_flawed and (core.local_copy.is_outdated() or core.local_copy.has_missed_writes):
        state = min(state, DataState.SUSPECT)
    content = Content.KEYS if slots else content
    is_unstored = server.stored.is_behind() or replication.awaits_aof()
    return DataReport(position, content, state, is_durable, rival_epoch, primary_epoch, is_unstored)
