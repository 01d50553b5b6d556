"""Tests for the ranking of hot keys."""

from random import Random

from starling.cluster.server.hot_keys import KEPT_KEYS, Ranking


def test_a_key_that_becomes_hot_late_is_found_among_many():
    ranking, random = Ranking(), Random(1)
    for number in range(2 * KEPT_KEYS):
        ranking.add(b"early%d" % number, 20)
    for number in range(40_000):
        ranking.add(b"late" if number % 200 == 0 else random.randbytes(8), 1)
    ((key, weight),) = ranking.top(1)
    assert key == b"late" and 150 < weight <= 200
    assert len(ranking.top(10**6)) <= 2 * KEPT_KEYS
