from __future__ import annotations

from collections.abc import Callable

import pytest

from starling.tools.lib.nodes.topology import Member
from starling.tools.testing.health import NodeView, health_problems

SLOTS = {"a": set(range(8000)), "b": set(range(8000, 16384)), "c": set[int]()}


def consistent_views() -> dict[str, NodeView]:
    """Returns what each node of a healthy cluster (two primaries and a replica of the first) reports about
    it.
    """

    def member(name: str) -> Member:
        primary = "a" if name == "c" else None
        return Member(name, ("127.0.0.1", ord(name)), 0, frozenset(), primary, 1, set(SLOTS[name]))

    views = {name: {other: member(other) for other in SLOTS} for name in SLOTS}
    return {name: NodeView(view, view[name]) for name, view in views.items()}


def state_fail(seen: dict[str, NodeView]) -> None:
    seen["b"] = seen["b"]._replace(problem="cluster_state:fail")


def failure(seen: dict[str, NodeView]) -> None:
    for name in "ac":
        seen[name].members["b"].flags = frozenset({"fail?"})


def unknown_node(seen: dict[str, NodeView]) -> None:
    del seen["c"].members["b"]


def old_owner(seen: dict[str, NodeView]) -> None:
    seen["c"].members["a"].slots -= {5}


def other_slots(seen: dict[str, NodeView]) -> None:
    slots = seen["c"].members["a"].slots
    slots.remove(5)
    slots.add(9000)


def scattered_slots(seen: dict[str, NodeView]) -> None:
    for view in seen.values():
        view.members["a"].slots -= {*range(0, 400, 2)}


def old_role(seen: dict[str, NodeView]) -> None:
    seen["b"].members["c"].primary_id = None


def dead_owner(seen: dict[str, NodeView]) -> None:
    del seen["b"]


def test_consistent_views_have_no_problems() -> None:
    assert health_problems(list(consistent_views().values())) == ""


def test_a_dead_replica_may_be_missing() -> None:
    seen = consistent_views()
    del seen["c"]
    assert health_problems(list(seen.values())) == ""


@pytest.mark.parametrize(
    ("corrupt", "found"),
    [
        (state_fail, "98: cluster_state:fail"),
        (failure, "97, 99: 98 does not answer"),
        (unknown_node, "99: 98 is not known"),
        (old_owner, "99: 97 is a primary with 7999 slots, but reports a primary with 8000 slots"),
        (other_slots, "99: 97 is a primary with 8000 slots, but reports different slots"),
        (old_role, "98: 99 is a primary with 0 slots, but reports a replica of 97"),
        (dead_owner, "8384 slots are not served: [8000-16383]"),
        (scattered_slots, "200 slots are not served: [0],[2],[4] and others"),
    ],
)
def test_each_problem_is_described(corrupt: Callable[[dict[str, NodeView]], None], found: str) -> None:
    seen = consistent_views()
    corrupt(seen)
    assert health_problems(list(seen.values())) == found


def test_multiple_problems_are_all_reported() -> None:
    seen = consistent_views()
    state_fail(seen)
    unknown_node(seen)
    assert health_problems(list(seen.values())) == "98: cluster_state:fail; 99: 98 is not known"
