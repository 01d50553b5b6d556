"""The layout with which a cluster is founded."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Sequence

from starling.cluster.core.autopilot.planning.hosts import hosts_as_zones
from starling.cluster.core.autopilot.planning.spread import ZoneSpread, confinement_limits, primaries_max
from starling.cluster.core.autopilot.snapshot import Member
from starling.protocol.gossip.autopilot_state import Shape


def seniority(node: Member) -> tuple[bool, int, str, str]:
    """The sort key that puts the lowest ordinals first, because scaling in takes the highest away."""
    return node.ordinal < 0, node.ordinal, node.address, node.node_id


def first_layout(nodes: Sequence[Member], shape: Shape) -> tuple[tuple[str, ...], ...]:
    """For each shard, the id of its primary and then those of its replicas. The other nodes stay spares.

    Needs at least `shape.size` nodes. The result does not depend on their order.
    """
    if len(nodes) < shape.size:
        raise ValueError(f"the shape needs {shape.size} nodes, but there are {len(nodes)}")
    ranked = sorted(hosts_as_zones(nodes) or nodes, key=seniority)
    staying = [node for node in ranked if not 0 < shape.nodes <= node.ordinal]
    usable = staying if len(staying) >= shape.size else ranked
    seated = _choose_voters(usable, shape.size) if shape.members_vote else _choose_members(usable, shape)
    if shape.shards == 1:
        return (tuple(node.node_id for node in seated),)
    shards = [[primary] for primary in _choose_voters(seated, shape.shards)]
    primary_ids = {shard[0].node_id for shard in shards}
    _add_replicas(shards, [node for node in seated if node.node_id not in primary_ids], shape.replicas)
    return tuple(tuple(node.node_id for node in shard) for shard in shards)


def _choose_members(ranked: list[Member], shape: Shape) -> list[Member]:
    """Takes the first nodes, but leaves enough places for nodes outside each group of zones."""
    available = Counter(node.zone for node in ranked)
    places = {
        group: shape.size - min(shape.shards - limit, len(ranked) - sum(available[zone] for zone in group))
        for group, limit in confinement_limits(available, shape.shards, 1 + shape.replicas).items()
    }
    taken: list[Member] = []
    skipped: list[Member] = []
    for node in ranked:
        groups = [group for group in places if node.zone in group]
        if all(places[group] > 0 for group in groups):
            taken.append(node)
            for group in groups:
                places[group] -= 1
        else:
            skipped.append(node)
    return sorted((taken + skipped)[: shape.size], key=seniority)


def _choose_voters(seated: list[Member], count: int) -> list[Member]:
    """Takes the first nodes, but from each zone only a minority, or else as few as possible."""
    in_zone: Counter[str] = Counter()
    crowding = {}
    for node in seated:
        in_zone[node.zone] += 1
        crowding[node.node_id] = max(in_zone[node.zone], primaries_max(count))
    return sorted(sorted(seated, key=lambda node: crowding[node.node_id])[:count], key=seniority)


def _add_replicas(shards: list[list[Member]], replicas: list[Member], per_shard: int) -> None:
    waiting: dict[str, deque[Member]] = {}
    for node in replicas:
        waiting.setdefault(node.zone, deque()).append(node)
    spread = ZoneSpread(
        [(shard[0].zone,) for shard in shards], (node.zone for node in replicas), 1 + per_shard
    )
    for shard in shards * per_shard:
        zones = tuple(node.zone for node in shard)
        preferred = sorted(waiting, key=lambda zone: (zones.count(zone), -len(waiting[zone])))
        _, zone = spread.best_addition((zones, zone) for zone in preferred)
        spread.change(zones, (*zones, zone))
        shard.append(waiting[zone].popleft())
        if not waiting[zone]:
            del waiting[zone]
