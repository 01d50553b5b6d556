"""Chooses which spare joins a shard, which member leaves one, and which replica is promoted."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from starling.cluster.core.autopilot.planning.layout import seniority
from starling.cluster.core.autopilot.planning.shards import Shard, is_down
from starling.cluster.core.autopilot.planning.spread import Risk, Zones
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.cluster.core.autopilot.snapshot import Member
from starling.protocol.gossip.autopilot_state import Step, StepKind

CHOICES_MAX: Final = 64
"""How many combinations of zones are compared for one step. Only clusters with many zones have more."""


def attach(spare: Member, shard: Shard, reason: str) -> Step:
    return Step(StepKind.ATTACH, spare.node_id, shard.primary.node_id, reason)


def release(replica: Member, shard: Shard, reason: str) -> Step:
    return Step(StepKind.RELEASE, replica.node_id, shard.primary.node_id, reason)


def promotions(survey: Survey, shard: Shard, candidates: Sequence[Member], reason: str) -> Iterator[Step]:
    """A failover to each of the `candidates` that is prepared, the best first."""
    for replica in sorted(
        candidates, key=lambda each: (each.priority, survey.primaries_in_zone[each.zone], seniority(each))
    ):
        if replica in shard.prepared:
            yield Step(StepKind.FAILOVER, replica.node_id, shard.primary.node_id, reason)


def ranked_spares(survey: Survey, shard: Shard, spares: Sequence[Member]) -> list[Member]:
    """The best spare of each zone for this shard, the best first.

    Among the zones that the shard lacks, that of the member to be replaced comes first, because it restores
    the arrangement. A new coordinator does not know a dead member's zone, and takes the one with the fewest
    members for it.
    """
    dead = [each for each in shard.members if is_down(each)]
    zones = [each.zone for each in shard.active]
    vacated = {each.zone for each in shard.members if each not in shard.active}

    def cost(spare: Member) -> tuple[object, ...]:
        is_substitute = any(
            0 <= spare.ordinal == each.ordinal or "" != spare.machine == each.machine for each in dead
        )
        plenty = survey.zone_spread.free[spare.zone]
        restores = spare.zone not in vacated, survey.members_in_zone[spare.zone] if "" in vacated else 0
        return (
            not is_substitute,
            zones.count(spare.zone),
            spare.no_failover,
            restores,
            -plenty,
            seniority(spare),
        )

    best: dict[str, Member] = {}
    for spare in sorted(spares, key=cost):
        best.setdefault(spare.zone, spare)
    return list(best.values())


def choose_pair(survey: Survey, shards: Sequence[Shard]) -> tuple[Shard, Member]:
    """The first of the `shards` that one of the spares can join without spoiling the zones of the rest."""
    distinct: dict[Zones, Shard] = {}
    for shard in shards:
        distinct.setdefault(shard.zones, shard)
    choices = (
        (zones, spare.zone)
        for zones, shard in distinct.items()
        for spare in ranked_spares(survey, shard, survey.spares)
    )
    zones, zone = survey.zone_spread.best_addition(islice(choices, CHOICES_MAX))
    in_zone = [spare for spare in survey.spares if spare.zone == zone]
    return distinct[zones], ranked_spares(survey, distinct[zones], in_zone)[0]


def choose_surplus(survey: Survey, shard: Shard, joining: Sequence[Member] = ()) -> tuple[Member, Risk]:
    """The member to take out of a shard that has too many, once `joining` have joined, and the risk then.

    Where the zones do not decide, the latest arrival goes. A spare that stood in for a restarting member
    therefore leaves again, even if it has been promoted meanwhile.
    """
    members = [*shard.active, *joining]
    can_fail_over = shard.primary.slots and (
        shard.successors or any(not each.no_failover for each in joining)
    )
    candidates = [each for each in members if each is not shard.primary or can_fail_over]
    risks = {}
    for zone in {each.zone for each in candidates}:
        zones = [*shard.zones, *(each.zone for each in joining)]
        zones.remove(zone)
        risks[zone] = survey.zone_spread.risk_after(shard.zones, tuple(zones))
    chosen = min(
        sorted(candidates, key=seniority, reverse=True),
        key=lambda each: (
            risks[each.zone],
            -each.attached_step,
            each is shard.primary,
            each in shard.in_sync,
            each in shard.prepared,
            each.is_seed,
        ),
    )
    return chosen, risks[chosen.zone]
