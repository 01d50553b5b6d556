"""Tests for the set type."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.store.values.limits import FixedLimits
from starling.cluster.store.values.set import Set
from starling.protocol.rdb.packed import write_intset

SMALL = FixedLimits(set_max_intset_entries=2)
LIMITS_OF_WIDTHS = [
    0,
    *(sign * (1 << bits) + more for bits in (15, 31) for sign in (1, -1) for more in (-1, 0)),
]
LIMITS_OF_WIDTHS += [-(1 << 63), (1 << 63) - 1]
member = st.sampled_from([b"1", b"2", b"-3", b"10", b"x", b"y"])


@given(st.lists(st.tuples(st.booleans(), member)))
def test_it_behaves_as_a_set(steps: list[tuple[bool, bytes]]) -> None:
    value, expected = Set(), set[bytes]()
    for adds, one in steps:
        if adds:
            assert value.add(one) == (one not in expected)
            expected.add(one)
        else:
            assert value.remove(one) == (one in expected)
            expected.discard(one)
        assert sorted(value.draw(Random(1), 100)) == sorted(expected)
        assert (one in value) == (one in expected)
    assert sorted(value) == sorted(expected)
    assert len(value) == len(expected)


def test_integers_come_in_numerical_order() -> None:
    value = Set.from_items([b"10", b"9", b"-1"])
    assert list(value) == [b"-1", b"9", b"10"]
    assert value.scan_range(0, 1) == (0, 3)


def test_too_many_members_or_a_non_integer_convert_an_intset() -> None:
    value = Set()
    value.add(b"1", SMALL)
    value.add(b"2", SMALL)
    assert value.encoding() == "intset"
    value.add(b"3", SMALL)
    assert value.encoding() == "hashtable"
    value.remove(b"3")
    assert value.copy().encoding() == "hashtable"
    value = Set.from_items([b"1"])
    value.add(b"01")
    assert value.encoding() == "hashtable"


def test_from_items_chooses_intset_when_possible() -> None:
    assert Set.from_items([b"1", b"2"], SMALL).encoding() == "intset"
    assert Set.from_items([b"1", b"2", b"3"], SMALL).encoding() == "hashtable"
    assert Set.from_items([b"1", b"x"], SMALL).encoding() == "hashtable"


def test_a_copy_is_independent() -> None:
    value = Set.from_items([b"a"])
    value.copy().add(b"b")
    assert list(value) == [b"a"]


def test_a_big_set_is_scanned_in_batches() -> None:
    members = [b"m%d" % number for number in range(100)]
    cursor, stop = Set.from_items(members).scan_range(0, 10)
    assert cursor != 0
    assert 10 <= stop - cursor < 100


@given(st.lists(st.tuples(st.booleans(), st.sampled_from(LIMITS_OF_WIDTHS))))
def test_an_intset_has_the_layout_of_redis(steps: list[tuple[bool, int]]) -> None:
    value, expected = Set.from_items([b"5"]), {5}
    for adds, number in steps:
        changed = (value.add if adds else value.remove)(b"%d" % number)
        assert changed == ((number in expected) != adds)
        (expected.add if adds else expected.discard)(number)
    assert list(value) == [b"%d" % number for number in sorted(expected)]
    assert value.intset() == write_intset(expected)
    loaded = Set()
    assert loaded.load_intset(value.intset())
    assert list(loaded) == list(value)


def test_a_malformed_intset_is_refused() -> None:
    good = write_intset([1, 2])
    for data in (b"", good[:-1], good + b"\0\0", good[:-2] + good[-4:-2], b"\3" + good[1:]):
        assert not Set().load_intset(data)


def test_a_set_keeps_its_members_through_every_form() -> None:
    value, members = Set(), [b"%d" % number for number in range(600)]
    for one in members:
        assert value.add(one)
        assert value.encoding() == ("intset" if len(value) <= 512 else "hashtable")
    assert list(value) == list(value.copy()) == members
    assert value.table() is not None


def test_changing_a_large_set_while_iterating_raises() -> None:
    value = Set.from_items(b"m%d" % number for number in range(3000))
    with pytest.raises(RuntimeError):
        list(map(value.remove, value))
