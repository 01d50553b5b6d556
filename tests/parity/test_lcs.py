"""LCS of long and of random strings, compared with redis-server."""

from __future__ import annotations

from random import Random

import pytest

from tests.parity.compare import play
from tests.support.oracle import Oracle


@pytest.mark.parity
def test_a_table_beyond_proto_max_bulk_len(oracle: Oracle) -> None:
    play(oracle, [(b"SET", b"a", b"x" * 20_000), (b"LCS", b"a", b"a", b"LEN")])


@pytest.mark.parity
def test_long_strings(oracle: Oracle) -> None:
    random = Random(1)
    for sizes in ((5000, 5000), (5001, 4000), (3, 200_000), (200_000, 3)):
        play(oracle, comparisons(*(bytes(random.choices(b"acgt", k=size)) for size in sizes)))


@pytest.mark.parity
def test_the_same_subsequence_is_chosen_among_equally_long_ones(oracle: Oracle) -> None:
    random = Random(2)
    requests = []
    for _ in range(300):
        alphabet = random.choice((b"ab", b"01\x00\xff", b"abcdefghij"))
        requests += comparisons(*(bytes(random.choices(alphabet, k=random.randrange(40))) for _ in "ab"))
    play(oracle, requests)


def comparisons(first, second):
    options = ([], [b"LEN"], [b"IDX", b"WITHMATCHLEN"], [b"IDX", b"MINMATCHLEN", b"2"])
    return [(b"MSET", b"a", first, b"b", second), *((b"LCS", b"a", b"b", *each) for each in options)]
