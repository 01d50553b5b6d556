"""Sorted sets, compared with a real redis-server."""

from __future__ import annotations

from random import Random

import pytest

from tests.parity.compare import play
from tests.parity.drive import Drive
from tests.parity.families.sorted_sets import FAMILY
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_sorted_sets(drive: Drive) -> None:
    drive(FAMILY)


@pytest.mark.parametrize("members", [128, 129])
@pytest.mark.parametrize("protocol", [2, 3])
def test_a_sorted_set_that_grows_is_converted_and_stays_so(
    oracle: Oracle, members: int, protocol: int
) -> None:
    pairs = [(b"%d" % (number % 40), b"m%d" % (number * 97 % 1009)) for number in range(members)]
    args = [arg for pair in pairs for arg in pair]
    play(
        oracle,
        [
            (b"ZADD", b"{a}", *args),
            (b"OBJECT", b"ENCODING", b"{a}"),
            (b"ZRANGE", b"{a}", b"0", b"-1", b"WITHSCORES"),
            (b"ZREVRANGEBYSCORE", b"{a}", b"(30", b"3", b"WITHSCORES", b"LIMIT", b"5", b"20"),
            (b"ZUNIONSTORE", b"{a}b", b"2", b"{a}", b"{a}"),
            (b"OBJECT", b"ENCODING", b"{a}b"),
            (b"ZREMRANGEBYRANK", b"{a}", b"5", b"-5"),
            (b"OBJECT", b"ENCODING", b"{a}"),
            (b"ZRANGESTORE", b"{a}c", b"{a}", b"0", b"-1"),
            (b"OBJECT", b"ENCODING", b"{a}c"),
            (b"ZPOPMAX", b"{a}", b"3"),
        ],
        protocol,
    )


def test_lex_ranges_over_different_scores(oracle: Oracle) -> None:
    """Lexical ranges must match Redis even if the scores differ. The sets are small, so Redis stores them as
    listpacks, for which the result is deterministic.
    """
    random = Random(1)
    bounds = [b"-", b"+", *(sign + name for sign in (b"[", b"(") for name in (b"a", b"b", b"c", b"d", b"e"))]
    requests: list[tuple[bytes, ...]] = []
    for number in range(100):
        key = b"z%d" % number
        pairs = [(b"%d" % random.randrange(5), bytes([97 + random.randrange(6)])) for _ in range(6)]
        requests.append((b"ZADD", key, *(arg for pair in pairs for arg in pair)))
        commands = (b"ZRANGEBYLEX", b"ZREVRANGEBYLEX", b"ZLEXCOUNT", b"ZREMRANGEBYLEX")
        requests += [(command, key, *random.choices(bounds, k=2)) for command in commands]
    play(oracle, requests, 2)
