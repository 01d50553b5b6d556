"""Tests for active expiry and for hidden and dropped slots."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from sys import getsizeof

import pytest

from starling.cluster.store.clock import Clock
from starling.cluster.store.key_entry import IS_PACKED
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.lazy_free import LazyFreeQueue
from starling.cluster.store.table import Slot
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.protocol.keyslot import key_slot

NOW_MS = 1000
SLOT = key_slot(b"tag")


def expire_all(db: Keyspace, budget: int = 100) -> None:
    while db.has_expired():
        assert db.expire_some(budget) <= budget
        db.expire_fields(budget)


@pytest.mark.parametrize(("tag", "names"), [(b"", 2000), (b"{tag}", 300), (b"{tag}", 14_000)])
@pytest.mark.slow
def test_exactly_the_expired_keys_are_deleted(tag: bytes, names: int) -> None:
    """Random writes, TTL changes and deletions, in many slots, in one table, and in a table that splits."""
    db, rng, expected = Keyspace(Clock(NOW_MS)), Random(names), dict[bytes, int]()
    for _ in range(6):
        for _ in range(names):
            key = b"%b%d" % (tag, rng.randrange(names))
            at_ms = rng.choice((0, 2**63 - 1, db.clock.now_ms + rng.randrange(300), db.clock.now_ms + 999))
            choice = rng.random()
            if choice < 0.7:
                db.put(key, b"v" * rng.randrange(100), at_ms)
                expected[key] = at_ms
            elif choice < 0.9 and key in expected:
                db.set_expire(key, at_ms)
                expected[key] = at_ms
            else:
                assert db.delete(key) == (expected.pop(key, None) is not None)
        db.clock.now_ms += 100
        expire_all(db)
        expected = {key: at_ms for key, at_ms in expected.items() if not 0 < at_ms < db.clock.now_ms}
        assert {key: each.expire_ms for slot in db.slots if slot for key, each in slot.items()} == expected
        assert (len(db), len(db.expiry)) == (len(expected), sum(map(bool, expected.values())))


def test_changing_a_ttl_leaves_no_garbage() -> None:
    slot = Slot()
    entry = slot.add(b"key", b"v", 5000, 0)
    size = getsizeof(slot)
    for at_ms in (*range(5001, 6000), *range(6000, 1, -1), *[0, 7] * 100):
        slot.set_expiry(b"key", entry, at_ms)
    assert (getsizeof(slot), slot.expiring) == (size, 1)
    assert IS_PACKED or len(slot.heap) < 10


def test_extended_ttls_are_rechecked_in_bounded_steps() -> None:
    db = Keyspace(Clock(NOW_MS))
    for at_ms in (NOW_MS + 1, NOW_MS + 50):
        for number in range(2000):
            db.put(b"{tag}%d" % number, b"", at_ms)
    db.clock.now_ms += 10
    assert db.expire_some(10) == 0
    assert db.has_expired()
    expire_all(db)
    assert len(db) == 2000


@pytest.mark.parametrize("tag", [b"", b"{tag}"])
@pytest.mark.parametrize("expiring", [3, 400])
def test_samples_of_expiring_keys_find_them_among_many_others(tag: bytes, expiring: int) -> None:
    db, rng = Keyspace(Clock(NOW_MS)), Random(1)
    assert db.sample_expiring(rng, 5) == []
    for number in range(9000):
        db.put(b"%b%d" % (tag, number), b"")
    wanted = {b"%b%d" % (tag, number * 20) for number in range(expiring)}
    for key in wanted:
        db.set_expire(key, NOW_MS + 1)
    while wanted:
        keys = {key for key, _ in db.sample_expiring(rng, 20)}
        assert keys and keys <= wanted
        for key in keys:
            db.set_expire(key, 0)
        wanted -= keys
    assert db.sample_expiring(rng, 5) == []


@pytest.mark.parametrize("hidden_first", [False, True])
def test_a_hidden_slot_is_reachable_only_by_name(hidden_first: bool) -> None:
    db, rng = Keyspace(Clock(NOW_MS)), Random(1)
    if hidden_first:
        db.hide_slot(SLOT)
    db.put(b"other", b"", NOW_MS + 500)
    for number in range(300):
        db.put(b"{tag}%d" % number, b"v", NOW_MS + 10 if number else 0)
    fields = ExpiringHash.of(Hash.from_items([(b"f", b"v")]), {b"f": NOW_MS + 10})
    db.put(b"{tag}hash", fields)
    db.track_field_expiry(b"{tag}hash", fields, is_new=True)
    db.random_key(rng)
    db.hide_slot(SLOT)
    db.clock.now_ms += 20
    expire_all(db)
    assert (db.get(b"{tag}0"), db.get(b"{tag}1"), db.typed(b"{tag}hash", Hash)) == (b"v", None, None)
    assert (len(db), len(db.expiry), db.stored_count(), db.slot_count(SLOT)) == (1, 1, 302, 301)
    assert list(db.keys()) == db.scan(0, 1000)[1] == [db.random_key(rng)] == [b"other"]
    assert {key for key, _ in db.sample(rng, 9) + db.sample_expiring(rng, 9)} == {b"other"}
    assert SLOT in db.filled_slots()
    db.reveal_slot(SLOT)
    assert (len(db), len(db.expiry)) == (302, 300)
    expire_all(db)
    assert (sorted(db.keys()), len(db)) == ([b"other", b"{tag}0"], 2)


def test_a_slot_stays_hidden_when_the_keys_are_replaced() -> None:
    db = Keyspace(Clock(NOW_MS))
    db.hide_slot(SLOT)
    db.put(b"{tag}old", b"", NOW_MS)
    old = db.detach_all()
    assert (len(old), len(old.expiry), db.stored_count()) == (1, 1, 0)
    db.swap(old)
    assert (len(db), len(db.expiry), db.stored_count()) == (0, 0, 1)
    db.clear()
    db.put(b"{tag}new", b"")
    assert (len(db), db.stored_count()) == (0, 1)


@pytest.mark.parametrize("is_hidden", [False, True])
def test_a_dropped_slot_is_freed_lazily(is_hidden: bool) -> None:
    db, jobs = Keyspace(Clock(NOW_MS)), list[Iterator[bool]]()
    db.lazy_free = LazyFreeQueue(jobs.append)
    if is_hidden:
        db.hide_slot(SLOT)
    for number in range(2000):
        db.put(b"{tag}%d" % number, b"", NOW_MS + 1)
    table = db.slots[SLOT]
    assert db.drop_slot(SLOT) == len(table) == 2000
    assert (len(db), len(db.expiry), db.stored_count(), db.filled_slots()) == (0, 0, 0, ())
    db.clock.now_ms += 5
    expire_all(db)
    assert sum(jobs[0]) >= 4
    assert (len(table), db.expired) == (0, 0)
