"""Describes this node to nodes that are not its members, and compares such descriptions."""

from __future__ import annotations

from starling.cluster.core.effects import Address
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_state import Shape
from starling.protocol.gossip.discovery import Hello, Phase, Profile, Standing
from starling.protocol.gossip.messages import Meet, MemberFact, Message, Welcome

_UNSHARDED = ":cluster-unsharded"
"""Ends the cluster name of an unsharded node of release 2.0."""


def phase_of(members: parts.Members, slot_map: parts.SlotMap, management: parts.Management) -> Phase:
    if management.is_founding:
        return Phase.COMMITTED if management.is_committed else Phase.SEATED
    # A lone node that has loaded a stray RDB file owns some slots, but is no cluster.
    if members.primary_ids and (members.others or not slot_map.uncovered):
        return Phase.MEMBER
    return Phase.BLANK if management.is_blank else Phase.OCCUPIED


def standing_of(
    env: parts.Environment,
    members: parts.Members,
    slot_map: parts.SlotMap,
    management: parts.Management,
    seeds_hash: int,
) -> Standing:
    settings = env.settings
    return Standing(
        phase_of(members, slot_map, management),
        management.cluster_id,
        settings.cluster_name,
        seeds_hash,
        settings.shape,
        settings.may_found,
    )


def profile_of(env: parts.Environment, members: parts.Members) -> Profile:
    me = members.me
    return Profile(
        me.node_id, me.incarnation, env.settings.announce_ip, me.port, me.tls_port, me.bus_port, me.hostname,
        me.no_failover, me.capabilities or 0, members.saved_incarnation, *me.client_endpoint,
    )  # fmt: skip


def fact_of(profile: Profile) -> MemberFact:
    return MemberFact(
        profile.node_id, profile.incarnation, profile.host, profile.port, profile.bus_port, profile.hostname,
        profile.no_failover, profile.tls_port,
    )  # fmt: skip


def address_of(source: Address, message: Message) -> Address:
    """Returns the address that the sender announces in a message, or else the message's source, which may be
    that of a proxy or NAT gateway.
    """
    if isinstance(message, Hello | Meet | Welcome):
        sender = message.profile if isinstance(message, Hello) else message.member
        return Address(sender.host or source.host, sender.bus_port, source.by_link)
    return source


def reply(outbox: parts.Outbox, source: Address, message: Message, answer: Message) -> None:
    """Answers a node that need not be a member, at its source address and at the one that it announces."""
    for address in dict.fromkeys((source, address_of(source, message))):
        outbox.send(address, answer, reliable=source.by_link)


def has_same_name(ours: Standing, theirs: Standing) -> bool:
    return ours.cluster_name == theirs.cluster_name.removesuffix(_UNSHARDED)


def has_same_seeds(ours: Standing, theirs: Standing) -> bool:
    """Returns whether two nodes are configured for the same cluster: they have its name and seed list."""
    return has_same_name(ours, theirs) and ours.seeds_hash == theirs.seeds_hash


def difference(ours: Standing, theirs: Standing) -> str:
    """Returns why two nodes cannot found a cluster together, as a predicate about the other node, or ""."""
    if not has_same_name(ours, theirs):
        name = theirs.cluster_name.removesuffix(_UNSHARDED)
        return f"has cluster-name '{name}', and this node has '{ours.cluster_name}'"
    if ours.cluster_name != theirs.cluster_name:
        return "runs release 2.0, which founds a cluster of one shard in another way"
    if ours.seeds_hash != theirs.seeds_hash:
        return "has a different list of cluster-seeds"
    if ours.shape != theirs.shape:
        return f"has {_directives(theirs.shape)}, and this node has {_directives(ours.shape)}"
    return ""


def _directives(shape: Shape) -> str:
    if not shape.shards:
        return "no cluster-shards"
    return f"cluster-shards {shape.shards} with cluster-replicas {shape.replicas}"
