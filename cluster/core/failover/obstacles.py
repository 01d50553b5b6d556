"""The reasons why a node cannot bring its shard back without an operator."""

from __future__ import annotations

from enum import StrEnum

from starling.cluster.core.failover import missed_writes
from starling.cluster.core.state import parts


class Obstacle(StrEnum):
    """The values of cluster_failover_blocked in CLUSTER INFO."""

    NO_FAILOVER = "no-failover"
    NO_DATA = "no-data"
    NOT_IN_SYNC = "not-in-sync"
    DATA_TOO_OLD = "data-too-old"
    MISSED_WRITES = "missed-writes"
    APPLY_ERROR = "apply-error"
    VOTER_IN_DOUBT = "voter-in-doubt"
    WAITING_FOR_REPLICA = "waiting-for-replica"


_DISCONNECTED = "Disconnected from master for longer than allowed."
LOG_TEXTS = {
    Obstacle.NO_DATA: _DISCONNECTED,
    Obstacle.DATA_TOO_OLD: _DISCONNECTED,
    Obstacle.MISSED_WRITES: "The master saved writes while this replica could not sync. Start the master "
    "again, or give them up with CLUSTER FAILOVER FORCE.",
    Obstacle.APPLY_ERROR: "A command from the master could not be applied.",
}


def data_obstacle(
    env: parts.Environment, members: parts.Members, replication: parts.Replication
) -> Obstacle | None:
    """Returns what keeps this replica from standing for election with the data that it has, or None."""
    settings = env.settings
    if replication.diverged:
        return Obstacle.APPLY_ERROR
    # A replica that has never synced, or is in the middle of a full sync, has no usable data. It may have
    # just restarted empty. Files that may lack the latest writes will do only without cluster-write-acks.
    has_data = replication.synced or (replication.restored_ms is not None and not settings.write_acks)
    if replication.syncing or (not has_data and (settings.write_acks or settings.replica_validity_factor)):
        return Obstacle.NO_DATA
    if missed_writes.may_return(members, replication) and settings.replica_validity_factor:
        return Obstacle.MISSED_WRITES
    # An in-sync replica has every acknowledged write at any age, and the voters know who is in sync.
    return Obstacle.DATA_TOO_OLD if replication.is_too_old() and not settings.write_acks else None
