"""Inspects the simulated nodes' internal state to decide whether a fault may destroy a node's data.

Waiting for replica acks (cluster-write-acks) cannot protect a write if all its copies are lost at once, so
faults must leave one copy.
"""

from __future__ import annotations

from starling.tools.sim.history.state import RunState, core_of, id_of
from starling.tools.sim.nodes.cluster import SimHost


def is_redundant(state: RunState, host: SimHost) -> bool:
    """Returns whether another running node has every write that this node's shard has acknowledged."""
    if len(core_of(host).peers) == 1:
        return True
    primary = _primary_of(state, host)
    if primary is None:
        return False
    core = core_of(primary)
    in_sync = core.agreed_in_sync
    if core.me.owned and not in_sync:
        # Either write acks are off, or a new primary does not know yet which replicas are in sync.
        return state.cluster.write_acks == 0
    if primary is not host and not core.replication.is_comparing_data and _is_reliable(state, primary):
        # A primary without slots may have restarted empty without being marked so.
        return bool(core.me.owned) or _is_streaming(host, primary)
    others = [each for each in state.cluster.alive() if each not in (host, primary)]
    holders = [each for each in others if _is_reliable(state, each) and _has_synced(each)]
    if core.me.owned:
        return any(id_of(each) in (in_sync or ()) for each in holders)
    acknowledged = primary.node.write_acks.acknowledged
    return any(
        _is_streaming(each, primary) and each.node.replication.offset >= acknowledged for each in holders
    )


def is_replaceable(state: RunState, host: SimHost) -> bool:
    """Returns whether the cluster can lose this node permanently without losing writes or availability.

    Another node must hold all acknowledged writes. Also, the shard's list of replicas that are eligible for
    promotion must not be changing. A pending change could remove the very replica that the failover would
    need.
    """
    primary = _primary_of(state, host)
    if primary is None or not is_redundant(state, host):
        return False
    core = core_of(primary)
    return core.proposed_in_sync == core.agreed_in_sync and not core.replication.is_comparing_data


def _primary_of(state: RunState, host: SimHost) -> SimHost | None:
    me = core_of(host).me
    shard = me.primary_id or me.node_id
    found = (each for each in state.cluster.alive() if id_of(each) == shard)
    return next((each for each in found if not core_of(each).me.is_replica), None)


def _is_reliable(state: RunState, host: SimHost) -> bool:
    return host.host not in state.leaving and host.host not in state.failing


def _has_synced(replica: SimHost) -> bool:
    core = core_of(replica)
    return core.replication.synced and not core.replication.syncing


def _is_streaming(replica: SimHost, primary: SimHost) -> bool:
    ours, theirs = replica.node.replication, primary.node.replication
    return (
        core_of(replica).me.primary_id == id_of(primary)
        and ours.link_up
        and ours.id == theirs.id
        and ours.offset <= theirs.offset
    )
