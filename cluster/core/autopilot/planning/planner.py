"""The planner: a pure function from a snapshot of the cluster to the next step, or to the reason to wait.

It remembers nothing between calls, so a new coordinator carries on from whatever state it finds. Each rule
yields the steps that it could take now. The first step that nothing forbids is the plan.

In order of priority:

1. Attach to a shard with no live replica, or fewer than `cluster-write-acks`. Without a spare, first free a
   surplus member or one of a shard without slots.
2. Reattach a member that has missed a failover, or replicates a replica.
3. Replace a dead member that has been given up, and then remove it.
4. Release a leaving member, after a failover if it is the primary.
5. Release a surplus member likewise, but no seed while a shard is retiring.
6. Release a replica of a leftover shard. Release one without a primary only if all slots are served, since it
   may hold the last copy.
7. Attach a spare that improves the zones. Rule 5 completes the exchange.
8. Attach to a shard that is short of members that stay.
9. Form a missing shard, if there are nodes for a whole one.
10. Fail over out of a zone with too many primaries.
11. Move slots for a retiring, new or uneven shard, if every primary is up and no replica is syncing.
12. With the shape of one shard, make all databases whole once no keys are left on other shards.

Only rule 1 acts before the cluster has settled, or while a member is PFAIL or has not reported. Only attach
steps start during a migration. A member leaves a shard with slots only if the shape's number of other
replicas is in sync. A node whose step failed recently is skipped.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import chain
from typing import Final

from starling.cluster.core.autopilot.planning import explanations, refusals, repair, scaling, shrinking, zones
from starling.cluster.core.autopilot.planning.shards import is_up
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.cluster.core.autopilot.snapshot import Plan, Snapshot
from starling.protocol.gossip.autopilot_state import WARNINGS_MAX, Step, StepKind

RULES: Final[tuple[Callable[[Survey], Iterator[Step]], ...]] = (
    repair.reattach_strays,
    repair.replace_dead,
    repair.remove_dead,
    # Members are released before others are attached, so that there are more spares to choose from.
    shrinking.drain_primaries,
    shrinking.drain_replicas,
    shrinking.release_surplus,
    shrinking.dissolve_empty_shards,
    shrinking.release_orphans,
    # An exchange needs a spare, so it comes before the rules that may use up the last one.
    zones.exchange_members,
    repair.fill_vacancies,
    scaling.start_shards,
    zones.spread_primaries,
)
"""The rules in order of priority. `repair.protect_shards` precedes them, and slots move after them."""


def plan(snapshot: Snapshot) -> Plan:
    if not snapshot.config.shape.shards:
        return Plan()
    survey = Survey(snapshot)
    decision = _decide(survey)
    if snapshot.config.shape.shards == 1 and snapshot.spread and decision.step is None:
        decision = _end_spread(survey, decision)
    in_shards = chain(survey.orphans, *(shard.members for shard in survey.shards))
    return replace(
        decision,
        warnings=(*explanations.warnings(survey), *decision.warnings)[:WARNINGS_MAX],
        spares=sum(
            is_up(each) and not each.usage.keys and not survey.is_leaving(each) for each in survey.idle
        ),
        draining=sum(map(survey.is_leaving, in_shards)),
    )


def _decide(survey: Survey) -> Plan:
    snapshot = survey.snapshot
    unchanged = Plan(balancing=snapshot.balancing)
    gate = _Gate(survey)
    if step := gate.first_allowed(repair.protect_shards(survey)):
        return replace(unchanged, step=step, is_urgent=True)

    outage = next(explanations.outages(survey), "")
    if silence := explanations.silence(survey):
        return replace(unchanged, reason=outage or silence)

    step = gate.first_allowed(step for rule in RULES for step in rule(survey))
    decision = replace(unchanged, step=step)
    if step is None and (move := scaling.move_slots(survey)):
        is_allowed = move.step is None or gate.first_allowed(iter([move.step]))
        decision = move if is_allowed else unchanged
    if decision.step and snapshot.is_settled:
        return decision
    if decision.step:
        return replace(unchanged, reason=outage or "waiting for the cluster to settle")

    reasons = chain(
        [outage, gate.reason],
        explanations.obstacles(survey),
        [decision.reason],
        explanations.absences(survey),
    )
    return replace(decision, reason=next(filter(None, reasons), ""))


def _end_spread(survey: Survey, decision: Plan) -> Plan:
    """A former shard must first delete its keys, which it does only in the databases that are spread."""
    snapshot = survey.snapshot
    obstacle = (
        explanations.silence(survey)
        or explanations.migration(survey)
        or snapshot.spread_obstacle
        or refusals.why_too_old(snapshot.members).removeprefix("TRYAGAIN ")
    )
    reason = decision.reason or obstacle or "waiting for all databases to become whole"
    return replace(decision, reason=reason, ends_spread=not obstacle)


class _Gate:
    """Holds back the steps that cannot start now, and keeps the `reason` for the first of them."""

    def __init__(self, survey: Survey) -> None:
        self.reason = ""
        self._survey = survey
        self._migration = explanations.migration(survey)

    def first_allowed(self, steps: Iterator[Step]) -> Step | None:
        for step in steps:
            if step.node_id in self._survey.snapshot.failures:
                self.reason = self.reason or explanations.failure(self._survey, step.node_id)
            elif self._migration and step.kind is not StepKind.ATTACH:
                # A migration relies on the primaries and replicas that its shards had when it began.
                self.reason = self.reason or self._migration
            else:
                return step
        return None
