"""Tests for a single database: lookups, expiry, slots and SCAN."""

from __future__ import annotations

from random import Random
from sys import getsizeof

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.cluster.spec.errors import CommandError
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.types import Value, type_name
from starling.protocol.keyslot import key_slot

NOW_MS = 1_000_000


@pytest.fixture
def clock() -> Clock:
    return Clock(NOW_MS)


@pytest.fixture
def db(clock: Clock) -> Keyspace:
    return Keyspace(clock)


def scanned(db: Keyspace, count: int) -> list[bytes]:
    cursor, found = db.scan(0, count)
    while cursor:
        assert cursor < 2**64
        cursor, batch = db.scan(cursor, count)
        found += batch
    return found


def test_put_get_replace_delete(db: Keyspace) -> None:
    assert db.get(b"key") is None
    db.put(b"key", b"one", NOW_MS + 100)
    db.replace_value(b"key", b"two")
    entry = db.peek(b"key")
    assert entry is not None
    assert (entry.value, entry.expire_ms) == (b"two", NOW_MS + 100)
    db.put(b"key", b"three")
    assert entry.expire_ms == 0
    assert len(db.expiry) == 0
    assert db.delete(b"key")
    assert not db.delete(b"key")
    assert len(db) == 0


def test_exists_and_discard_do_not_report_an_expiry(db: Keyspace, clock: Clock) -> None:
    expired: list[bytes] = []
    db.on_expired = expired.append
    db.put(b"key", b"value", NOW_MS + 100)
    assert db.exists(b"key")
    clock.now_ms += 101
    assert not db.exists(b"key")
    assert db.discard(b"key")
    assert not db.discard(b"key")
    assert (expired, db.expired, len(db), len(db.expiry)) == ([], 0, 0, 0)


def test_only_reads_count_hits_and_peek_keeps_the_access_time(db: Keyspace, clock: Clock) -> None:
    db.put(b"key", b"value")
    clock.now_ms += 5000
    peeked = db.peek(b"key")
    assert peeked is not None
    assert peeked.access_ms == NOW_MS
    db.lookup_for_write(b"key")
    db.lookup_for_write(b"none")
    assert (db.hits, db.misses) == (0, 0)
    assert peeked.access_ms == clock.now_ms
    db.get(b"key")
    db.entry(b"key")
    db.get(b"none")
    db.entry(b"none")
    assert (db.hits, db.misses) == (2, 2)


def test_a_value_of_another_type_is_refused(db: Keyspace) -> None:
    db.put(b"string", b"value")
    created = db.typed_or_new(b"hash", Hash)
    assert db.typed_or_new(b"hash", Hash) == created
    assert db.typed(b"hash", Hash) == created
    assert db.typed(b"none", Hash) is None
    assert db.string(b"none") is None
    for refused in (
        lambda: db.typed(b"string", Hash),
        lambda: db.typed_or_new(b"string", Hash),
        lambda: db.string(b"hash"),
    ):
        with pytest.raises(CommandError, match="WRONGTYPE"):
            refused()


def test_type_names() -> None:
    values: list[Value] = [b"", bytearray(), Hash(), List(), Set(), SortedSet()]
    assert [type_name(value) for value in values] == [
        b"string", b"string", b"hash", b"list", b"set", b"zset",
    ]  # fmt: skip


@pytest.mark.parametrize("read", ["get", "entry", "lookup_for_write", "peek", "delete"])
def test_every_lookup_deletes_an_expired_key(db: Keyspace, clock: Clock, read: str) -> None:
    expired: list[bytes] = []
    db.on_expired = expired.append
    db.put(b"key", b"value", NOW_MS + 10)
    clock.now_ms += 10
    assert db.peek(b"key")
    clock.now_ms += 1
    assert not getattr(db, read)(b"key")
    assert expired == [b"key"]
    assert (len(db), len(db.expiry), db.expired) == (0, 0, 1)


def test_overwriting_an_expired_key_reports_its_expiry_first(db: Keyspace, clock: Clock) -> None:
    expired: list[bytes] = []
    db.on_expired = expired.append
    db.put(b"key", b"old", NOW_MS - 1)
    db.put(b"key", b"new")
    assert expired == [b"key"]
    assert db.get(b"key") == b"new"


def test_a_replica_hides_expired_keys_but_does_not_delete_them(db: Keyspace, clock: Clock) -> None:
    db.deletes_expired = False
    db.put(b"key", b"value", NOW_MS + 10)
    clock.now_ms += 20
    assert db.get(b"key") is None
    assert list(db.keys()) == []
    assert db.expire_some(100) == 0
    assert len(db) == 1
    assert db.random_key(Random(1)) == b"key"
    db.hides_expired = False
    assert db.get(b"key") == b"value"
    assert db.delete(b"key")


def test_active_expiry_stays_within_its_budget(db: Keyspace, clock: Clock) -> None:
    for number in range(10):
        db.put(b"%d" % number, b"", NOW_MS + number)
    clock.now_ms += 8
    assert db.expire_some(5) == 5
    assert db.expire_some(5) == 3
    assert sorted(db.keys()) == [b"8", b"9"]
    assert db.expired == 8


def test_set_expire_sets_and_removes_a_ttl(db: Keyspace, clock: Clock) -> None:
    db.put(b"key", b"value")
    db.set_expire(b"key", NOW_MS + 10)
    db.set_expire(b"key", 0)
    clock.now_ms += 20
    assert db.get(b"key") == b"value"
    db.set_expire(b"key", NOW_MS)
    assert db.expire_some(10) == 1


def test_slots_are_counted_listed_and_dropped(db: Keyspace) -> None:
    for number in range(20):
        db.put(b"{tag}%d" % number, b"", NOW_MS + 10)
    db.put(b"other", b"")
    slot = key_slot(b"tag")
    assert db.slot_count(slot) == 20
    assert len(db.slot_keys(slot, 5)) == 5
    assert db.drop_slot(slot) == 20
    assert list(db.keys()) == [b"other"]
    assert len(db.expiry) == 0


def test_clear_and_swap(db: Keyspace, clock: Clock) -> None:
    other = Keyspace(clock, 1)
    db.put(b"key", b"value", NOW_MS + 10)
    db.random_key(Random(1))
    db.swap(other)
    assert (len(db), len(other)) == (0, 1)
    assert db.random_key(Random(1)) is None
    clock.now_ms += 20
    assert other.expire_some(10) == 1
    other.put(b"key", b"value", NOW_MS + 100)
    other.clear()
    assert (len(other), len(other.expiry)) == (0, 0)


@pytest.mark.parametrize("count", [1, 10, 1000])
def test_a_scan_finds_every_key(db: Keyspace, count: int) -> None:
    keys = {b"key:%d" % number for number in range(300)} | {b"{tag}%d" % number for number in range(300)}
    for key in keys:
        db.put(key, b"")
    found = scanned(db, count)
    assert len(found) == len(keys)
    assert set(found) == keys


def test_a_big_slot_is_scanned_in_batches(db: Keyspace) -> None:
    for number in range(1000):
        db.put(b"{tag}%d" % number, b"")
    cursor, found = db.scan(0, 10)
    assert cursor
    assert len(found) < 50


def big_slot(db: Keyspace) -> list[bytes]:
    keys = [b"{tag}%d" % number for number in range(5000)]
    for key in keys:
        db.put(key, b"", NOW_MS + 100 if key.endswith(b"3") else 0)
    return keys


def test_a_scan_of_a_very_big_slot_returns_all_stable_keys_despite_changes(
    db: Keyspace, clock: Clock
) -> None:
    keys = big_slot(db)
    assert sorted(scanned(db, 100)) == sorted(keys)
    deleted = {key for key in keys if key.endswith((b"1", b"2", b"3"))}
    cursor, found = db.scan(0, 100)
    for number, key in enumerate(deleted - {b"{tag}3"}):
        if key.endswith(b"3"):
            clock.now_ms = NOW_MS + 101
            db.peek(key)
        elif key.endswith(b"2"):
            db.delete_stored(key)
        else:
            db.delete(key)
        db.put(b"{tag}new:%d" % number, b"")
        if number % 50 == 0 and cursor:
            cursor, batch = db.scan(cursor, 100)
            assert len(batch) < 116
            found += batch
    while cursor:
        cursor, batch = db.scan(cursor, 100)
        found += batch
    assert set(found) >= set(keys) - deleted
    assert sorted(scanned(db, 100)) == sorted(db.slots[key_slot(b"{tag}")])


def test_a_scan_ends_in_a_very_big_slot_that_was_emptied_and_refilled(db: Keyspace, clock: Clock) -> None:
    for empty in (db.clear, lambda: db.drop_slot(key_slot(b"{tag}")), lambda: db.swap(Keyspace(clock, 1))):
        keys = big_slot(db)
        cursor, _ = db.scan(0, 100)
        empty()
        assert db.scan(cursor, 100) == (0, [])
        big_slot(db)
        found: list[bytes] = []
        while cursor:
            cursor, batch = db.scan(cursor, 100)
            found += batch
        assert set(found) <= set(keys)
        assert sorted(scanned(db, 100)) == sorted(keys)


def test_a_scan_misses_no_key_when_its_slot_grows(db: Keyspace) -> None:
    keys = [b"{tag}%d" % number for number in range(1000)]
    for key in keys:
        db.put(key, b"")
    cursor, found = db.scan(0, 100)
    for number in range(10_000):
        db.put(b"{tag}new:%d" % number, b"")
    db.scan(0, 100)
    while cursor:
        cursor, batch = db.scan(cursor, 100)
        found += batch
    assert set(found) >= set(keys)


def test_an_arbitrary_cursor_does_not_raise(db: Keyspace) -> None:
    db.put(b"key", b"")
    for cursor in (2**64 - 1, 16383, 1 << 40, 1 << 46):
        db.scan(cursor, 10)


@settings(max_examples=10)
@given(st.sets(st.binary(min_size=1, max_size=3), min_size=1, max_size=40), st.integers(0, 1000))
def test_random_key_returns_every_key_and_no_other(keys: set[bytes], seed: int) -> None:
    db = Keyspace(Clock(NOW_MS))
    for key in keys:
        db.put(key, b"")
    random = Random(seed)
    seen = {db.random_key(random) for _ in range(600)}
    assert seen == keys


def test_random_key_never_returns_a_deleted_key(db: Keyspace) -> None:
    random = Random(1)
    assert db.random_key(random) is None
    for number in range(100):
        db.put(b"%d" % number, b"")
    db.random_key(random)
    for number in range(99):
        db.delete(b"%d" % number)
    assert {db.random_key(random) for _ in range(50)} == {b"99"}


def test_writes_do_not_leak_through_the_shared_empty_slots(clock: Clock) -> None:
    one, other = Keyspace(clock, 0), Keyspace(clock, 1)
    assert one.slots is other.slots
    one.put(b"key", b"value")
    assert (len(one), len(other), other.get(b"key")) == (1, 0, None)
    one.drop_slot(key_slot(b"key"))
    other.drop_slot(key_slot(b"key"))
    one.put(b"key", b"value")
    one.clear()
    other.put(b"key", b"other")
    assert (len(one), one.get(b"key"), other.get(b"key")) == (0, None, b"other")


def test_load_has_the_same_result_as_put(clock: Clock) -> None:
    loaded, put = Keyspace(clock), Keyspace(clock)
    keys = [(b"%d" % (number % 40), b"%d" % number, NOW_MS + number % 3 * 100) for number in range(60)]
    for key, value, expire_ms in keys:
        assert loaded.load(key, value, expire_ms) is (key not in put.slots[key_slot(key)])
        put.put(key, value, expire_ms)
        assert key in scanned(loaded, 3)  # the scan's cached state stays correct
    clock.now_ms = NOW_MS + 150
    assert sorted(scanned(loaded, 3)) == sorted(scanned(put, 3))
    assert {key: loaded.get(key) for key, _, _ in keys} == {key: put.get(key) for key, _, _ in keys}
    assert len(loaded.expiry) == len(put.expiry)


def test_a_replica_expires_only_keys_whose_ttl_its_own_clients_set() -> None:
    clock = Clock(1000)
    database = Keyspace(clock)
    database.deletes_expired, database.owns_expiry = False, True
    database.put(b"own", b"", 2000)
    database.put(b"renewed", b"", 2000)
    database.hides_expired = False  # as while the replication stream is applied
    database.put(b"theirs", b"", 2000)
    database.hides_expired = True
    database.load(b"copied", b"", 2000)
    database.put(b"renewed", b"")
    assert database.expiry.local is not None
    assert set(database.expiry.local) == {b"own"}
    clock.now_ms = 3000
    assert not database.expire_some(10)
    database.expire_local(10)
    assert [key for key in (b"own", b"renewed", b"theirs", b"copied") if database.stored(key)] == [
        b"renewed",
        b"theirs",
        b"copied",
    ]
    assert len(database.expiry) == 2


def test_overwriting_an_expired_key_on_a_replica_clears_its_ttl() -> None:
    clock = Clock(1000)
    database = Keyspace(clock)
    database.deletes_expired = False
    database.put(b"key", b"", 2000)
    clock.now_ms = 3000
    database.put(b"key", b"")
    assert len(database.expiry) == 0


def test_a_slot_shrinks_with_its_keys() -> None:
    database = Keyspace(Clock(1))
    keys = [b"{tag}%d" % number for number in range(1000)]
    for key in keys:
        database.put(key, b"value")
    slot = key_slot(b"tag")
    full_bytes = getsizeof(database.slots[slot])
    for key in keys[8:]:
        database.delete(key)
    assert database.slot_keys(slot, 9) == keys[:8]
    assert getsizeof(database.slots[slot]) < full_bytes // 8
    for key in keys[:8]:
        database.delete_stored(key)
    assert (database.slot_count(slot), database.slots[slot]) == (0, database.slots[slot - 1])
    database.put(keys[0], b"again")
    assert database.get(keys[0]) == b"again"
