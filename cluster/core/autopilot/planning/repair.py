"""The rules that give shards their replicas, and remove dead members."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from starling.cluster.core.autopilot.planning.placement import attach, choose_pair, ranked_spares
from starling.cluster.core.autopilot.planning.shards import Shard, is_down, is_up
from starling.cluster.core.autopilot.planning.shrinking import release_any, release_orphans, release_surplus
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.protocol.gossip.autopilot_state import Step, StepKind


def protect_shards(survey: Survey) -> Iterator[Step]:
    """Gives a replica to a shard that could not fail over, or could not acknowledge writes."""
    needed = min(survey.shape.replicas, max(1, survey.snapshot.policy.write_acks))
    kept, retiring = (
        [shard for shard in shards if is_up(shard.primary) and _live_replicas(shard) < needed]
        for shards in (survey.kept, survey.retiring)
    )
    if not kept and not retiring:
        return
    if survey.spares:
        if kept:
            fewest = min(map(_live_replicas, kept))
            shard, spare = choose_pair(survey, [each for each in kept if _live_replicas(each) == fewest])
        else:
            shard, spare = retiring[0], ranked_spares(survey, retiring[0], survey.spares)[0]
        lack = "too few replicas for cluster-write-acks" if _live_replicas(shard) else "no working replica"
        yield attach(spare, shard, f"{shard.name} has {lack}")
    elif not _expects_spare(survey):
        yield from _free_a_node(survey, f"{(kept + retiring)[0].name} needs a replica")


def _live_replicas(shard: Shard) -> int:
    return sum(not is_down(each) for each in shard.replicas)


def _expects_spare(survey: Survey) -> bool:
    """Whether a spare has yet to report, as one has that was just released."""
    return any(
        not is_up(each) and not is_down(each) and not survey.is_leaving(each) and survey.may_use(each)
        for each in survey.idle
    )


def _free_a_node(survey: Survey, reason: str) -> Iterator[Step]:
    """Takes a member from wherever it is missed least."""
    steps = chain(
        release_orphans(survey),
        release_any(survey, survey.leftover, reason),
        release_surplus(survey, is_urgent=True),
        release_any(survey, filter(survey.surplus, survey.retiring), reason),
        release_any(survey, reversed(survey.forming), reason),
    )
    return (step for step in steps if step.node_id not in survey.leaving)


def reattach_strays(survey: Survey) -> Iterator[Step]:
    """Points a member at its shard's primary, if it has missed a failover or replicates a replica."""
    for shard in survey.serving:
        for member in shard.replicas:
            if member.primary_id != shard.primary.node_id and is_up(member) and is_up(shard.primary):
                yield attach(member, shard, f"{member.address} does not replicate its shard's primary")


def replace_dead(survey: Survey) -> Iterator[Step]:
    """Fills the place of a dead member that has been given up."""
    yield from _fill(survey, [shard for shard in survey.kept if shard.has_dead_member])


def fill_vacancies(survey: Survey) -> Iterator[Step]:
    """Adds a replica to a shard that is short of members, or has one that is leaving."""
    yield from _fill(survey, survey.kept)
    yield from _fill(survey, survey.forming)


def _fill(survey: Survey, shards: list[Shard]) -> Iterator[Step]:
    short = [shard for shard in shards if survey.vacancies(shard) and is_up(shard.primary)]
    if not short or not survey.spares:
        return
    # A shard in many zones can pass a member on to one in few, but only once it is complete.
    short.sort(key=lambda shard: (_live_replicas(shard), -len(set(shard.zones))))
    shard, spare = choose_pair(survey, short)
    replaced = next((each for each in shard.members if each not in shard.placed), None)
    if replaced is None:
        yield attach(spare, shard, f"{shard.name} needs another replica")
    else:
        yield attach(
            spare, shard, f"{replaced.address} is {'down' if is_down(replaced) else 'being drained'}"
        )


def remove_dead(survey: Survey) -> Iterator[Step]:
    """Removes a dead member that has been given up, once its shard has enough replicas without it."""
    # The cost of retiring a shard counts its members, so a retiring shard keeps them until it is empty.
    needless = [
        (replica, shard.primary.node_id if shard.primary.slots else "")
        for shard in survey.final + survey.leftover
        for replica in shard.replicas
        if replica.node_id in survey.expired and shard.can_lose(replica, survey.shape.replicas)
    ]
    needless += [(each, "") for each in survey.idle + survey.orphans if each.node_id in survey.expired]
    needless += [
        (shard.primary, "")
        for shard in survey.leftover
        if shard.primary.node_id in survey.expired and not _live_replicas(shard)
    ]
    for member, primary_id in needless:
        yield Step(
            StepKind.REMOVE, member.node_id, primary_id, f"{member.address} is down and no longer needed"
        )
