"""Inspects the simulated nodes' internal state to tell which of them have a shard's data.

Waiting for replica acks (cluster-write-acks) cannot protect a write if all its copies are lost at once, so
faults must leave one copy.
"""

from __future__ import annotations

from itertools import product

from starling.cluster.store.digest import dataset_digest
from starling.protocol.gossip import slotset
from starling.protocol.spread import HOME_SLOT
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.state import RunState


def is_redundant(state: RunState, host: Machine) -> bool:
    """Returns whether another running node has every write that this node's shard has acknowledged."""
    if host.is_unused:
        return True
    primary = _primary_of(state, host)
    if primary is None:
        return False
    core = primary.core
    in_sync = core.agreed_in_sync
    if core.me.owned and not in_sync:
        # Either write acks are off, or a new primary does not know yet which replicas are in sync.
        return state.cluster.write_acks == 0
    if primary is not host and not core.local_copy.is_comparing_data and is_reliable(state, primary):
        # A primary without slots may have restarted empty without being marked so.
        return bool(core.me.owned) or _is_streaming(host, primary)
    others = [each for each in state.machines() if each not in (host, primary)]
    holders = [each for each in others if is_reliable(state, each) and _has_synced(each)]
    if core.me.owned:
        return any(each.node_id in (in_sync or ()) for each in holders)
    acknowledged = primary.node.write_acks.acknowledged
    return any(
        _is_streaming(each, primary) and each.node.replication.offset >= acknowledged for each in holders
    )


def is_replaceable(state: RunState, host: Machine) -> bool:
    """Returns whether the cluster can lose this node permanently without losing writes or availability.

    Another node must hold all acknowledged writes. Also, the shard's list of replicas that are eligible for
    promotion must not be changing. A pending change could remove the very replica that the failover would
    need.
    """
    primary = _primary_of(state, host)
    if primary is None or not is_redundant(state, host):
        return False
    core = primary.core
    return core.proposed_in_sync == core.agreed_in_sync and not core.local_copy.is_comparing_data


def _primary_of(state: RunState, host: Machine) -> Machine | None:
    primary = state.by_id(host.core.me.primary_id or host.node_id)
    return primary if primary and primary.world.alive and not primary.core.me.is_replica else None


def is_reliable(state: RunState, host: Machine) -> bool:
    """Returns whether the node has its data in memory, and is not about to exit or be removed."""
    return host.is_up and host not in state.leaving and host not in state.failing


def _has_synced(replica: Machine) -> bool:
    core = replica.core
    return core.local_copy.data.state.is_complete and not core.local_copy.syncing


def _is_linked(replica: Machine, primary: Machine) -> bool:
    ours, theirs = replica.node.replication, primary.node.replication
    is_up = replica.node.server.replica_side.link_up
    return replica.core.me.primary_id == primary.node_id and is_up and ours.id == theirs.id


def _is_streaming(replica: Machine, primary: Machine) -> bool:
    return _is_linked(replica, primary) and replica.node.replication.offset <= primary.node.replication.offset


def is_in_sync(replica: Machine, primary: Machine) -> bool:
    """Returns whether `replica` has finished its sync with `primary` and is connected to it."""
    return replica.world.alive and _is_linked(replica, primary) and not replica.node.replication.is_stale


def differing_copy(state: RunState) -> str:
    """Describes the first replica whose data differs from that of its running primary, or returns ""."""
    digests = {host: dataset_digest(host.node.server.databases) for host in state.members()}
    for primary, digest in digests.items():
        for replica in state.replicas_of(primary):
            if digests[replica] != digest:
                return f"the data of {replica.host} differs from that of its primary {primary.host}"
    return ""


def misplaced_key(state: RunState) -> str:
    """Describes the first test key that a primary has in a wrong database, or in a stable slot of another
    shard. Returns "" if there is none.
    """
    for host in state.primaries():
        core = host.core
        for database, slot in product(host.node.server.databases, state.slots):
            owned_by = slot if database.index in core.management.spread else HOME_SLOT
            is_owned = slotset.contains(core.me.owned, owned_by) or owned_by in core.importing
            if not (is_owned and database.index in state.setup.layout.databases):
                for key in database.slot_keys(slot, database.slot_count(slot)):
                    if b"}key:" in key:
                        return f"{host.host} has {key.decode()} in database {database.index}"
    return ""
