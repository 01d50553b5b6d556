"""The random choices of top-k, which the comparison with RedisBloom cannot cover, and its limits."""

from collections import Counter
from random import Random
from statistics import fmean
from zlib import crc32

import pytest

from starling.cluster.session.session import Kind
from starling.cluster.store.cms.cells import cell, set_cell
from starling.cluster.store.topk.ranking import Ranking
from tests.support.redisbloom import module_payload

pytestmark = pytest.mark.both_builds


def skewed(seed, count):
    random = Random(seed)
    return [b"%d" % (1 / (1 - random.random()) ** 1.5) for _ in range(count)]


def test_the_most_frequent_items_are_listed(local):
    items = skewed(1, 2000)
    local.call("TOPK.RESERVE", "k", 5)
    assert local.call("TOPK.INFO", "k")[1::2] == [5, 8, 7, 0.9]
    local.call("TOPK.ADD", "k", *items)
    assert local.call("TOPK.LIST", "k") == [item for item, _ in Counter(items).most_common(5)]


def test_a_restored_sketch_makes_the_same_choices_in_every_build_and_release(local):
    local.call("TOPK.RESERVE", "k", 8, 4, 3, "0.95")
    local.call("TOPK.ADD", "k", *skewed(1, 200))
    local.call("RESTORE", "restored", 0, local.call("DUMP", "k"))
    pairs = [each for at, item in enumerate(skewed(2, 200)) for each in (item, at**2 % 499)]
    assert local.call("TOPK.INCRBY", "k", *pairs) == local.call("TOPK.INCRBY", "restored", *pairs)
    assert local.call("DUMP", "k") == local.call("DUMP", "restored")
    # An AOF, or a replica during an upgrade, depends on these very choices.
    assert crc32(local.server.databases[0].get(b"k").root.buckets) == 340806884


@pytest.mark.parametrize(("decay", "held", "amount"), [(0.9, 10, 1), (0.9, 30, 60), (0.99, 300, 1000)])
def test_an_increment_lowers_a_count_as_that_many_single_attempts_would(decay, held, amount):
    ranking, random, ours, exact = Ranking(1, decay, bytearray(8), bytearray(8), [None]), Random(1), [], []
    for _ in range(300):
        set_cell(ranking.buckets, 1, held)
        ranking.add(b"other", amount)
        ours.append(held - cell(ranking.buckets, 1))
        left = held
        for _ in range(amount):
            left -= random.random() < decay**left
        exact.append(held - left)
    assert fmean(ours) == pytest.approx(fmean(exact), rel=0.1, abs=0.1)


def test_items_may_be_empty_or_have_zero_bytes(local):
    local.call("TOPK.RESERVE", "k", 4)
    local.call("TOPK.INCRBY", "k", "", 3, "a\0b", 2, "\0", 1)
    local.call("RESTORE", "restored", 0, local.call("DUMP", "k"))
    assert local.call("TOPK.LIST", "restored") == [b"", b"a\0b", b"\0"]
    assert local.call("TOPK.QUERY", "restored", "", "a", "a\0b") == [True, False, True]


def test_a_count_stays_at_its_maximum(local):
    local.call("TOPK.RESERVE", "small", 1, 1, 1, 1)
    local.call("TOPK.ADD", "small", "a")
    buckets = bytes(local.server.databases[0].get(b"small").root.buckets[:4]) + b"\xf0\xff\xff\xff"
    local.call("RESTORE", "k", 0, module_payload(b"TopK-TYPE", 0, [1, 1, 1, 1.0, buckets, bytes(24), b"\0"]))
    local.call("TOPK.INCRBY", "k", "a", 100)
    assert local.call("TOPK.LIST", "k", "WITHCOUNT") == [b"a", (1 << 32) - 1]


@pytest.mark.no_shadow("a primary's stream is not propagated again")
def test_an_invalid_increment_fails_the_whole_request_unless_a_primary_has_applied_a_part(local):
    local.call("TOPK.RESERVE", "k", 3)
    request = ["TOPK.INCRBY", "k", "a", "1", "b", "100001", "c", "1"]
    assert local.call(*request).startswith(b"TopK: increment must") and local.call("TOPK.LIST", "k") == []
    local.session.kind = Kind.PRIMARY
    assert local.call(*request) == [None] and local.call("TOPK.LIST", "k") == [b"a"]


def test_sizes_are_not_truncated(local):
    assert local.call("TOPK.RESERVE", "k", (1 << 32) + 1) == b"TopK: invalid k"


def test_a_long_list_is_freed_in_steps(local):
    local.call("TOPK.RESERVE", "k", 2000)
    sketch = local.server.databases[0].get(b"k").copy()
    assert len(sketch) == 2000 and len([*sketch.value_type().free(sketch, 500)]) == 4
