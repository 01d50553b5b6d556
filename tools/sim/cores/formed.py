"""Builds the membership state of an already formed cluster, so that simulations can skip the setup.

The cluster is either healthy or partitioned into two halves that consider each other down. Simulating such a
split takes O(n^2) messages for n nodes, whereas building the resulting state directly takes O(n) time. A test
checks that the two methods give the same state.
"""

from __future__ import annotations

import copy
import random
from collections.abc import Collection

from starling.cluster.core.data.view_hash import digest
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.member_list import SharedView
from starling.protocol.gossip import slotset

BUS_PORT = 17000


def host(number: int) -> str:
    """Returns the IP address of simulated node number `number`, such as 10.0.0.7 for node 7."""
    return f"10.{number >> 16}.{number >> 8 & 255}.{number & 255}"


def members(rng: random.Random, count: int, primaries: int) -> list[Peer]:
    """Returns the member list of a cluster of `count` nodes: primaries that split all slots evenly, followed
    by replicas assigned to them round-robin.
    """
    peers = [_member(rng, number, primaries) for number in range(1, count + 1)]
    for number, peer in enumerate(peers[primaries:]):
        peer.is_replica, peer.primary_id = True, peers[number % primaries].node_id
    return peers


def _member(rng: random.Random, number: int, primaries: int) -> Peer:
    peer = Peer(
        f"{rng.getrandbits(160):040x}", host(number), 7000, BUS_PORT,
        incarnation=1, claim_version=1, reachable=True,
    )  # fmt: skip
    if number <= primaries:
        first, last = 16384 * (number - 1) // primaries, 16384 * number // primaries - 1
        peer.claims = peer.owned = slotset.from_ranges([(first, last)])
        peer.config_epoch = number
    return peer


def shared_view(peers: Collection[Peer]) -> SharedView:
    """Returns one member list and epoch for all simulated nodes to share, as in a cluster that has
    converged.
    """
    return SharedView(peers, current_epoch=max(peer.config_epoch for peer in peers))


def side_view(peers: Collection[Peer], side: Collection[str], cut_ms: int) -> SharedView:
    """Returns the cluster state as one side of a long-lasting partition sees it.

    If `side` has a majority of the primaries, the nodes outside it are marked FAIL as of `cut_ms`, and
    replicas within `side` have replaced the failed primaries. Otherwise the nodes outside it are only marked
    PFAIL.
    """
    known = {peer.node_id: copy.copy(peer) for peer in peers}
    primaries = [peer for peer in known.values() if peer.owned]
    voters = [peer.node_id for peer in primaries if peer.node_id in side]
    has_majority = len(voters) > len(primaries) // 2
    member_ids = sorted(known)
    members_hash = digest("".join(member_ids))
    bitmap = sum(1 << member_ids.index(node_id) for node_id in voters)
    for peer in known.values():
        if peer.node_id not in side:
            peer.suspected, peer.reachable = True, False
            if has_majority:
                peer.failed, peer.failed_since_ms, peer.failed_incarnation = True, cut_ms, peer.incarnation
                peer.failed_primary_count, peer.failed_members_hash, peer.failed_voters = (
                    len(primaries),
                    members_hash,
                    bitmap,
                )
    if has_majority:
        _promote_replicas(known, side)
    return shared_view(known.values())


def _promote_replicas(known: dict[str, Peer], side: Collection[str]) -> None:
    epoch = max(peer.config_epoch for peer in known.values())
    successors: dict[str, Peer] = {}
    for peer in known.values():
        if peer.node_id not in side or peer.primary_id is None or peer.primary_id in side:
            continue
        dead = known[peer.primary_id]
        peer.incarnation += 1
        peer.claim_version = peer.incarnation
        if dead.node_id in successors:
            peer.primary_id = successors[dead.node_id].node_id
            continue
        successors[dead.node_id] = peer
        epoch += 1
        peer.is_replica, peer.primary_id, peer.config_epoch = False, None, epoch
        peer.claims = peer.owned = dead.owned
        dead.owned = 0
