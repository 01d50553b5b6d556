"""Tests for the choice of the slots of a move."""

import pytest

from starling.cluster.node.autopilot.slot_choice import ShardSlots, choose_slots, summarize
from starling.protocol.gossip.slotset import from_ranges
from starling.protocol.gossip.usage import MOVE_BYTES_MAX, Metric, Movable, Move

OWNED = from_ranges([(100, 199), (300, 309)])


def by_slots(amount, target=(), sizes=None, **fields):
    move = Move(Metric.SLOTS, amount, **{"max_bytes": 1000} | fields)
    return choose_slots(ShardSlots(OWNED, {}, sizes or {}), from_ranges(target), move)


def by_memory(weights, amount, **fields):
    move = Move(Metric.MEMORY, amount, MOVE_BYTES_MAX, **{"goal": sum(weights.values())} | fields)
    return sorted(choose_slots(ShardSlots(OWNED, weights, weights), from_ranges([(0, 99)]), move))


def test_slots_next_to_the_target_go_first_and_then_the_shortest_range():
    assert by_slots(3, [(0, 99)]) == [100, 101, 102]
    assert by_slots(3, [(200, 250)]) == [199, 198, 197]
    assert by_slots(11) == [*range(309, 299, -1), 199]


def test_the_last_slot_stays_unless_the_source_may_be_emptied():
    assert len(by_slots(110)) == 109
    assert len(by_slots(110, may_empty=True)) == 110


def test_a_move_ends_at_its_byte_limit_and_skips_a_slot_above_it():
    assert by_slots(9, [(0, 99)], {100: 400, 101: 2000, 102: 400, 104: 400}) == [100, 102, 103]


def test_a_slot_above_the_byte_limit_goes_alone_if_the_target_has_room():
    sizes = dict.fromkeys([*range(100, 200), *range(300, 310)], 5000) | {308: 3000}
    assert by_slots(110, sizes=sizes, max_slot_bytes=2000) == []
    assert by_slots(110, sizes=sizes, max_slot_bytes=4000) == [308]


def test_a_source_that_is_emptied_gives_all_other_slots_if_its_heavy_one_does_not_fit():
    move = Move(Metric.MEMORY, 2000, max_bytes=1000, may_empty=True, max_slot_bytes=1000)
    assert len(choose_slots(ShardSlots(OWNED, {150: 5000}, {150: 5000}), 0, move)) == 109


def test_a_move_by_weight_takes_a_range_without_its_trailing_empty_slots():
    assert by_memory({101: 10, 104: 10, 150: 10, 160: 10}, 20) == [100, 101, 102, 103, 104]


def test_a_move_by_weight_starts_at_the_other_end_if_that_takes_far_fewer_slots():
    assert by_memory(dict.fromkeys(range(300, 310), 10), 20) == [300, 301]


def test_heavy_slots_go_first_if_they_alone_exceed_the_goal():
    weights = dict.fromkeys(range(100, 120), 1) | dict.fromkeys((130, 140, 150, 160), 30)
    assert by_memory(weights, 20, goal=100, limit=55) == [130]
    assert by_memory(weights, 20, goal=100, limit=25) == list(range(100, 120))


def test_the_summary_leaves_out_slots_that_cannot_move():
    weights = {100: 5, 101: 4, 102: 91, 103: 200, 104: 700}
    summary = summarize(ShardSlots(OWNED, weights, {104: MOVE_BYTES_MAX + 1}, {101, 102}), 3)
    assert (summary.slots, summary.total, summary.heaviest_slot, summary.heaviest) == (110, 1000, 104, 700)
    assert (summary.movable, summary.rested) == (Movable(9, 91), Movable(5, 200))


@pytest.mark.parametrize("metric", [Metric.SLOTS, Metric.MEMORY])
def test_the_slot_of_the_whole_databases_never_moves(metric):
    sizes = {0: 500, 1: 10, 2: 10}
    slots = ShardSlots(0b111, sizes, sizes, is_home=True)
    move = Move(metric, 1000, max_bytes=1000, may_empty=True, max_slot_bytes=1000)
    assert sorted(choose_slots(slots, 0, move)) == [1, 2]
    only_home = ShardSlots(1, {0: 500}, {0: 500}, is_home=True)
    assert choose_slots(only_home, 0, move) == []
    assert summarize(only_home, 0).movable == Movable()
