"""Describes this node to nodes that are not its members, and compares such descriptions."""

from __future__ import annotations

from starling.cluster.core.state import State
from starling.protocol.gossip.autopilot_state import Shape
from starling.protocol.gossip.discovery import Phase, Profile, Standing


def phase_of(state: State) -> Phase:
    if state.is_founding:
        return Phase.COMMITTED if state.is_committed else Phase.SEATED
    # A lone node that has loaded a stray RDB file owns some slots, but is no cluster.
    if state.primary_ids and (state.members or not state.uncovered):
        return Phase.MEMBER
    return Phase.BLANK if state.is_blank else Phase.OCCUPIED


def standing_of(state: State, seeds_hash: int) -> Standing:
    settings = state.settings
    return Standing(
        phase_of(state),
        state.cluster_id,
        settings.cluster_name,
        seeds_hash,
        settings.shape,
        settings.may_found,
    )


def profile_of(state: State) -> Profile:
    me = state.me
    return Profile(
        me.node_id, me.incarnation, state.settings.announce_ip, me.port, me.tls_port, me.bus_port,
        me.hostname, me.no_failover, int(me.capabilities or 0), state.saved_incarnation, *me.client_endpoint,
    )  # fmt: skip


def has_same_seeds(ours: Standing, theirs: Standing) -> bool:
    """Returns whether two nodes are configured for the same cluster: they have its name and seed list."""
    return (ours.cluster_name, ours.seeds_hash) == (theirs.cluster_name, theirs.seeds_hash)


def difference(ours: Standing, theirs: Standing) -> str:
    """Returns why two nodes cannot found a cluster together, as a predicate about the other node, or ""."""
    if ours.cluster_name != theirs.cluster_name:
        return f"has cluster-name '{theirs.cluster_name}', and this node has '{ours.cluster_name}'"
    if ours.seeds_hash != theirs.seeds_hash:
        return "has a different list of cluster-seeds"
    if ours.shape != theirs.shape:
        return f"has {_directives(theirs.shape)}, and this node has {_directives(ours.shape)}"
    return ""


def _directives(shape: Shape) -> str:
    if not shape.shards:
        return "no cluster-shards"
    return f"cluster-shards {shape.shards} with cluster-replicas {shape.replicas}"
