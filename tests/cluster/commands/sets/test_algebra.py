from __future__ import annotations

from random import Random

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.commands.preparing import prepared
from tests.support.local import Local


@pytest.fixture
def local() -> Local:
    return prepared("SADD a 1 2 3", "SADD b 2 3 4")


def test_intersection_union_and_difference(local: Local) -> None:
    assert local.call("SINTER", "a", "b") == [b"2", b"3"]
    assert local.call("SUNION", "a", "b", "none") == [b"1", b"2", b"3", b"4"]
    assert local.call("SDIFF", "a", "b") == [b"1"]
    assert local.call("SINTER", "a", "none") == []
    assert local.call("SINTERCARD", 2, "a", "b", "LIMIT", 1) == 1


def test_a_stored_result_may_be_one_of_its_inputs(local: Local) -> None:
    assert local.call("SUNIONSTORE", "a", "a", "b") == 4
    assert local.events == [(b"a", b"sunionstore", 1)]
    assert local.written == [[b"SUNIONSTORE", b"a", b"a", b"b"]]
    assert local.call("SCARD", "a") == 4


def test_an_empty_result_deletes_the_destination(local: Local) -> None:
    assert local.call("SDIFFSTORE", "a", "b", "b") == 0
    assert local.events == [(b"a", b"del", 1)]
    assert local.call("SINTERSTORE", "none", "a", "b") == 0
    assert local.events == [(b"a", b"del", 1)]


def test_a_stored_result_has_no_expiry(local: Local) -> None:
    local.call("PEXPIREAT", "a", local.now_ms + 1000)
    local.call("SINTERSTORE", "a", "b")
    assert local.call("TTL", "a") == -1


def test_storing_replaces_a_value_of_another_type(local: Local) -> None:
    local.call("SET", "text", "x")
    assert local.call("SUNIONSTORE", "text", "a") == 3
    assert local.call("SCARD", "text") == 3


def test_sunioncard_and_sdiffcard(local: Local) -> None:
    local.call("SADD", "one", "a", "b", "c")
    local.call("SADD", "two", "c", "d")
    assert local.call("SUNIONCARD", 3, "one", "two", "none") == 4
    assert local.call("SUNIONCARD", 2, "one", "two", "APPROX", "LIMIT", 3) == 3
    assert local.call("SDIFFCARD", 2, "one", "two") == 2
    assert local.call("SDIFFCARD", 2, "one", "two", "LIMIT", 1) == 1
    assert local.call("SDIFFCARD", 2, "one", "two", "APPROX") == ErrorReply(b"ERR syntax error")
    assert local.call("SUNIONCARD", 0, "one") == ErrorReply(b"ERR numkeys should be greater than 0")


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.slow
def test_results_match_python_sets_for_every_combination_of_forms(seed: int) -> None:
    random, local = Random(seed), Local()
    pools = [
        [b"%d" % (number * scale) for number in range(-size, size)] + extra
        for size, scale, extra in (
            (6, 1, []), (6, 1 << 13, []), (6, 1 << 40, []),
            (6, 1, [b"", b"x" * 70]), (6, 1, [b"x"]), (900, 1, [])
        )
    ]  # fmt: skip
    for _ in range(60):
        keys, sets = random.choices([b"a", b"b", b"c"], k=random.randint(1, 3)), {}
        for key in (b"a", b"b", b"c"):
            pool = random.choice(pools)
            sets[key] = set(random.sample(pool, random.randint(0, len(pool))))
            local.call("DEL", key)
            if sets[key]:
                local.call("SADD", key, *sorted(sets[key], reverse=True))
        for name, combine in (("SINTER", set.intersection), ("SUNION", set.union), ("SDIFF", set.difference)):
            expected = combine(*(sets[key] for key in keys))
            assert sorted(local.call(name, *keys)) == sorted(expected)
            assert local.call(f"{name}CARD", len(keys), *keys, "LIMIT", 7) == min(7, len(expected))
            assert local.call(f"{name}STORE", "out", *keys) == len(expected)
            assert sorted(local.call("SMEMBERS", "out")) == sorted(expected)
            if expected:
                is_intset = len(expected) <= 512 and all(each.lstrip(b"-").isdigit() for each in expected)
                assert (local.call("OBJECT", "ENCODING", "out") == b"intset") == is_intset
