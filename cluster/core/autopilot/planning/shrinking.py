"""The rules that take live members out of shards. None leaves a shard with fewer replicas in sync than the
shape asks for.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from starling.cluster.core.autopilot.planning.placement import (
    attach,
    choose_surplus,
    promotions,
    ranked_spares,
    release,
)
from starling.cluster.core.autopilot.planning.shards import Shard, is_up
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.protocol.gossip.autopilot_state import Step, StepKind


def drain_primaries(survey: Survey) -> Iterator[Step]:
    """Hands a leaving primary's role to a replica that stays."""
    for shard in survey.kept:
        if survey.is_leaving(shard.primary) and is_up(shard.primary):
            reason = f"{shard.primary.address} is being drained"
            yield from promotions(survey, shard, shard.successors, reason)
            if not shard.successors:
                promotable = [spare for spare in survey.spares if not spare.no_failover]
                if promotable and not survey.vacancies(shard):
                    yield attach(ranked_spares(survey, shard, promotable)[0], shard, reason)


def drain_replicas(survey: Survey) -> Iterator[Step]:
    """Releases a leaving replica once its replacement is in sync."""
    for shard in survey.final:
        for replica in shard.replicas:
            if (
                survey.is_leaving(replica)
                and is_up(replica)
                and shard.can_lose(replica, survey.shape.replicas)
            ):
                yield release(replica, shard, f"{replica.address} is being drained")


def release_surplus(survey: Survey, *, is_urgent: bool = False) -> Iterator[Step]:
    """Takes a member out of a shard that has more than the shape asks for."""
    for shard in survey.final:
        if not survey.may_shrink(shard):
            continue
        member, _ = choose_surplus(survey, shard)
        # The shard may have been kept for this seed, and without it could change fates with a retiring one.
        if member.is_seed and survey.retiring and not is_urgent:
            continue
        reason = f"{shard.name} has a member too many"
        if member is shard.primary:
            yield from promotions(survey, shard, shard.successors, reason)
        elif is_up(member) and shard.can_lose(member, survey.shape.replicas):
            yield release(member, shard, reason)


def dissolve_empty_shards(survey: Survey) -> Iterator[Step]:
    """Turns the members of a shard that has no slots, and will get none, into spares."""
    return release_any(survey, survey.leftover, "its shard has no slots")


def release_any(survey: Survey, shards: Iterable[Shard], reason: str) -> Iterator[Step]:
    for shard in shards:
        for replica in shard.replicas:
            if is_up(replica) and shard.can_lose(replica, survey.shape.replicas):
                yield release(replica, shard, reason)


def release_orphans(survey: Survey) -> Iterator[Step]:
    """Turns a replica without a primary into a spare, unless it may hold the last copy of some slots."""
    if survey.has_all_slots:
        for orphan in filter(is_up, survey.orphans):
            yield Step(StepKind.RELEASE, orphan.node_id, "", f"{orphan.address} has no primary")
