"""Plans the moves that give every shard the same memory or load, as far as whole slots allow.

Each move that evens out two shards leaves both lighter than the heavier one was, by a margin. The sum of the
squared weights therefore falls with every step, so that steady data reaches a state in which nothing moves.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from starling.cluster.core.autopilot.balancing.by_slots import can_take, move_step
from starling.cluster.core.autopilot.balancing.headroom import Headroom
from starling.cluster.core.autopilot.snapshot import Member, Plan
from starling.protocol.gossip.usage import (
    LIGHT_SLOTS_PER_SHARD,
    Balancing,
    Metric,
    Movable,
    Weights,
)
from starling.protocol.spread import HOME_SLOT, Spread


class Thresholds(NamedTuple):
    """Moves begin when a shard differs from the mean by the share `start`, and end when all are within
    `stop`. While the mean is below `negligible`, the weights say nothing about how to share the slots.
    """

    start: float
    stop: float
    negligible: int


THRESHOLDS = {Metric.MEMORY: Thresholds(0.08, 0.03, 128 << 10), Metric.LOAD: Thresholds(0.25, 0.1, 100_000)}
"""The negligible load is that of about 200 simple commands per second."""


class Shard(NamedTuple):
    primary: Member
    weights: Weights


class Scale:
    """Compares the shards that stay by `metric`. `incoming` is the weight of those that leave."""

    def __init__(
        self, metric: Metric, shards: Sequence[Shard], incoming: int, headroom: Headroom, spread: Spread
    ) -> None:
        self._spread = spread
        self._metric = metric
        self._name = metric.name.lower()
        self._shards = shards
        self._incoming = incoming
        self._headroom = headroom
        self._thresholds = THRESHOLDS[metric]
        self._mean = (incoming + sum(each.weights.total for each in shards)) / len(shards)
        self._uncertainty = max(each.weights.uncertainty for each in shards)
        self._step_min = int(self._thresholds.stop * self._mean / 2) + 1
        """A smaller amount is not worth a step."""

    def empty(self, source: Shard) -> Plan:
        """Returns the next move from a leaving shard, or an empty plan if weights cannot decide one."""
        level = _level(self._shards, self._incoming)
        possible = [each for each in self._shards if can_take(source.primary, each.primary, self._headroom)]
        if not possible:
            return Plan()
        target = min(possible, key=lambda each: each.weights.total)
        amount = max(level - target.weights.total, self._step_min)
        metric = self._metric
        if amount + self._step_min >= source.weights.total:
            metric, amount = Metric.SLOTS, source.primary.slots
        move = self._headroom.move(target.primary, metric, amount, is_leaving=True)
        move = replace(move, goal=level)
        return move_step(source.primary, target.primary, move, "its shard is being removed")

    def even_out(self, balancing: Balancing) -> Plan:
        """Returns the next move, the reason to wait for one, or neither. All come with warnings."""
        share = self._thresholds.start if balancing is Balancing.IDLE else self._thresholds.stop
        tolerance = share * self._mean + self._uncertainty
        only_rested = balancing is not Balancing.RESHAPING
        warnings = [self._heavy_slot(each) for each in self._shards if self._has_heavy_slot(each.weights)]
        reason, shards = "", list(self._shards)
        # Each round sets aside the shards that cannot give or take, so that the rest are still evened out.
        while len(shards) > 1:
            level = _level(shards, 0)
            shards.sort(key=lambda each: (-_surplus(each, level), -each.primary.slots))
            if max(_surplus(shards[0], level), -_surplus(shards[-1], level)) <= tolerance:
                break
            lighter = [each for each in shards if _surplus(each, level) < 0]
            if full := [each for each in lighter if not self._headroom.fits(shards[0].primary, each.primary)]:
                warnings.append(f"{self._name} stays uneven: {self._headroom.why_full(full[-1].primary)}")
                shards = _without(shards, full)
                continue
            stuck = [each for each in shards[:-1] if _surplus(each, level) > 0] or shards[:1]
            for source in stuck:
                weights = source.weights
                if self._can_give(
                    source, shards[-1], level, weights.rested if only_rested else weights.movable
                ):
                    plan = self._move(source, shards[-1], level, only_rested=only_rested)
                    return replace(plan, warnings=tuple(warnings))
                if self._can_give(source, shards[-1], level, weights.movable):
                    reason = f"the slots that {source.primary.address} could give up have moved recently"
                elif self._is_high(weights.total) and not self._is_high(weights.heaviest):
                    warnings.append(self._indivisible(source))
            shards = _without(shards, stuck)
        return Plan(reason=reason, warnings=tuple(warnings))

    def moves_once_steady(self) -> bool:
        """Returns whether only the uncertainty of the weights keeps moves from starting."""
        if not self._uncertainty:
            return False
        shards = [Shard(primary, replace(weights, uncertainty=0)) for primary, weights in self._shards]
        steady = Scale(self._metric, shards, 0, self._headroom, self._spread)
        return steady.even_out(Balancing.IDLE).step is not None

    def _limit(self, source: Shard, target: Shard, level: int) -> int:
        """Returns the greatest weight whose move would be an improvement."""
        weights = source.weights
        limit = weights.total - target.weights.total - self._step_min - self._uncertainty
        if weights.heaviest > level:
            # That slot would overload any shard, so the other slots make way for it.
            limit = min(limit, weights.total - weights.heaviest)
        if self._metric is Metric.MEMORY:
            limit = min(limit, self._headroom.room_bytes(target.primary))
        return limit

    def _can_give(self, source: Shard, target: Shard, level: int, slots: Movable) -> bool:
        limit = self._limit(source, target, level)
        if slots.light >= self._step_min / 2 and limit >= source.weights.total / LIGHT_SLOTS_PER_SHARD:
            return True
        return 0 < slots.lightest_other <= limit

    def _move(self, source: Shard, target: Shard, level: int, *, only_rested: bool) -> Plan:
        limit = self._limit(source, target, level)
        amount = min(max(min(_surplus(source, level), -_surplus(target, level)), self._step_min), limit)
        move = self._headroom.move(target.primary, self._metric, amount, is_leaving=False)
        move = replace(move, limit=limit, goal=max(level, source.weights.heaviest), only_rested=only_rested)
        reason = (
            f"the shards have {source.weights.total / self._mean:.0%} and "
            f"{target.weights.total / self._mean:.0%} of the mean {self._name}"
        )
        return move_step(source.primary, target.primary, move, reason)

    def _is_high(self, weight: int) -> bool:
        return weight > (1 + self._thresholds.start) * self._mean

    def _has_heavy_slot(self, weights: Weights) -> bool:
        """Whole databases are expected to be heavy, and get no warning."""
        is_home = self._spread.has_whole and weights.heaviest_slot == HOME_SLOT
        return self._is_high(weights.heaviest) and not is_home

    def _heavy_slot(self, shard: Shard) -> str:
        return (
            f"slot {shard.weights.heaviest_slot} on {shard.primary.address} alone has more {self._name} than "
            "the average shard; a slot cannot be split, so look for a large or hot key or hash tag"
        )

    def _indivisible(self, shard: Shard) -> str:
        return (
            f"{self._name} stays uneven: the slots of {shard.primary.address}, such as slot "
            f"{shard.weights.heaviest_slot}, are too heavy for a move to help"
        )


def _level(shards: Sequence[Shard], incoming: int) -> int:
    """Returns the weight that each shard would have at best, except those with one slot that weighs more."""
    total, count = incoming + sum(each.weights.total for each in shards), len(shards)
    for heaviest in sorted((each.weights.heaviest for each in shards), reverse=True):
        if heaviest * count <= total:
            break
        total, count = total - heaviest, count - 1
    return total // count


def _surplus(shard: Shard, level: int) -> int:
    return shard.weights.total - max(level, shard.weights.heaviest)


def _without(shards: Sequence[Shard], others: Sequence[Shard]) -> list[Shard]:
    ids = {each.primary.node_id for each in others}
    return [each for each in shards if each.primary.node_id not in ids]
