"""Finds the current primary of a shard.

A failover can normally be recognized because the old primary loses all its slots. That does not work for a
primary that is importing its first slots and owns none yet. Among the primaries with the same shard id, the
one with the greatest config epoch is then the current one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from starling.cluster.core.peers import Peer

if TYPE_CHECKING:
    from starling.cluster.core.state.state import State


def same_shard(state: State, one: Peer, other: Peer) -> bool:
    return state.shard_id(one) == state.shard_id(other)


def supersedes(state: State, new: Peer, old: Peer) -> bool:
    """Returns whether `new` has replaced `old`, which still announces itself as a primary."""
    if new.is_replica or old.is_replica or new.config_epoch <= old.config_epoch:
        return False
    # Older releases could leave two working primaries with one shard id. Their slots are disjoint.
    return same_shard(state, new, old) and (not old.owned or bool(new.claims & old.claims))


def successor(state: State, primary: Peer) -> Peer | None:
    """Returns the newest primary that has taken over the shard of `primary`, or None. It scans all
    members.
    """
    found = [peer for peer in state.peers.values() if supersedes(state, peer, primary)]
    return max(found, key=lambda peer: peer.config_epoch, default=None)


def slotless_successor(state: State, peer: Peer) -> Peer | None:
    """Returns the node that has replaced `peer` if `peer` is a primary without slots, otherwise None.

    A primary with slots needs no such check: its replacement shows in the slots having a new owner.
    """
    return None if peer.is_replica or peer.claims else successor(state, peer)


def current_primary(state: State, peer: Peer) -> Peer:
    """Returns the current primary of a peer's shard, in this node's view. Takes O(members)."""
    seen: set[str] = set()
    while peer.node_id not in seen and peer.is_replica:
        seen.add(peer.node_id)
        peer = state.peers.get(peer.primary_id or "", peer)
    return successor(state, peer) or peer
