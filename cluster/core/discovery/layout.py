"""Turns a FirstLayout message into a node's view of the cluster."""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache

from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import ClientEndpoint
from starling.cluster.core.state.member_list import SharedView
from starling.protocol.gossip import slotset
from starling.protocol.gossip.capabilities import is_too_old
from starling.protocol.gossip.discovery import FirstLayout, Profile
from starling.protocol.gossip.messages import COUNTER_MAX


@lru_cache(maxsize=1)
def view_of(layout: FirstLayout) -> SharedView | None:
    """Returns the view that every member starts with, or None if the layout is inconsistent.

    Each member's role counts as announced with its next incarnation, so nothing needs to be gossiped. The
    cache lets the nodes of a simulation share one view.
    """
    if not _is_consistent(layout):
        return None
    peers = {profile.node_id: _peer(profile) for profile in layout.members}
    count = len(layout.shards)
    for index, (primary_id, *replica_ids) in enumerate(layout.shards):
        first, end = slotset.SLOTS * index // count, slotset.SLOTS * (index + 1) // count
        slots = slotset.from_ranges([(first, end - 1)])
        peers[primary_id] = replace(peers[primary_id], claims=slots, owned=slots, config_epoch=index + 1)
        for replica_id in replica_ids:
            peers[replica_id] = replace(peers[replica_id], is_replica=True, primary_id=primary_id)
    return SharedView(peers.values(), current_epoch=count)


def _is_consistent(layout: FirstLayout) -> bool:
    ids = {profile.node_id for profile in layout.members}
    seated = [node_id for shard in layout.shards for node_id in shard]
    return (
        bool(layout.shards)
        and all(layout.shards)
        and len(ids) == len(layout.members)
        and len(set(seated)) == len(seated)
        and ids.issuperset((*seated, *layout.seed_ids))
        and layout.seed_ids[:1] == (layout.sender,)
        and all(profile.host and profile.incarnation < COUNTER_MAX for profile in layout.members)
    )


def _peer(profile: Profile) -> Peer:
    return Peer(
        profile.node_id,
        profile.host,
        profile.port,
        profile.bus_port,
        profile.hostname,
        profile.tls_port,
        incarnation=profile.incarnation + 1,
        claim_version=profile.incarnation + 1,
        no_failover=profile.no_failover,
        reachable=True,
        capabilities=profile.capabilities,
        capabilities_valid_until=profile.valid_until,
        is_refused=is_too_old(profile.capabilities),
        client_endpoint=ClientEndpoint(
            profile.client_ipv4, profile.client_ipv6, profile.client_port, profile.client_tls_port
        ),
    )
