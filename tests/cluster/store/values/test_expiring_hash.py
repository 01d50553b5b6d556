"""Tests for hashes with field TTLs."""

from __future__ import annotations

from random import Random

from starling.cluster.store.values.expiring_hash import SLACK, ExpiringHash
from starling.cluster.store.values.hash import Hash


def expiring(**expiries: int) -> ExpiringHash:
    plain = Hash.from_items((name.encode(), b"v") for name in expiries)
    return ExpiringHash.of(plain, {name.encode(): at for name, at in expiries.items() if at})


def test_conversion_keeps_the_fields_of_a_plain_hash() -> None:
    plain = Hash.from_items([(b"f", b"v")])
    converted = ExpiringHash.of(plain)
    assert list(converted.items()) == [(b"f", b"v")]
    assert converted.encoding() == "listpackex"
    assert converted.next_ms == 0
    assert ExpiringHash.of(Hash.from_items([(b"f", b"v" * 65)])).encoding() == "hashtable"


def test_fields_expire_in_time_order() -> None:
    value = expiring(late=30, early=10, never=0, between=20)
    assert value.next_ms == 10
    assert not value.is_due(9)
    assert value.purge(20) == [b"early", b"between"]
    assert list(value) == [b"late", b"never"]
    assert value.next_ms == 30


def test_set_clears_the_ttl_and_set_keep_ttl_keeps_it() -> None:
    value = expiring(a=10, b=10)
    value.set(b"a", b"new")
    value.set_keep_ttl(b"b", b"new")
    assert value.purge(10) == [b"b"]
    assert value.get(b"a") == b"new"


def test_ttls_can_be_changed_and_removed() -> None:
    value = expiring(a=10, b=20, c=30)
    value.expire(b"a", 40)
    assert value.next_ms == 20
    assert value.persist(b"b")
    assert not value.persist(b"b")
    value.delete(b"c")
    assert value.next_ms == 40
    assert value.purge(100) == [b"a"]
    assert list(value) == [b"b"]


def test_a_copy_is_independent() -> None:
    value = expiring(a=10)
    copy = value.copy()
    copy.purge(10)
    assert list(value) == [b"a"]
    assert value.expiries == {b"a": 10}
    assert not len(copy)


def test_stale_heap_items_do_not_accumulate() -> None:
    value = expiring(a=1)
    for at_ms in range(10_000, 20_000):
        value.expire(b"a", at_ms)
    assert len(value._heap) <= 2 + SLACK + 1


def test_expired_fields_are_not_drawn() -> None:
    plain = Hash.from_items([(b"a", b"1"), (b"b", b"2")])
    plain.draw(Random(1), 1)
    value = ExpiringHash.of(plain, {b"a": 10})
    value.purge(10)
    assert value.draw(Random(1), 5) == [b"b"]
