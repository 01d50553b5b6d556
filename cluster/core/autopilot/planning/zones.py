"""The rules that spread shards and primaries over the zones. spread.py defines the goal.

The *risk* is the number of shards that still exceed its limits once the free nodes are put to their best use.

- A spare joins where it adds no risk, preferably from the zone of the member that it replaces.
- A surplus member is chosen by the lowest risk, and then by the latest arrival.
- Exchanges must lower the risk, and run one at a time.
- The risk ignores roles, so failovers cannot undo exchanges. They follow the shortest chain from a zone with
  too many primaries to one with room, starting at its far end.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from itertools import islice

from starling.cluster.core.autopilot.planning.placement import (
    CHOICES_MAX,
    attach,
    choose_surplus,
    promotions,
    ranked_spares,
)
from starling.cluster.core.autopilot.planning.shards import Shard, is_up
from starling.cluster.core.autopilot.planning.spread import Zones, primaries_max
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.cluster.core.autopilot.snapshot import Member
from starling.protocol.gossip.autopilot_state import Step


def exchange_members(survey: Survey) -> Iterator[Step]:
    """Adds a spare to a complete shard, so that `release_surplus` can then take out a worse placed member.

    An exchange starts only if that release will lower the risk, and only one runs at a time, so exchanges
    cannot go round in circles. The released member is a spare for the next one.
    """
    if not survey.spares or any(
        survey.surplus(shard) or len(shard.active) < len(shard.placed) for shard in survey.final
    ):
        return
    risk = survey.zone_spread.risk()
    for shard, spare in islice(_promising_exchanges(survey), CHOICES_MAX):
        if choose_surplus(survey, shard, [spare])[1] < risk:
            yield attach(spare, shard, "spreading the shards over the zones")
            return


def _promising_exchanges(survey: Survey) -> Iterator[tuple[Shard, Member]]:
    """Either a spare from outside a crowded group of zones joins a shard that is confined to it, or a spare
    from inside frees a member of a shard that has several outside.
    """
    complete: dict[tuple[Zones, str], Shard] = {}
    for shard in survey.final:
        if is_up(shard.primary) and not survey.vacancies(shard):
            complete.setdefault((shard.zones, shard.primary.zone), shard)
    if survey.members_vote:
        for shard in complete.values():
            yield from ((shard, spare) for spare in ranked_spares(survey, shard, survey.spares))
        return
    groups = survey.zone_spread.improvable_groups()
    for is_direct in (True, False):
        for group in groups:
            spares = [spare for spare in survey.spares if (spare.zone not in group) == is_direct]
            for shard in complete.values() if spares else ():
                outside = sum(zone not in group for zone in shard.zones)
                if outside == 0 if is_direct else outside > 1:
                    yield from ((shard, spare) for spare in ranked_spares(survey, shard, spares))


def spread_primaries(survey: Survey) -> Iterator[Step]:
    """Fails over a shard, so that a zone with too many primaries can lose one.

    If no shard of that zone has a replica in a zone with room, a chain of failovers makes room. The shortest
    chain is run from its far end, so each failover shortens it and none overfills a zone.
    """
    most = primaries_max(len(survey.final) + survey.unstarted)
    primaries = survey.primaries_in_zone
    crowded = sorted(zone for zone in primaries if primaries[zone] > most)
    if not crowded or survey.members_vote:
        return
    failovers: dict[str, dict[str, list[Shard]]] = {}
    for shard in survey.kept:
        if is_up(shard.primary) and not survey.surplus(shard) and not survey.is_leaving(shard.primary):
            for zone in sorted({each.zone for each in shard.successors}):
                failovers.setdefault(shard.primary.zone, {}).setdefault(zone, []).append(shard)
    queue = deque((zone, zone) for zone in crowded)
    reached = set(crowded)
    while queue:
        zone, origin = queue.popleft()
        targets = sorted(failovers.get(zone, {}), key=lambda target: (primaries[target], target))
        with_room = [target for target in targets if primaries[target] < most]
        for target in with_room:
            for shard in failovers[zone][target]:
                replicas = [each for each in shard.successors if each.zone == target]
                yield from promotions(
                    survey, shard, replicas, f"{survey.zone_name(origin)} has too many primaries"
                )
        if with_room:
            return
        queue.extend((target, origin) for target in targets if target not in reached)
        reached.update(targets)
