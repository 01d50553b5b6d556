"""Tests for hashes with field TTLs."""

from __future__ import annotations

from random import Random

import pytest

from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.limits import DEFAULT_LIMITS, FixedLimits
from starling.cluster.store.values.sampling import random_indexes


def expiring(**expiries: int) -> ExpiringHash:
    plain = Hash.from_items((name.encode(), b"v") for name in expiries)
    return ExpiringHash.of(plain, {name.encode(): at for name, at in expiries.items() if at})


def test_conversion_keeps_the_fields_of_a_plain_hash() -> None:
    plain = Hash.from_items([(b"f", b"v")])
    converted = ExpiringHash.of(plain)
    assert list(converted.items()) == [(b"f", b"v")]
    assert converted.encoding() == "listpackex"
    assert converted.earliest_ms() == 0
    assert ExpiringHash.of(Hash.from_items([(b"f", b"v" * 65)])).encoding() == "hashtable"


def test_fields_expire_in_time_order() -> None:
    value = expiring(late=30, early=10, never=0, between=20)
    assert value.earliest_ms() == 10
    assert not value.is_due(9)
    assert value.purge(20) == [b"early", b"between"]
    assert list(value) == [b"late", b"never"]
    assert value.earliest_ms() == 30


def test_set_clears_the_ttl_and_store_keeps_it() -> None:
    value = expiring(a=10, b=10)
    value.set(b"a", b"new")
    value.store(b"b", b"new", DEFAULT_LIMITS)
    assert value.purge(10) == [b"b"]
    assert value.get(b"a") == b"new"


def test_ttls_can_be_changed_and_removed() -> None:
    value = expiring(a=10, b=20, c=30)
    value.expire(b"a", 40)
    assert value.earliest_ms() == 20
    assert value.persist(b"b")
    assert not value.persist(b"b")
    value.delete(b"c")
    assert value.earliest_ms() == 40
    assert value.purge(100) == [b"a"]
    assert list(value) == [b"b"]


def test_a_copy_is_independent() -> None:
    value = expiring(a=10)
    copy = value.copy()
    copy.purge(10)
    assert list(value) == [b"a"]
    assert value.expiries == {b"a": 10}
    assert not len(copy)


def test_refreshing_a_ttl_does_not_use_more_memory() -> None:
    value = ExpiringHash.of(Hash.from_items((b"%d" % number, b"v") for number in range(600)), {b"0": 1})
    table = value.table()
    assert table is not None
    before = sum(table.allocations())
    for at_ms in range(10_000, 20_000):
        value.expire(b"0", at_ms)
    assert sum(table.allocations()) < before + 4000


@pytest.mark.parametrize("names", [8, 300])
def test_random_changes_match_a_dict(names: int) -> None:
    random, limits = Random(names), FixedLimits(hash_max_listpack_entries=100, hash_max_listpack_value=200)
    value, values, times = ExpiringHash(), dict[bytes, bytes](), dict[bytes, int]()
    for now_ms in range(1, 4000):
        field, choice = b"%d" % random.randrange(names), random.random()
        if choice < 0.45:
            values[field] = b"x" * random.choice((0, 3, 126, 127, 200))
            if choice < 0.2:
                times.pop(field, None)
            (value.set if choice < 0.2 else value.store)(field, values[field], limits)
        elif choice < 0.85 and field in values:
            times[field] = (now_ms + random.randrange(900)) // 50 * 50 + 1
            value.expire(field, times[field])
        elif choice < 0.9:
            assert value.persist(field) == (times.pop(field, None) is not None)
        elif choice < 0.95:
            times.pop(field, None)
            assert value.delete(field) == (values.pop(field, None) is not None)
        else:
            value = value.copy()
            due = sorted((at_ms, name) for name, at_ms in times.items() if at_ms <= now_ms)
            assert value.is_due(now_ms) == bool(due)
            assert value.purge(now_ms) == [name for _, name in due]
            for _, name in due:
                del values[name], times[name]
            assert (dict(value.items()), dict(value.expiries)) == (values, times)
        assert value.earliest_ms() == min(times.values(), default=0)
    assert (value.table() is None) == (names == 8)


def test_a_large_hash_keeps_its_fields_and_is_purged_in_steps() -> None:
    names = [b"%04d" % number for number in range(1000)]
    value = ExpiringHash.of(Hash.from_items((name, b"v") for name in names), dict.fromkeys(names, 5))
    assert list(value) == names
    assert value.purge(5, 300) == names[:300]
    assert value.is_due(5)
    assert value.purge(5) == names[300:]


def test_expired_fields_are_not_drawn() -> None:
    plain = Hash.from_items([(b"a", b"1"), (b"b", b"2")])
    value = ExpiringHash.of(plain, {b"a": 10})
    value.purge(10)
    assert value.items_at(random_indexes(Random(1), len(value), 5), with_values=False) == [b"b"]
