"""Plans the next slot migration: to empty a shard that is being removed, to fill a new one, or to even out
the shards as cluster-balance says.

The functions take primaries. `staying` are those of the wanted shape, including new ones without slots, and
`leaving` those that are to lose all their slots.

A shard reports its total weight, its heaviest slot, the sum of the slots below 1%, and the lightest other
slot. That shows whether any slot fits, so a huge or hot slot gives a warning instead of a failed step.

The record stores why slots are moving: `IDLE`, `EVENING` or `RESHAPING`. Outside `IDLE` the lower threshold
applies. Only `RESHAPING` continues with `cluster-balance off` or without data, and takes slots that have
moved recently.

- Evening out leaves both shards lighter than the source was, by at least half the lower threshold. That
  prevents passing a slot back and forth.
- A shard whose heaviest slot exceeds the mean aims for that weight, and the others for their own mean. That
  prevents chasing an unreachable mean.
- Whole databases weigh as slot 0, which their shard never reports as movable. That prevents planning a move
  for which the source finds no slot.
- Thresholds widen by twice the growth between two sweeps, or by the distance between the average and median
  load. That prevents mistaking measurements from different moments for imbalance.
- A report must cover as many slots as the primary owns now. That prevents repeating a move.
- The first move into an empty shard leaves the source a slot. That prevents changing two voters at once.
- The source measures the chosen slots again, and the target checks its `maxmemory`. That prevents overfilling
  the target with newer data.
- A cache reports no memory limit, and moves at most a quarter of its `maxmemory`, halved after each refusal.
  That prevents a full cache that cannot shrink, or evicts everything.

To keep the number of slot ranges small, the planner prefers moves between shards whose ranges are adjacent,
and the source gives up the slots next to the target's.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from starling.cluster.core.autopilot.balancing import by_slots
from starling.cluster.core.autopilot.balancing.by_weight import THRESHOLDS, Scale, Shard
from starling.cluster.core.autopilot.balancing.headroom import ADVICE, MEMORY_SHARE_MAX, Headroom
from starling.cluster.core.autopilot.planning.shards import is_up
from starling.cluster.core.autopilot.snapshot import Liveness, Member, Plan, Snapshot
from starling.protocol.gossip.autopilot_state import Step
from starling.protocol.gossip.usage import METRICS, Balancing, Metric
from starling.protocol.spread import Spread


def plan_move(snapshot: Snapshot, staying: Sequence[Member], leaving: Sequence[Member] = ()) -> Plan:
    """Returns a MOVE, the reason to wait for one, or neither if the shards are balanced."""
    if not staying:
        return Plan(reason="no shard can take slots", balancing=snapshot.balancing)
    # A source whose last step failed is emptied last, so that it does not hold up the others.
    leaving = [each for each in leaving if each.slots]
    leaving = [each for each in leaving if each.node_id not in snapshot.failures] or leaving
    balancing = snapshot.balancing
    if leaving or not all(each.slots for each in staying):
        balancing = Balancing.RESHAPING
    plan = _choose(snapshot, staying, leaving, balancing)
    if plan.step is None:
        # A stale report can make the shards look even, so a move that is still ending keeps the state.
        is_done = not plan.reason and not any(each.is_migrating for each in staying)
        return replace(plan, balancing=plan.balancing if is_done else snapshot.balancing)
    if reason := _why_not_now(snapshot, plan.step, [*staying, *leaving]):
        return Plan(reason=reason, warnings=plan.warnings, balancing=snapshot.balancing)
    return replace(plan, balancing=balancing or Balancing.EVENING)


def why_no_room(snapshot: Snapshot, staying: Sequence[Member], leaving: Sequence[Member]) -> str:
    """Explains why the data of `leaving` does not fit into the other shards, or returns ""."""
    headroom = Headroom(snapshot.members)
    needed_bytes = sum(each.usage.data_bytes for each in leaving if each.usage.keys)
    room_bytes = sum(map(headroom.room_bytes, staying))
    if needed_bytes <= room_bytes:
        return ""
    return (
        f"the shards to remove hold {needed_bytes / 2**20:.1f} MB, but the others have only "
        f"{room_bytes / 2**20:.1f} MB left below {MEMORY_SHARE_MAX:.0%} of maxmemory; {ADVICE}"
    )


def _choose(
    snapshot: Snapshot, staying: Sequence[Member], leaving: Sequence[Member], balancing: Balancing
) -> Plan:
    headroom, setting = Headroom(snapshot.members), snapshot.policy.balance
    metric, primaries = METRICS[setting], [*staying, *leaving]
    warnings: tuple[str, ...] = ()
    if other := next((each for each in primaries if is_up(each) and each.balance != setting), None):
        # Otherwise one node that restarts with an old value would undo the balance once it is coordinator.
        warnings = (
            f"cluster-balance is {setting} on the coordinator, but {other.balance} on {other.address}; "
            "until the primaries agree, slots move only for a new shape",
        )
        setting = "off"
    elif metric is not Metric.SLOTS:
        for each in primaries:
            if each.usage.metric is not metric or not _measured([each]):
                return Plan(reason=f"{each.address} is measuring the {setting} of its slots")
        if _has_weight(metric, staying, leaving):
            return _by_weight(metric, staying, leaving, balancing, headroom, snapshot.spread)
    is_wanted = setting == "slots" and (balancing is Balancing.EVENING or by_slots.is_uneven(staying))
    plan = Plan()
    if is_wanted or balancing is Balancing.RESHAPING:
        plan = _by_slots(staying, leaving, balancing, headroom)
    return replace(plan, warnings=warnings + plan.warnings)


def _has_weight(metric: Metric, staying: Sequence[Member], leaving: Sequence[Member]) -> bool:
    """Goes by the mean, which no move changes. Otherwise moves by slots and by weight could alternate."""
    total = sum(each.weights.total for each in _measured([*staying, *leaving]))
    return total >= THRESHOLDS[metric].negligible * len(staying)


def _measured(primaries: Sequence[Member]) -> list[Shard]:
    """Returns the primaries whose weights describe the slots that they own now."""
    return [
        Shard(each, weights)
        for each in primaries
        if (weights := each.usage.weights) is not None and weights.slots == each.slots
    ]


def _by_slots(
    staying: Sequence[Member], leaving: Sequence[Member], balancing: Balancing, headroom: Headroom
) -> Plan:
    if leaving:
        return by_slots.empty_shards(staying, leaving, headroom)
    plan = by_slots.even_out(staying, staying, headroom)
    if plan.reason and all(each.slots for each in staying):
        # The cluster has its shape. A cache that is always full would otherwise wait forever.
        return Plan(warnings=(f"the slots stay uneven: {plan.reason}",), balancing=balancing)
    return plan


def _by_weight(
    metric: Metric,
    staying: Sequence[Member],
    leaving: Sequence[Member],
    balancing: Balancing,
    headroom: Headroom,
    spread: Spread,
) -> Plan:
    sources = _measured(leaving)
    scale = Scale(metric, _measured(staying), sum(each.weights.total for each in sources), headroom, spread)
    if sources:
        plan = scale.empty(max(sources, key=lambda each: each.weights.total))
        return plan if plan.step else by_slots.empty_shards(staying, leaving, headroom)
    plan = scale.even_out(balancing)
    if plan.step is None and metric is Metric.MEMORY and scale.moves_once_steady():
        plan = replace(plan, reason="the data is changing too fast to compare the memory of the shards")
    new = [each for each in staying if not each.slots]
    if plan.step is None and new:
        # All the weight is in slots that cannot usefully move, but the shape needs this shard.
        return replace(by_slots.even_out(staying, new, headroom), warnings=plan.warnings)
    return plan


def _why_not_now(snapshot: Snapshot, step: Step, primaries: Sequence[Member]) -> str:
    if (failure := snapshot.failures.get(step.node_id)) is not None:
        source = next(each for each in primaries if each.node_id == step.node_id)
        return f"the last step of {source.address} failed: {failure.error}"
    for member in primaries:
        if member.is_migrating:
            return f"a slot migration of {member.address} has not ended"
    for member in snapshot.members:
        is_party = member.node_id in (step.node_id, step.peer_id)
        # The memory limit of a replica that has not reported is unknown.
        is_unknown = member.primary_id == step.peer_id and member.liveness is Liveness.UNSURE
        if is_unknown or (is_party and not is_up(member)):
            return f"{member.address} has not reported"
    return ""
