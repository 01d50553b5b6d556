"""Plans the moves that give every shard the same number of slots, to within one."""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.core.autopilot.balancing.headroom import Headroom
from starling.cluster.core.autopilot.snapshot import Member, Plan
from starling.protocol.gossip.autopilot_state import Step, StepKind
from starling.protocol.gossip.usage import Metric, Move

START_SHARE = 0.02
"""Shards that differ from the mean by less stay as they are, as with `redis-cli --cluster rebalance`."""


def is_uneven(primaries: Sequence[Member]) -> bool:
    """Returns whether the numbers of slots differ enough to start moving some."""
    mean = sum(each.slots for each in primaries) / len(primaries)
    return any(abs(each.slots - mean) > max(START_SHARE * mean, 1) for each in primaries)


def move_step(source: Member, target: Member, move: Move, reason: str) -> Plan:
    return Plan(Step(StepKind.MOVE, source.node_id, target.node_id, reason, move))


def empty_shards(staying: Sequence[Member], leaving: Sequence[Member], headroom: Headroom) -> Plan:
    """Returns the next move from a leaving shard, or the reason why there is none."""
    surplus = _surpluses(staying, leaving)
    lacking = [each for each in staying if surplus[each.node_id] < 0]
    # If the shards that lack slots are full, the others take more than their share.
    pair = _pair(leaving, lacking, surplus, headroom) or _pair(leaving, staying, surplus, headroom)
    if pair is None:
        return Plan(reason=f"cannot empty {leaving[0].address}: {_why_not(leaving[0], staying, headroom)}")
    source, target = pair
    lacks = -surplus[target.node_id]
    amount = min(source.slots - (not target.slots), lacks if lacks > 0 else source.slots)
    move = headroom.move(target, Metric.SLOTS, amount, is_leaving=True)
    return move_step(source, target, move, "its shard is being removed")


def even_out(staying: Sequence[Member], targets: Sequence[Member], headroom: Headroom) -> Plan:
    """Returns the next move to one of `targets`, the reason why there is none, or an empty plan if they all
    have their share.
    """
    surplus = _surpluses(staying, ())
    sources = [each for each in staying if surplus[each.node_id] > 0]
    lacking = [each for each in targets if surplus[each.node_id] < 0]
    if not lacking:
        return Plan()
    pair = _pair(sources, lacking, surplus, headroom)
    if pair is None:
        return Plan(reason=_why_not(sources[0], lacking, headroom))
    source, target = pair
    amount = min(surplus[source.node_id], -surplus[target.node_id])
    reason = "the shards have unequal numbers of slots" if target.slots else "the new shard has no slots"
    return move_step(source, target, headroom.move(target, Metric.SLOTS, amount, is_leaving=False), reason)


def _surpluses(staying: Sequence[Member], leaving: Sequence[Member]) -> dict[str, int]:
    """Returns how many slots each primary has above its share, by its id."""
    share, extra = divmod(sum(each.slots for each in (*staying, *leaving)), len(staying))
    # A shard that has reached share + 1 keeps its extra slot. Otherwise it would have to give it up later, in
    # a step of its own.
    ranked = sorted(staying, key=lambda each: (each.slots != share + 1, each.slots == share, -each.slots))
    surplus = {each.node_id: each.slots - share - (rank < extra) for rank, each in enumerate(ranked)}
    return surplus | {each.node_id: each.slots for each in leaving}


def _pair(
    sources: Sequence[Member], targets: Sequence[Member], surplus: dict[str, int], headroom: Headroom
) -> tuple[Member, Member] | None:
    """Chooses a source and a target. It prefers neighbors, because a move between them adds no slot range."""
    targets = sorted(targets, key=lambda each: surplus[each.node_id])
    borders = 0
    for target in targets:
        borders |= _border(target)
    for source in sorted(sources, key=lambda each: (not each.owned & borders, -surplus[each.node_id])):
        if possible := [each for each in targets if can_take(source, each, headroom)]:
            return source, next((each for each in possible if source.owned & _border(each)), possible[0])
    return None


def _border(primary: Member) -> int:
    return primary.owned << 1 | primary.owned >> 1


def can_take(source: Member, target: Member, headroom: Headroom) -> bool:
    """Returns whether `target` has room, and would not get its first slot as `source` loses its last."""
    return (target.slots > 0 or source.slots > 1) and headroom.fits(source, target)


def _why_not(source: Member, targets: Sequence[Member], headroom: Headroom) -> str:
    full = [each for each in targets if not headroom.fits(source, each)]
    return headroom.why_full(full[0]) if full else "its last slot needs a shard that has slots already"
