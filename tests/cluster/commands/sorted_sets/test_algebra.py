from __future__ import annotations

import pytest

from tests.cluster.commands.preparing import prepared
from tests.support.local import Local


@pytest.fixture
def local() -> Local:
    return prepared("ZADD a 1 x 2 y", "ZADD b 10 y 20 z", "SADD s x w")


def test_scores_are_weighted_and_aggregated(local: Local) -> None:
    assert local.call("ZUNION", 2, "a", "b", "WEIGHTS", 2, 1, "WITHSCORES") == [
        b"x", 2.0, b"y", 14.0, b"z", 20.0,
    ]  # fmt: skip
    assert local.call("ZINTER", 2, "a", "b", "AGGREGATE", "MAX", "WITHSCORES") == [b"y", 10.0]
    assert local.call("ZDIFF", 2, "a", "b", "WITHSCORES") == [b"x", 1.0]


def test_members_of_a_set_score_one(local: Local) -> None:
    assert local.call("ZUNION", 2, "a", "s", "WITHSCORES") == [b"w", 1.0, b"x", 2.0, b"y", 2.0]
    assert local.call("ZINTERCARD", 2, "a", "s") == 1


def test_nan_scores_become_zero(local: Local) -> None:
    local.call("ZADD", "up", "inf", "m")
    local.call("ZADD", "down", "-inf", "m")
    assert local.call("ZUNION", 2, "up", "down", "WITHSCORES") == [b"m", 0.0]
    assert local.call("ZUNION", 1, "up", "WEIGHTS", 0, "WITHSCORES") == [b"m", 0.0]


def test_stored_results(local: Local) -> None:
    assert local.call("ZUNIONSTORE", "a", 2, "a", "b") == 3
    assert local.call("ZINTERSTORE", "b", 2, "b", "none") == 0
    assert local.call("ZDIFFSTORE", "d", 2, "a", "s") == 2
    assert local.events == [(b"a", b"zunionstore", 1), (b"b", b"del", 1), (b"d", b"zdiffstore", 1)]
    assert local.written == [
        [b"ZUNIONSTORE", b"a", b"2", b"a", b"b"],
        [b"ZINTERSTORE", b"b", b"2", b"b", b"none"],
        [b"ZDIFFSTORE", b"d", b"2", b"a", b"s"],
    ]


def test_aggregate_count_counts_the_inputs_with_a_member(local: Local) -> None:
    local.call("ZADD", "one", 10, "a", 20, "b")
    local.call("ZADD", "two", 30, "b")
    assert local.call("ZUNION", 2, "one", "two", "AGGREGATE", "COUNT", "WITHSCORES") == [b"a", 1.0, b"b", 2.0]
    weighted = ("ZUNIONSTORE", "d", 2, "one", "two", "AGGREGATE", "count", "WEIGHTS", 2, 3)
    local.written.clear()
    assert local.call(*weighted) == 2
    assert local.call("ZRANGE", "d", 0, -1, "WITHSCORES") == [b"a", 2.0, b"b", 5.0]
    propagated = [argv for argv in local.written if argv[0] not in (b"MULTI", b"EXEC")]
    assert propagated == [[b"DEL", b"d"], [b"ZADD", b"d", b"5", b"b", b"2", b"a"]]
