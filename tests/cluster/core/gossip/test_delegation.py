from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.core.gossip.delegation import Arc, Duty, Names, Ring, covers, split

member_lists = st.sets(st.integers(0, 999), min_size=1, max_size=200).map(
    lambda numbers: tuple(f"{number:03d}" for number in sorted(numbers))
)


def everyone(node_id: str) -> bool:
    return True


def reached(
    duty: Duty, parts: int, member_ids: tuple[str, ...], dead: frozenset[str] = frozenset()
) -> list[str]:
    """Returns all members that a gossip message reaches when its recipients (`duty`) are split among
    forwarders, each of which splits its share again.
    """
    found = []
    for forwarder, rest in split(duty, parts, member_ids, lambda node_id: node_id not in dead):
        found.append(forwarder)
        found += reached(rest, parts, member_ids, dead)
    return found


@given(member_lists, st.integers(1, 5), st.integers(0, 1 << 32))
def test_every_member_is_reached_exactly_once(member_ids: tuple[str, ...], parts: int, seed: int) -> None:
    assert sorted(reached(Ring(seed), parts, member_ids)) == list(member_ids)
    assert sorted(reached(Names(member_ids), parts, member_ids)) == list(member_ids)


@given(member_lists, st.integers(1, 5), st.integers(0, 1 << 32), st.data())
def test_dead_members_are_skipped(
    member_ids: tuple[str, ...], parts: int, seed: int, data: st.DataObject
) -> None:
    dead = frozenset(data.draw(st.sets(st.sampled_from(member_ids))))
    assert set(reached(Ring(seed), parts, member_ids, dead)) == set(member_ids) - dead
    assert set(reached(Names(member_ids), parts, member_ids, dead)) == set(member_ids) - dead


@given(member_lists, st.data())
def test_a_ring_range_excludes_its_start_and_includes_its_end(
    member_ids: tuple[str, ...], data: st.DataObject
) -> None:
    after, until = data.draw(st.sampled_from(member_ids)), data.draw(st.sampled_from(member_ids))
    inside = {
        node_id
        for node_id in member_ids
        if (after < node_id <= until if after <= until else node_id > after or node_id <= until)
    }
    assert set(reached(Arc(after, until), 3, member_ids)) == inside


def test_a_leaf_gets_the_rumor_with_an_empty_duty() -> None:
    member_ids = tuple(f"{number:03d}" for number in range(30))
    leaves = {"001", "011", "012"}
    parts = split(
        Arc("000", "029"), 3, member_ids, lambda node_id: node_id not in leaves, leaves.__contains__
    )
    assert [(forwarder, rest) for forwarder, rest in parts if forwarder in leaves] == [
        (leaf, Arc(leaf, leaf))
        for leaf in ("001", "011", "012")
        if leaf in {forwarder for forwarder, _ in parts}
    ]
    assert ("001", Arc("001", "001")) in parts
    named = split(
        Names(("001", "002", "003")), 3, member_ids, lambda node_id: node_id != "001", leaves.__contains__
    )
    assert ("001", Names(())) in named
    assert len(named) == 3


def test_forwarders_get_about_equal_parts() -> None:
    member_ids = tuple(f"{number:03d}" for number in range(91))
    sizes = [
        len(reached(rest, 3, member_ids)) for _, rest in split(Arc("000", "090"), 3, member_ids, everyone)
    ]
    assert sizes == [29, 29, 29]


@given(*(st.integers(0, 30) for _ in range(4)))
def test_a_covering_range_contains_all_members_of_the_covered_one(a: int, b: int, c: int, d: int) -> None:
    member_ids = tuple(f"{number:03d}" for number in range(31))
    outer, inner = Arc(member_ids[a], member_ids[b]), Arc(member_ids[c], member_ids[d])
    if covers(outer, inner):
        assert set(reached(inner, 3, member_ids)) <= set(reached(outer, 3, member_ids))
    assert covers(inner, inner)


def test_covers_handles_ranges_that_wrap_around() -> None:
    assert covers(Arc("100", "500"), Arc("200", "300"))
    assert covers(Arc("500", "100"), Arc("600", "050"))
    assert not covers(Arc("100", "500"), Arc("300", "200"))
    assert not covers(Arc("100", "500"), Arc("300", "600"))
