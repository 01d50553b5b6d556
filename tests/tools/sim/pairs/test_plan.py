"""Tests for the plans of `starling sim pairs`."""

from starling.tools.sim.pairs.plan import KINDS, draw_kind, draw_plan


def test_each_kind_strikes_one_some_and_all_nodes_at_once_and_in_turn():
    plans = [draw_plan(seed, draw_kind(seed, KINDS)) for seed in range(1, 1001)]
    for kind in KINDS:
        of_kind = [plan for plan in plans if plan.kind == kind]
        assert {plan.spread for plan in of_kind} == {"one", "some", "all"}
        everywhere = [plan for plan in of_kind if plan.spread == "all"]
        assert {plan.shards for plan in everywhere} == {1, 3}
        assert {len({each.begins_ms for each in plan.spells}) > 1 for plan in everywhere} == {False, True}


def test_a_selection_of_kinds_keeps_the_kind_of_a_seed():
    for seed in range(30):
        kind = draw_kind(seed, KINDS)
        assert draw_kind(seed, ("full", kind)) == kind
        assert draw_kind(seed, ("full",)) == "full"
