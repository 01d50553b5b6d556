"""Tests for sets of hash slots stored as integer bitmaps."""

from __future__ import annotations

import itertools
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.gossip import slotset

slots = st.sets(st.integers(0, slotset.SLOTS - 1), max_size=60)


@given(slots)
def test_slots_and_ranges_round_trip(chosen: set[int]) -> None:
    mask = slotset.from_slots(chosen)
    assert list(slotset.to_slots(mask)) == sorted(chosen)
    assert slotset.from_ranges(slotset.to_ranges(mask)) == mask
    assert mask.bit_count() == len(chosen)


@given(slots, slots)
def test_without_is_the_set_difference(chosen: set[int], others: set[int]) -> None:
    left = slotset.without(slotset.from_slots(chosen), slotset.from_slots(others))
    assert left == slotset.from_slots(chosen - others)


def test_few_ranges_returns_none_above_its_limit() -> None:
    few = [(3 * index, 3 * index + 1) for index in range(slotset.FEW_RANGES)]
    assert slotset.few_ranges(slotset.from_ranges(few)) == few
    assert slotset.few_ranges(slotset.from_ranges([*few, (16383, 16383)])) is None


@given(slots)
def test_ranges_ascend_and_are_not_adjacent(chosen: set[int]) -> None:
    ranges = slotset.to_ranges(slotset.from_slots(chosen))
    assert all(first <= last for first, last in ranges)
    assert all(before[1] + 1 < after[0] for before, after in itertools.pairwise(ranges))


def test_ranges_of_randomly_assigned_slots() -> None:
    random = Random(1)
    for share in (0.01, 0.2, 0.5, 0.99):
        chosen = [slot for slot in range(slotset.SLOTS) if random.random() < share]
        firsts = [slot for slot, before in zip(chosen, [-2, *chosen], strict=False) if slot != before + 1]
        mask = slotset.from_slots(chosen)
        ranges = slotset.to_ranges(mask)
        assert [first for first, _ in ranges] == firsts
        assert [slot for first, last in ranges for slot in range(first, last + 1)] == chosen
        assert slotset.count_ranges(mask) == len(ranges)


def test_all_slots_are_one_range() -> None:
    assert slotset.to_ranges(slotset.ALL_SLOTS) == ((0, 16383),)
    assert slotset.contains(slotset.ALL_SLOTS, 16383)
    assert not slotset.contains(slotset.from_slots([7]), 8)
