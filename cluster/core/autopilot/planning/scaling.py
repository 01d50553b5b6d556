"""The rules that start new shards, and decide when slots may move. balance.py decides which move is next."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from starling.cluster.core.autopilot.planning.balance import plan_move
from starling.cluster.core.autopilot.planning.layout import seniority
from starling.cluster.core.autopilot.planning.shards import is_up
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.cluster.core.autopilot.snapshot import Member, Plan
from starling.protocol.gossip.autopilot_state import Step, StepKind


def start_shards(survey: Survey) -> Iterator[Step]:
    """Gives a spare its first replica. It gets slots only when all its replicas are in sync."""
    if not survey.unstarted or not survey.shape.replicas or len(survey.spares) < 2:
        return
    # Members that are about to be released may be in better zones than the present spares.
    if any(map(survey.may_shrink, survey.final)):
        return
    (primary,) = _new_primaries(survey, 1)
    spread, first = survey.zone_spread, (primary.zone,)
    spread.change((), first)
    others = sorted(
        (spare for spare in survey.spares if spare is not primary),
        key=lambda each: (
            each.zone == primary.zone,
            each.no_failover,
            -spread.free[each.zone],
            seniority(each),
        ),
    )
    _, zone = spread.best_addition((first, zone) for zone in dict.fromkeys(each.zone for each in others))
    spread.change(first, ())
    replica = next(each for each in others if each.zone == zone)
    yield Step(StepKind.ATTACH, replica.node_id, primary.node_id, "adding a shard")


def _new_primaries(survey: Survey, count: int) -> list[Member]:
    """Takes each from the zone that has the fewest primaries by then."""
    primaries = Counter(survey.primaries_in_zone)
    rank = {}
    for spare in sorted(survey.spares, key=seniority):
        primaries[spare.zone] += 1
        rank[spare.node_id] = primaries[spare.zone], seniority(spare)
    return sorted(survey.spares, key=lambda spare: rank[spare.node_id])[:count]


def move_slots(survey: Survey) -> Plan | None:
    """Empties the retiring shards, fills the new ones, and balances. Returns None if no slots may move."""
    if not survey.snapshot.spread or survey.shape.shards == len(survey.serving) == 1:
        return None
    if not survey.kept or not all(is_up(shard.primary) for shard in survey.serving):
        return None
    # A migration would add to the writes that a replica must catch up on after its full sync.
    if any(shard.syncing for shard in survey.final):
        return None
    shards = survey.kept + [shard for shard in survey.forming if not survey.vacancies(shard)]
    acks = min(survey.snapshot.policy.write_acks, survey.shape.replicas)
    writable = [shard for shard in shards if len(shard.in_sync) >= acks]
    # Scaling in goes on regardless, because it frees the nodes that the other shards lack.
    if len(writable) < len(shards) and not survey.retiring:
        return None
    staying = [shard.primary for shard in writable or shards]
    if not survey.shape.replicas:
        staying += _new_primaries(survey, survey.unstarted)
    staying.sort(key=lambda primary: primary.node_id)
    return plan_move(survey.snapshot, staying, [shard.primary for shard in survey.retiring])
