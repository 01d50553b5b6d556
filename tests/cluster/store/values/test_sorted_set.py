"""Tests for the sorted set type."""

from __future__ import annotations

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.store.values.limits import DEFAULT_LIMITS, FixedLimits
from starling.cluster.store.values.scored_list import ScoredList
from starling.cluster.store.values.sorted_set import SortedSet
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.packed import read_listpack, write_listpack
from starling.protocol.rdb.source import open_payload
from starling.protocol.rdb.writer import Writer

SMALL = FixedLimits(zset_max_listpack_entries=2, zset_max_listpack_value=3)
member = st.sampled_from([b"a", b"b", b"c", b"d", b""])
score = st.sampled_from([0.0, -0.0, 1.0, 1.5, -2.0, math.inf, -math.inf])


def ordered(scores: dict[bytes, float]) -> list[tuple[bytes, float]]:
    return sorted(scores.items(), key=lambda item: (item[1], item[0]))


@given(st.lists(st.tuples(st.sampled_from("srk"), member, score)))
def test_it_behaves_like_a_dict_sorted_by_score(steps: list[tuple[str, bytes, float]]) -> None:
    value, expected = SortedSet(), dict[bytes, float]()
    for action, name, points in steps:
        if action == "s":
            assert value.set(name, points) == expected.get(name)
            expected[name] = points
        elif action == "r":
            assert value.remove(name) == (expected.pop(name, None) is not None)
        else:
            names = [each for each, _ in ordered(expected)]
            assert value.rank(name) == (names.index(name) if name in expected else None)
        assert list(value) == ordered(expected)
        assert (value.score(name), name in value) == (expected.get(name), name in expected)
    assert len(value) == len(expected)
    assert [value.at(rank) for rank in range(len(value))] == ordered(expected)


scores = st.dictionaries(member, score)


@given(scores, st.integers(0, 5), st.integers(0, 5))
def test_delete_ranks_removes_the_range(content: dict[bytes, float], one: int, other: int) -> None:
    value = SortedSet.from_items(content.items())
    all_of_them = ordered(content)
    start, stop = sorted(min(rank, len(value)) for rank in (one, other))
    assert value.slice(start, stop) == all_of_them[start:stop]
    value.delete_ranks(start, stop)
    rest = [item for item in all_of_them if item not in all_of_them[start:stop]]
    assert list(value) == rest
    assert {name: value.score(name) for name in content if name in value} == dict(rest)


def test_conversion_to_skiplist_is_permanent() -> None:
    value = SortedSet()
    for name in (b"a", b"b"):
        value.set(name, 1.0, SMALL)
    assert value.encoding() == "listpack"
    value.set(b"c", 1.0, SMALL)
    value.remove(b"c")
    assert value.encoding() == "skiplist"
    assert value.copy().encoding() == "skiplist"
    value = SortedSet()
    value.set(b"long", 1.0, SMALL)
    assert value.encoding() == "skiplist"


def test_from_items_chooses_listpack_when_it_fits() -> None:
    assert SortedSet.from_items([(b"a", 1.0), (b"b", 1.0)], SMALL).encoding() == "listpack"
    assert SortedSet.from_items([(b"long", 1.0)], SMALL).encoding() == "skiplist"
    assert SortedSet.from_items(((b"%d" % one, 1.0) for one in range(3)), SMALL).encoding() == "skiplist"


def test_a_copy_is_independent() -> None:
    value = SortedSet.from_items([(b"a", 1.0)])
    value.copy().set(b"a", 2.0)
    assert list(value) == [(b"a", 1.0)]


def test_a_listpack_is_scanned_at_once_and_a_skiplist_in_batches() -> None:
    whole, batch = ScoredList(), ScoredList()
    assert SortedSet.from_items([(b"b", 1.0), (b"a", 2.0)]).collect_scan(whole, 0, 1) == 0
    assert [whole.member_at(index) for index in range(whole.count)] == [b"b", b"a"]
    assert SortedSet.from_items((b"%d" % one, 0.0) for one in range(200)).collect_scan(batch, 0, 10) != 0
    assert 10 <= batch.count < 200


def test_a_listpack_stores_negative_zero_as_zero() -> None:
    value = SortedSet()
    for name, points in ((b"a", -0.0), (b"b", 0.0)):
        value.set(name, points, SMALL)
    value.set(b"b", -0.0, SMALL)
    assert [str(value.score(name)) for name in (b"a", b"b")] == ["0.0", "0.0"]
    value.set(b"c", -0.0, SMALL)
    assert str(value.score(b"c")) == "-0.0"
    assert str(SortedSet.from_items([(b"a", -0.0)], SMALL).score(b"a")) == "0.0"


def loaded(listpack: bytes) -> SortedSet:
    """Loads a sorted set from the elements of a listpack, which are separated by spaces."""
    writer = Writer(False, 10)
    writer.string(write_listpack(listpack.split()))
    return SortedSet.from_rdb(open_payload(writer.payload(10)), codes.ZSET_LISTPACK, DEFAULT_LIMITS)


@pytest.mark.parametrize(
    ("listpack", "expected"),
    [
        (b"a 1 b 1 7 2.5 c inf", b"a 1 b 1 7 2.5 c inf"),
        (b"b 1 a 1", b"a 1 b 1"),
        (b"a 2 b 1", b"b 1 a 2"),
        (b"a -0 b 0.1 c 1.0 d 1e1", b"a 0 b 0.1 c 1 d 10"),
        (b"a 0.10000000000000001", b"a 0.1"),
        (b"a 9007199254740993", b"a 9007199254740992"),
    ],
)
def test_a_loaded_listpack_is_sorted_and_its_scores_are_reformatted(listpack: bytes, expected: bytes) -> None:
    assert read_listpack(loaded(listpack).listpack()) == expected.split()


@pytest.mark.parametrize(
    "listpack", [b"a 1 b", b"a 1 b 2 a 3", b"7 1 7 1", b"a nan", b"a x", b"a " + b"x" * 70]
)
def test_an_invalid_listpack_is_rejected(listpack: bytes) -> None:
    with pytest.raises(CorruptPayload):
        loaded(listpack)


def test_nan_is_not_a_score() -> None:
    with pytest.raises(ValueError, match="NaN"):
        SortedSet().set(b"a", math.nan)
