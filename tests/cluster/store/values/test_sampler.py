"""Tests for random picks and scans of large collections."""

from __future__ import annotations

from collections import Counter
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.store.values.sampler import REMOVED_DIVISOR, SLACK, Sampler

member = st.integers(0, 8).map(lambda number: b"%d" % number)


@given(st.lists(st.tuples(st.booleans(), member, st.integers(-4, 10))), st.integers(0, 9))
def test_only_current_members_are_drawn(steps: list[tuple[bool, bytes, int]], seed: int) -> None:
    source = {b"0": None, b"1": None}
    sampler = Sampler(source)
    random = Random(seed)
    for adds, one, count in steps:
        if adds and one not in source:
            source[one] = None
            sampler.add(one)
        elif not adds and one in source and len(source) > 1:
            del source[one]
            sampler.remove(one)
        drawn = sampler.draw(random, count)
        assert set(drawn) <= set(source)
        assert len(drawn) == (-count if count < 0 else min(count, len(source)))
        assert count < 0 or len(set(drawn)) == len(drawn)


def test_draws_stay_uniform_after_removals_and_additions() -> None:
    source = dict.fromkeys(b"%d" % number for number in range(40))
    sampler = Sampler(source)
    for one in list(source)[::2]:
        del source[one]
        sampler.remove(one)
    for one in (b"0", b"2", b"new"):
        source[one] = None
        sampler.add(one)
    draws = 23_000
    for times in (
        Counter(sampler.draw(Random(1), -draws)),
        Counter(one for seed in range(draws // 4) for one in sampler.draw(Random(seed), 4)),
    ):
        assert set(times) == set(source)
        assert all(850 < count < 1150 for count in times.values())


def test_pop_random_returns_every_member_once() -> None:
    source = dict.fromkeys(b"%d" % number for number in range(40))
    sampler, random = Sampler(source), Random(1)
    del source[b"7"]
    sampler.remove(b"7")
    taken = []
    while source:
        taken.append(sampler.pop_random(random))
        del source[taken[-1]]
    assert sorted(taken, key=int) == [b"%d" % number for number in range(40) if number != 7]
    source[b"7"] = None
    sampler.add(b"7")
    assert sampler.draw(random, -2) == [b"7", b"7"]


def test_removed_members_do_not_accumulate() -> None:
    source = dict.fromkeys(b"%d" % number for number in range(10_000))
    sampler = Sampler(source)
    for number in range(9_990):
        del source[b"%d" % number]
        sampler.remove(b"%d" % number)
        assert len(sampler._removed) <= SLACK + len(sampler._members) // REMOVED_DIVISOR
    assert len(sampler._members) <= 10 + SLACK + SLACK // REMOVED_DIVISOR + 10


@given(
    st.lists(st.tuples(st.integers(0, 3), st.integers(0, 200)), max_size=60),
    st.integers(1, 40),
    st.integers(0, 9),
)
def test_a_scan_returns_every_member_that_was_never_removed(
    steps: list[tuple[int, int]], count: int, seed: int
) -> None:
    """Members are added, removed and drawn at random between the scan's calls."""
    source = dict.fromkeys(b"%d" % number for number in range(200))
    sampler, random = Sampler(source), Random(seed)
    stayed, found, cursor = set(source), set[bytes](), 0
    batches = 0
    for kind, number in [*steps, *[(3, 0)] * (200 // count + 1)]:
        one = b"%d" % number
        if kind == 0 and one not in source:
            source[one] = None
            sampler.add(one)
        elif kind == 1:
            for removed in [each for each in source if int(each) % 7 == number % 7][:-1]:
                del source[removed]
                sampler.remove(removed)
                stayed.discard(removed)
        elif kind == 2 and source:
            sampler.draw(random, -5)
        elif kind == 3 and (cursor or not batches):
            cursor, batch = sampler.scan(cursor, count)
            batches += 1
            assert set(batch) <= set(source)
            assert len(batch) <= count
            found.update(batch)
    assert cursor == 0
    assert stayed <= found


def test_an_arbitrary_cursor_is_handled() -> None:
    sampler = Sampler({b"a": None, b"b": None})
    assert sampler.scan(1 << 60, 10) == (0, [b"a", b"b"])
    assert sampler.scan(1, 10) == (0, [b"a"])
