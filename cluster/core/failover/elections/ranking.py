"""The order in which the replicas of a shard are preferred as its next primary.

In an election, the newest data comes first, because any other winner would discard writes. Health, built
search indexes and replica-priority decide among equal copies. A hand-over waits for its replica to catch up,
so there they come first. A winner that was elected only for its data therefore hands over afterwards
(step_down.py).
"""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts


def preference(peer: Peer) -> tuple[bool, int, int]:
    """Returns a sort key for replicas with the same data. The smallest is the best."""
    return peer.health.is_sick, peer.indexes, peer.priority


def siblings(members: parts.Members) -> list[Peer]:
    """Returns the other replicas of this replica's primary."""
    ids = members.replica_index.of(members.me.primary_id or "")
    return [members.peers[node_id] for node_id in ids if node_id != members.me.node_id]


def rank(members: parts.Members, local_copy: parts.LocalCopy) -> int:
    """Returns how many replicas should stand for election before this one. A random delay breaks ties."""
    ours = -local_copy.offset, preference(members.me)
    return sum(
        (-each.replication_offset, preference(each)) < ours
        for each in siblings(members)
        if not (each.no_failover or each.failed)
    )


def strict_rank(members: parts.Members, local_copy: parts.LocalCopy) -> int:
    """Returns the rank for an election without a random delay, in which the node id breaks ties.

    A replica that has not answered our probe may be ahead of us, and is ranked first until it does.
    """
    ours = -local_copy.offset, preference(members.me), members.me.node_id
    return sum(
        bool(each.ping_sent_ms) or (-each.replication_offset, preference(each), each.node_id) < ours
        for each in siblings(members)
        if not (each.no_failover or each.failing or each.is_loading)
    )


def preferred_siblings(members: parts.Members) -> frozenset[str]:
    """Returns the ids of the live replicas that would be preferred to this one if they had its data and its
    indexes.
    """
    ours = members.me.health.is_sick, members.me.priority
    live = (each for each in siblings(members) if not each.failing)
    return frozenset(each.node_id for each in live if (each.health.is_sick, each.priority) < ours)
