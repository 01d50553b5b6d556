from __future__ import annotations

from collections import Counter
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.tools.lib.errors import AdminError
from starling.tools.lib.migration.plan import assign_roles, balance, balance_by_cost, take
from starling.tools.lib.nodes.slots import ranges


def test_sources_give_in_proportion_lowest_slots_first() -> None:
    moves = take({"a": set(range(100)), "b": set(range(100, 150))}, "c", 30)
    assert Counter(move.source_id for move in moves) == {"a": 20, "b": 10}
    assert [move.slot for move in moves] == [*range(20), *range(100, 110)]
    assert {move.target_id for move in moves} == {"c"}


@given(st.lists(st.integers(0, 40), min_size=1, max_size=5), st.data())
def test_take_moves_exactly_the_requested_number_of_slots(sizes: list[int], data: st.DataObject) -> None:
    sources = {str(index): set(range(index * 100, index * 100 + size)) for index, size in enumerate(sizes)}
    total = sum(sizes)
    if total == 0:
        return
    count = data.draw(st.integers(1, total))
    moves = take(sources, "target", count)
    assert len({move.slot for move in moves}) == count
    assert all(move.slot in sources[move.source_id] for move in moves)


@pytest.mark.parametrize("count", [0, 11])
def test_take_rejects_an_impossible_count(count: int) -> None:
    with pytest.raises(AdminError, match="the sources have 10"):
        take({"a": set(range(10))}, "b", count)


@given(
    st.lists(st.tuples(st.integers(0, 50), st.integers(0, 3)), min_size=1, max_size=6).filter(
        lambda nodes: sum(weight for _, weight in nodes) > 0
    )
)
def test_balance_distributes_slots_by_weight(nodes: list[tuple[int, int]]) -> None:
    owned = {str(index): set(range(index * 100, index * 100 + size)) for index, (size, _) in enumerate(nodes)}
    weights = {str(index): float(weight) for index, (_, weight) in enumerate(nodes)}
    total = sum(size for size, _ in nodes)
    after = {node_id: len(slots) for node_id, slots in owned.items()}
    for move in balance(owned, weights):
        assert move.slot in owned[move.source_id]
        after[move.source_id] -= 1
        after[move.target_id] += 1
    for node_id, count in after.items():
        assert abs(count - total * weights[node_id] / sum(weights.values())) <= 1


def test_balance_rejects_all_zero_weights() -> None:
    with pytest.raises(AdminError, match="all weights are 0"):
        balance({"a": {1}}, {"a": 0.0})


def test_roles_are_assigned_in_order_on_a_single_host() -> None:
    assignments = assign_roles([("h", port) for port in range(6)], replicas=1)
    assert [one.slots for one in assignments[:3]] == [(0, 5460), (5461, 10922), (10923, 16383)]
    assert [one.primary for one in assignments[3:]] == [("h", 0), ("h", 1), ("h", 2)]


def test_replicas_are_placed_off_their_primarys_host() -> None:
    assignments = assign_roles([(host, port) for host in "abc" for port in (1, 2)], replicas=1)
    primaries = [one.address for one in assignments if one.slots]
    assert sorted(host for host, _ in primaries) == ["a", "b", "c"]
    assert all(one.primary and one.primary[0] != one.address[0] for one in assignments if not one.slots)


def test_spare_nodes_become_further_replicas() -> None:
    assignments = assign_roles([("h", port) for port in range(7)], replicas=1)
    assert Counter(one.primary for one in assignments if one.primary) == {
        ("h", 0): 2,
        ("h", 1): 1,
        ("h", 2): 1,
    }


@pytest.mark.parametrize(("count", "replicas"), [(2, 0), (5, 1)])
def test_fewer_than_three_primaries_are_rejected(count: int, replicas: int) -> None:
    with pytest.raises(AdminError, match="at least 3 primaries"):
        assign_roles([("h", port) for port in range(count)], replicas)


def test_duplicate_address_is_rejected() -> None:
    with pytest.raises(AdminError, match="twice"):
        assign_roles([("h", 1)] * 3, 0)


def after_balancing(costs, weights=(1, 1, 1)):
    """Returns each node's slots and cost after balancing three nodes that own 1000 slots each."""
    owned = {name: set(range(1000 * at, 1000 * at + 1000)) for at, name in enumerate("abc")}
    for move in balance_by_cost(owned, dict(zip(owned, weights, strict=True)), costs):
        owned[move.source_id].remove(move.slot)
        owned[move.target_id].add(move.slot)
    return list(owned.values()), [sum(costs.get(slot, 0) for slot in slots) for slots in owned.values()]


@pytest.mark.parametrize("weights", [(1, 1, 1), (0, 1, 1), (1, 0, 0), (1, 2, 5)])
def test_costs_end_up_in_proportion_to_the_weights_in_few_ranges(weights) -> None:
    random = Random(1)
    costs = {slot: random.randrange(9 if slot < 1000 else 3) for slot in range(3000)}
    owned, totals = after_balancing(costs, weights)
    assert totals == pytest.approx([sum(totals) * each / sum(weights) for each in weights], abs=16)
    assert [bool(slots) for slots in owned] == [bool(each) for each in weights]
    assert sum(len(ranges(slots)) for slots in owned) <= 8


def test_hot_slots_are_separated() -> None:
    _, totals = after_balancing({0: 100, 1: 100, 2: 100})
    assert totals == [100, 100, 100]


def test_a_single_hot_slot_and_idle_slots_stay() -> None:
    owned, _ = after_balancing({5: 100})
    assert [len(slots) for slots in owned] == [1000] * 3


def test_light_slots_make_room_for_a_hot_one_but_a_node_keeps_a_slot() -> None:
    owned, totals = after_balancing(dict.fromkeys(range(3000), 1) | {500: 10_000})
    assert 500 in owned[0]
    assert totals[0] <= 10_001


def test_empty_slots_are_drained_too() -> None:
    assert [len(slots) for slots in after_balancing({}, (0, 1, 1))[0]] == [0, 1500, 1500]


def test_a_pinned_slot_counts_but_stays():
    owned, weights = {"home": frozenset(range(4)), "new": frozenset([4])}, {"home": 1.0, "new": 1.0}
    costs = {0: 30.0, 1: 20.0, 2: 10.0, 3: 0.0, 4: 0.0}
    assert [each.slot for each in balance_by_cost(owned, weights, costs)] == [0]
    assert {each.slot for each in balance_by_cost(owned, weights, costs, frozenset([0]))} == {1, 2}
