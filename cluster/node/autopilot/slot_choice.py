"""Chooses the slots for a move, and summarizes slot weights for the coordinator. The functions are pure.

Every slot range costs bytes in gossip and in CLUSTER SLOTS, so a move takes consecutive slots where it can.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import chain
from typing import NamedTuple

from starling.protocol.gossip import slotset
from starling.protocol.gossip.usage import (
    LIGHT_SLOTS_PER_SHARD,
    MOVE_BYTES_MAX,
    Metric,
    Movable,
    Move,
    Weights,
)
from starling.protocol.spread import HOME_SLOT

HEAVY_SLOTS_PER_SHARD = 20
"""A slot is *heavy* if it has more than a twentieth of its shard's weight."""


class ShardSlots(NamedTuple):
    """A primary's slots. `owned` is a bitmap, and a slot that a mapping lacks counts as 0.

    With `is_home`, it has the whole databases, so HOME_SLOT never moves.
    """

    owned: int
    weights: Mapping[int, int]
    sizes: Mapping[int, int]
    resting: Collection[int] = frozenset()
    is_home: bool = False

    def is_pinned(self, slot: int) -> bool:
        return self.is_home and slot == HOME_SLOT


def summarize(slots: ShardSlots, uncertainty: int) -> Weights:
    """Describes the slots such that the coordinator plans only moves for which choose_slots() finds some."""
    weights, sizes = slots.weights, slots.sizes
    total = sum(weights.values())
    heaviest_slot = max(weights, key=weights.__getitem__, default=0)
    movable = weights
    if max(sizes.values(), default=0) > MOVE_BYTES_MAX:
        movable = {slot: weight for slot, weight in weights.items() if sizes.get(slot, 0) <= MOVE_BYTES_MAX}
    if slots.is_home:
        movable = {slot: weight for slot, weight in movable.items() if slot != HOME_SLOT}
    summary = rested = _movable(movable.values(), total)
    if slots.resting:
        rested = _movable([weight for slot, weight in movable.items() if slot not in slots.resting], total)
    count, heaviest = slots.owned.bit_count(), weights.get(heaviest_slot, 0)
    return Weights(count, total, uncertainty, heaviest, heaviest_slot, summary, rested)


def _movable(weights: Collection[int], total: int) -> Movable:
    light_max = total // LIGHT_SLOTS_PER_SHARD
    others = [weight for weight in weights if weight > light_max]
    return Movable(sum(weights) - sum(others), min(others, default=0))


def choose_slots(slots: ShardSlots, target_owned: int, move: Move) -> list[int]:
    """Returns the slots to move to the primary that owns the bitmap `target_owned`. There may be none."""
    order = [slot for slot in _in_order(slots, target_owned) if not slots.is_pinned(slot)]
    count_max = len(order) - (not (move.may_empty or slots.is_home))
    if move.only_rested and slots.resting:
        order = [slot for slot in order if slot not in slots.resting]
    small = [slot for slot in order if slots.sizes.get(slot, 0) <= move.max_bytes]
    if move.metric is Metric.SLOTS:
        chosen = _within_bytes(small[: move.amount], slots.sizes, move.max_bytes)
    else:
        chosen = _within_bytes(_by_weight(small, slots.weights, move), slots.sizes, move.max_bytes)
    if not chosen and move.max_slot_bytes:
        # The source is being emptied, and only slots above the byte limit have weight. One of them goes
        # alone. If none fits, the rest go together, because one at a time would take thousands of steps.
        large = [slot for slot in order if move.max_bytes < slots.sizes.get(slot, 0) <= move.max_slot_bytes]
        chosen = large[:1] or _within_bytes(small, slots.sizes, move.max_bytes)
    return chosen[: max(count_max, 0)]


def _in_order(slots: ShardSlots, target_owned: int) -> Iterator[int]:
    """Lists the slots so that moving any number of the first ones leaves few ranges.

    Ranges that touch the target's come first, starting at that end. Short ranges precede long ones, because
    they move whole.
    """
    ranked = []
    for first, last in slotset.to_ranges(slots.owned):
        below = first > 0 and slotset.contains(target_owned, first - 1)
        above = slotset.contains(target_owned, last + 1)
        # A range at an end of the slot space has no neighbor there, which could take the adjacent slots
        # later.
        ascends = below or (not above and last == slotset.SLOTS - 1 and not slots.is_pinned(first))
        walk = range(first, last + 1) if ascends else range(last, first - 1, -1)
        ranked.append((-below - above, len(walk), first, walk))
    return chain.from_iterable(each[-1] for each in sorted(ranked))


def _within_bytes(order: list[int], sizes: Mapping[int, int], max_bytes: int) -> list[int]:
    total = 0
    for count, slot in enumerate(order):
        total += sizes.get(slot, 0)
        if total > max_bytes:
            return order[:count]
    return order


def _by_weight(order: list[int], weights: Mapping[int, int], move: Move) -> list[int]:
    total = max(sum(weights.values()), move.goal)
    heavy = _heavy_slots(order, weights, move, total)
    taken = sum(weights[slot] for slot in heavy)
    order = [slot for slot in order if slot not in heavy]
    forward, backward = (
        _walk(each, weights, move.amount - taken, move.limit - taken, total) for each in (order, order[::-1])
    )
    # One more range is better than moving many more slots to reach the ones that have the weight.
    chosen = heavy + (backward if 2 * len(backward) < len(forward) and backward else forward)
    fitting = [] if chosen else [slot for slot in order if 0 < weights.get(slot, 0) <= move.limit]
    return chosen or sorted(fitting, key=weights.__getitem__)[:1]


def _heavy_slots(order: list[int], weights: Mapping[int, int], move: Move, total: int) -> list[int]:
    """Returns the heavy slots that must go because they alone exceed the goal.

    They go first, while the target is light enough for them. Light slots can make up the difference later.
    """
    heavy_min = total // HEAVY_SLOTS_PER_SHARD
    excess = sum(weight for weight in weights.values() if weight > heavy_min)
    excess -= 0 if move.may_empty else move.goal
    heavy = sorted((slot for slot in order if weights.get(slot, 0) > heavy_min), key=weights.__getitem__)
    chosen, taken = [], 0
    for slot in reversed(heavy):
        if taken < excess and taken + weights[slot] <= move.amount:
            chosen.append(slot)
            taken += weights[slot]
    if not chosen and heavy and excess > total // LIGHT_SLOTS_PER_SHARD and weights[heavy[0]] <= move.limit:
        return heavy[:1]
    return chosen


def _walk(order: Iterable[int], weights: Mapping[int, int], amount: int, limit: int, total: int) -> list[int]:
    """Takes slots in order until they weigh about `amount`. It skips those that would overshoot by much."""
    light_max = total // LIGHT_SLOTS_PER_SHARD
    chosen: list[int] = []
    taken = count = 0
    for slot in order:
        weight = weights.get(slot, 0)
        if taken + weight // 2 < amount and taken + weight <= limit:
            chosen.append(slot)
            if weight:
                taken, count = taken + weight, len(chosen)
        elif weight <= light_max or (taken and amount - taken <= light_max):
            break
    return chosen[:count]  # Slots without weight move only to keep a range whole.
