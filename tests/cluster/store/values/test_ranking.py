"""Tests for the order of a large sorted set, in whichever build is running."""

from __future__ import annotations

import gc
from bisect import bisect_left, bisect_right, insort
from math import inf
from random import Random
from sys import getrefcount

import pytest

from starling.cluster.store.values.ranking import Ranking


@pytest.mark.parametrize(("seed", "size_max"), [(1, 20), (2, 5000), (3, 5000)])
def test_random_changes_match_a_sorted_list(seed: int, size_max: int) -> None:
    rng, ranking, expected = Random(seed), Ranking(), list[tuple[float, bytes]]()
    for step in range(12_000):
        item = (
            rng.choice((0.0, 1.5, -inf, inf, float(rng.randrange(100)))),
            b"m" * rng.randrange(3) + b"%d" % step,
        )
        if len(expected) < size_max and rng.random() < 0.8:
            ranking.add(*item)
            insort(expected, item)
        elif expected:
            ranking.remove(*expected.pop(rng.randrange(len(expected))))
        if rng.random() < 0.01:
            start = rng.randrange(len(expected) + 1)
            stop = start + int(rng.expovariate(0.01))
            ranking.remove_ranks(start, stop)
            del expected[start:stop]
        if step % 50 == 0:
            assert ranking.rank(*item) == bisect_left(expected, item)
            assert ranking.rank(*item, inclusive=True) == bisect_right(expected, item)
            start, stop = rng.randrange(len(expected) + 2), rng.randrange(len(expected) + 2)
            wanted = [(member, score) for score, member in expected[start:stop]]
            assert ranking.slice(start, stop) == wanted
            assert ranking.slice(start, stop, reverse=True) == wanted[::-1]
    everything = [(member, score) for score, member in expected]
    assert list(ranking) == list(ranking.copy()) == everything
    assert list(Ranking(reversed(expected))) == everything


def test_removing_a_missing_member_raises() -> None:
    for ranking in (Ranking(), Ranking([(1.0, b"a")])):
        with pytest.raises(ValueError):
            ranking.remove(2.0, b"a")
        with pytest.raises(ValueError):
            ranking.remove(1.0, b"b")


def test_removed_members_are_released() -> None:
    member = bytes(bytearray(b"member"))
    before = getrefcount(member)
    ranking = Ranking([(float(score), member) for score in range(3000)])
    ranking.remove(7.0, member)
    ranking.remove_ranks(0, 2000)
    del ranking
    gc.collect()
    assert getrefcount(member) == before


@pytest.mark.parametrize("start", [0, 1000, 2048, 6000])
def test_members_can_be_reinserted_after_whole_blocks_were_removed(start: int) -> None:
    items = [(float(number // 7), b"%05d" % number) for number in range(9000)]
    ranking = Ranking(items)
    ranking.remove_ranks(start, start + 3000)
    left = items[:start] + items[start + 3000 :]
    assert [ranking.rank(*item) for item in left] == list(range(6000))
    for item in reversed(items[start : start + 3000]):
        ranking.add(*item)
    assert ranking.names(0, 9000) == [member for _, member in items]
    ranking.remove_ranks(0, 9000)
    ranking.add(1.0, b"alone")
    assert ranking.slice(0, 5) == [(b"alone", 1.0)]
