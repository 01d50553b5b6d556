"""Says why the planner has no step, and what it cannot put right."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from starling.cluster.core.autopilot.planning.shards import is_down, is_up
from starling.cluster.core.autopilot.planning.spread import primaries_max
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.cluster.core.autopilot.snapshot import Member
from starling.protocol.error_texts import (
    with_countdown,
)
from starling.protocol.gossip.autopilot_state import VOTERS_MIN


def failure(survey: Survey, node_id: str) -> str:
    failed = survey.snapshot.failures[node_id]
    address = next(each.address for each in survey.snapshot.members if each.node_id == node_id)
    return f"{failed.step.kind.name.lower()} of {address} failed: {failed.error}"


def outages(survey: Survey) -> Iterator[str]:
    """The slots that nobody serves. The planner leaves them alone, because their data may yet come back."""
    for shard in survey.serving:
        if all(map(is_down, shard.members)):
            yield (
                f"all members of {shard.name} are down; its slots stay with it until one returns, or until "
                "starling fix --with-unreachable-primaries gives up its data"
            )
        elif is_down(shard.primary):
            yield f"{shard.primary.address} is down; waiting for one of its replicas to take over"
    if survey.unassigned_slots > 0:
        yield f"{_counted(survey.unassigned_slots, 'slot')} without an owner; run starling fix"


def obstacles(survey: Survey) -> Iterator[str]:
    """What keeps the cluster from its shape, beginning with what an administrator may have to act on."""
    is_incomplete = survey.unstarted or any(map(survey.vacancies, survey.final))
    if is_incomplete:
        yield from (failure(survey, each.node_id) for each in survey.idle if not survey.may_use(each))
    if survey.nodes_needed:
        yield f"needs {_counted(survey.nodes_needed, 'more node')}"
    for shard in survey.kept:
        if survey.is_leaving(shard.primary) and not shard.successors and shard.active:
            yield (
                f"cannot drain {shard.primary.address}: its replicas have cluster-replica-no-failover "
                "or replica-priority 0, or are sick"
            )
    for shard in survey.final:
        yield from (
            f"waiting for {each.address} to sync with {shard.primary.address}" for each in shard.syncing
        )
        building = (each for each in shard.in_sync if each not in shard.prepared)
        yield from (f"waiting for {each.address} to build its search indexes" for each in building)


def absences(survey: Survey) -> Iterator[str]:
    """The dead members other than spares, the one that has been down longest first."""
    spares = {each.node_id for each in survey.idle}
    shards = {each.node_id: shard for shard in survey.kept for each in shard.members}
    replacements = len(survey.free)
    for member in sorted(filter(is_down, survey.snapshot.members), key=lambda each: -each.down_ms):
        if member.node_id in spares:
            continue
        if member.node_id in survey.expired:
            yield f"{member.address} is down; its shard has too few replicas in sync to remove it"
        else:
            seconds = -((member.down_ms - survey.snapshot.policy.replace_after_ms) // 1000)
            if (shard := shards.get(member.node_id)) is None:
                fate = "; removing"
            elif len(shard.active) < survey.shard_size:
                if not replacements:
                    yield f"{member.address} is down, and no spare can replace it; restart it or add a node"
                    continue
                fate, replacements = "; replacing", replacements - 1
            else:
                fate = " and its shard is complete again; removing"
            yield with_countdown(f"{member.address} is down{fate} it", seconds)


def silence(survey: Survey) -> str:
    silent = (each for each in survey.snapshot.members if not is_up(each) and not is_down(each))
    return next((f"waiting for {each.address} to {each.busy_with or 'respond'}" for each in silent), "")


def migration(survey: Survey) -> str:
    busy = (each for each in survey.snapshot.members if each.is_migrating and not is_down(each))
    return next((f"waiting for the slot migration on {each.address} to end" for each in busy), "")


def warnings(survey: Survey) -> Iterator[str]:
    acks = survey.snapshot.policy.write_acks
    if acks > survey.shape.replicas:
        yield f"cluster-write-acks is {acks}, but the shape has {_counted(survey.shape.replicas, 'replica')}"
    if survey.shape.size < VOTERS_MIN:
        yield f"the shape has {_counted(survey.shape.size, 'voter')}, but a failover needs {VOTERS_MIN}"
    with_keys = [
        each
        for each in survey.idle
        if is_up(each) and each.usage.keys and not each.is_migrating and not survey.is_leaving(each)
    ]
    if with_keys:
        yield f"spares that hold keys are not used: {_listed(with_keys)}"
    # The cluster has its shape without them, and stopping the spares is the last step of shrinking.
    if stopped := list(filter(is_down, survey.idle)):
        yield f"spares that are down are removed after cluster-replace-after-ms: {_listed(stopped)}"
    orphans = [] if survey.has_all_slots else list(filter(is_up, survey.orphans))
    if orphans:
        yield f"replicas without a primary are kept while slots are not served: {_listed(orphans)}"
    yield from _zone_warnings(survey)


def _zone_warnings(survey: Survey) -> Iterator[str]:
    if len({each.zone for each in survey.snapshot.members if is_up(each)}) < 2:
        return
    confined = [shard for shard in survey.kept if len(shard.zones) > 1 and len(set(shard.zones)) == 1]
    if confined and survey.shape.shards > 1:
        others = f", like {_counted(len(confined) - 1, 'other shard')}" if confined[1:] else ""
        yield f"{confined[0].name} lies within {survey.zone_name(confined[0].zones[0])}{others}"
    if not survey.members_vote:
        shards = len(survey.final) + survey.unstarted
        yield from _crowded_zones(survey, survey.primaries_in_zone, shards, "primaries")
    elif not (survey.retiring or any(map(survey.surplus, survey.final))):
        voters = Counter(each.zone for shard in survey.kept for each in shard.placed if each.is_voter)
        if voters.total() >= VOTERS_MIN and not survey.unstarted:
            yield from _crowded_zones(survey, voters, voters.total(), "voters")


def _crowded_zones(survey: Survey, in_zone: Counter[str], total: int, noun: str) -> Iterator[str]:
    for zone, count in sorted(in_zone.items()):
        if count > primaries_max(total):
            name = survey.zone_name(zone)
            yield f"{name} has {count} of {total} {noun}; without it, the rest is no majority"


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def _listed(members: list[Member]) -> str:
    more = f" and {len(members) - 3} more" if members[3:] else ""
    return ", ".join(each.address for each in members[:3]) + more
