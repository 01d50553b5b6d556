"""Tests for the choice of eviction victims under each maxmemory-policy."""

from __future__ import annotations

from random import Random

import pytest

from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.cluster.store.eviction import Evictor
from starling.cluster.store.frequency import configure_lfu_counting
from starling.cluster.store.keyspace import Keyspace

NOW_MS = 1_700_000_000_000
KEYS = 1000


class Store:
    """Two databases and an Evictor with the given maxmemory-policy."""

    def __init__(self, policy: str) -> None:
        self.options = ServerOptions()
        self.options.change({"maxmemory-policy": policy})
        self.clock = Clock(NOW_MS)
        self.databases = [Keyspace(self.clock, index) for index in range(2)]
        for database in self.databases:
            configure_lfu_counting(database, self.options, Random(1))
        self.evictor = Evictor(self.databases, self.options, Random(1))

    def evict(self, count: int) -> list[tuple[int, bytes]]:
        evicted = []
        self.evictor.begin(self.clock.now_ms)
        for _ in range(count):
            victim = self.evictor.choose()
            if victim is None:
                break
            database, key = victim
            database.delete_stored(key)
            evicted.append((database.index, key))
        return evicted


def numbers(evicted: list[tuple[int, bytes]]) -> list[int]:
    return [int(key) for _, key in evicted]


def test_noeviction_chooses_no_victim() -> None:
    store = Store("noeviction")
    store.databases[0].put(b"1", b"v")
    assert store.evict(1) == []


@pytest.mark.parametrize("policy", ["allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-ttl"])
def test_an_empty_store_has_no_victim(policy: str) -> None:
    assert Store(policy).evict(1) == []


@pytest.mark.parametrize("policy", [f"volatile-{order}" for order in ("lru", "lrm", "lfu", "random", "ttl")])
def test_volatile_policies_never_evict_keys_without_a_ttl(policy: str) -> None:
    store = Store(policy)
    for number in range(20):
        store.databases[0].put(b"%d" % number, b"v", 0 if number % 2 else NOW_MS + 1000 + number)
    assert sorted(numbers(store.evict(100))) == list(range(0, 20, 2))
    assert len(store.databases[0]) == 10


@pytest.mark.parametrize("policy", ["allkeys-lru", "volatile-lru", "allkeys-lrm", "volatile-lrm"])
def test_lru_evicts_the_least_recently_used_keys(policy: str) -> None:
    store = Store(policy)
    for number in range(KEYS):
        store.clock.now_ms = NOW_MS + number * 1000
        store.databases[number % 2].put(b"%d" % number, b"v", NOW_MS + 10**9)
    evicted = numbers(store.evict(KEYS // 4))
    assert sum(number < KEYS // 2 for number in evicted) > 0.9 * len(evicted)
    assert {index for index, _ in store.evict(50)} == {0, 1}


@pytest.mark.parametrize("policy", ["allkeys-lfu", "volatile-lfu"])
def test_lfu_keeps_frequently_used_keys(policy: str) -> None:
    store = Store(policy)
    database = store.databases[0]
    for number in range(KEYS):
        database.put(b"%d" % number, b"v", NOW_MS + 10**9)
    for _ in range(50):
        for number in range(KEYS // 2):
            database.get(b"%d" % number)
    evicted = numbers(store.evict(KEYS // 4))
    assert sum(number >= KEYS // 2 for number in evicted) > 0.95 * len(evicted)


def test_volatile_ttl_evicts_the_keys_that_expire_first() -> None:
    store = Store("volatile-ttl")
    for number in range(KEYS):
        store.databases[0].put(b"%d" % number, b"v", NOW_MS + 1000 * (number + 1))
    evicted = numbers(store.evict(KEYS // 4))
    assert sum(number < KEYS // 2 for number in evicted) > 0.9 * len(evicted)


def test_random_eviction_covers_all_keys_and_databases() -> None:
    store = Store("allkeys-random")
    for number in range(200):
        store.databases[number % 2].put(b"%d" % number, b"v")
    evicted = store.evict(100)
    assert {index for index, _ in evicted} == {0, 1}
    assert len(set(evicted)) == 100
    assert len(store.evict(1000)) == 100


def test_more_samples_come_closer_to_the_true_order() -> None:
    def misses(samples: str) -> int:
        store = Store("allkeys-lru")
        store.options.change({"maxmemory-samples": samples})
        for number in range(KEYS):
            store.clock.now_ms = NOW_MS + number * 1000
            store.databases[0].put(b"%d" % number, b"v")
        return sum(number >= KEYS // 4 for number in numbers(store.evict(KEYS // 4)))

    assert misses("10") < misses("1")


def test_a_candidate_that_was_deleted_or_persisted_is_skipped() -> None:
    store = Store("volatile-ttl")
    database = store.databases[0]
    for number in range(5):
        database.put(b"%d" % number, b"v", NOW_MS + 1000 + number)
    assert numbers(store.evict(1)) == [0]
    database.delete(b"1")
    database.set_expire(b"2", 0)
    assert numbers(store.evict(10)) == [3, 4]
    assert len(database) == 1


def test_a_candidate_accessed_after_sampling_is_not_evicted() -> None:
    store = Store("allkeys-lru")
    database = store.databases[0]
    for number in range(10):
        store.clock.now_ms += 1000
        database.put(b"%d" % number, b"v")
    store.evict(1)
    store.clock.now_ms += 1000
    left = list(map(int, database.keys()))
    for number in left[:-1]:
        database.get(b"%d" % number)
    store.options.change({"maxmemory-samples": "10"})
    assert numbers(store.evict(1)) == left[-1:]


def test_all_keys_can_be_evicted_from_a_single_slot() -> None:
    store = Store("allkeys-lru")
    for number in range(KEYS):
        store.databases[0].put(b"{tag}%d" % number, b"v")
    assert len(store.evict(2 * KEYS)) == KEYS


@pytest.mark.parametrize("count", [2000, 10_000])
def test_cold_keys_are_evicted_first_even_if_they_share_a_slot(count: int) -> None:
    store = Store("allkeys-lru")
    for prefix in (b"{cold}", b"hot"):
        store.clock.now_ms += 5000
        for number in range(count):
            store.databases[0].put(b"%b%d" % (prefix, number), b"v")
    assert [key for _, key in store.evict(count // 4) if key.startswith(b"hot")] == []
