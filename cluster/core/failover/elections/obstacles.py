"""The reasons why a node cannot bring its shard back without an operator."""

from __future__ import annotations

from enum import StrEnum

from starling.cluster.core.failover.elections import missed_writes
from starling.cluster.core.state import parts
from starling.protocol.data_state import DataState


class Obstacle(StrEnum):
    """The values of cluster_failover_blocked in CLUSTER INFO."""

    NO_FAILOVER = "no-failover"
    NO_DATA = "no-data"
    NOT_IN_SYNC = "not-in-sync"
    DATA_TOO_OLD = "data-too-old"
    MISSED_WRITES = "missed-writes"
    APPLY_ERROR = "apply-error"
    DAMAGED_DATA = "damaged-data"
    VOTER_IN_DOUBT = "voter-in-doubt"
    WAITING_FOR_REPLICA = "waiting-for-replica"


_DISCONNECTED = "Disconnected from master for longer than allowed."
LOG_TEXTS = {
    Obstacle.NO_DATA: _DISCONNECTED,
    Obstacle.DATA_TOO_OLD: _DISCONNECTED,
    Obstacle.MISSED_WRITES: "The master saved writes while this replica could not sync. Start the master "
    "again, or give them up with CLUSTER FAILOVER FORCE.",
    Obstacle.APPLY_ERROR: "A command from the master could not be applied.",
    Obstacle.DAMAGED_DATA: "The data was edited or is damaged. Start a node with an intact copy, or serve "
    "this one with CLUSTER FAILOVER TAKEOVER.",
}


def data_obstacle(
    env: parts.Environment, members: parts.Members, local_copy: parts.LocalCopy
) -> Obstacle | None:
    """Returns what keeps this replica from standing for election with the data that it has, or None."""
    settings, state = env.settings, local_copy.data.state
    if state is DataState.DIVERGED:
        return Obstacle.APPLY_ERROR
    if state is DataState.DAMAGED:
        return Obstacle.DAMAGED_DATA
    # A replica that has never synced, or is in the middle of a full sync, has no usable data. It may have
    # just restarted empty. Files that may lack the latest writes will do only without cluster-write-acks.
    has_data = state >= (DataState.PROVEN if settings.write_acks else DataState.RESTORED)
    needs_data = settings.write_acks or settings.replica_validity_factor
    if local_copy.syncing or state.is_discarded or (needs_data and not has_data):
        return Obstacle.NO_DATA
    if missed_writes.may_return(members, local_copy) and settings.replica_validity_factor:
        return Obstacle.MISSED_WRITES
    # An in-sync replica has every acknowledged write at any age, and the voters know who is in sync.
    return Obstacle.DATA_TOO_OLD if local_copy.is_too_old() and not settings.write_acks else None
