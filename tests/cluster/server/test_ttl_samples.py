"""Tests the estimates of a database's TTLs."""

from __future__ import annotations

import pytest

from starling.cluster.server.ttl_samples import CACHE_MS, TtlSamples
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace

NOW_MS = 1_000_000


def fill(database: Keyspace, prefix: bytes, count: int, ttl_ms: int | None) -> None:
    for number in range(count):
        database.put(b"%b%d" % (prefix, number), b"v", 0 if ttl_ms is None else NOW_MS + ttl_ms)


def test_the_average_of_few_keys_is_exact_and_ignores_expired_and_persistent_keys() -> None:
    database, samples = Keyspace(Clock(NOW_MS)), TtlSamples()
    assert samples.average_ttl_ms(database) == 0
    for prefix, ttl_ms in ((b"{a}", 1000), (b"{a}x", 3000), (b"{a}y", None), (b"b", -5)):
        fill(database, prefix, 10, ttl_ms)
    assert (samples.average_ttl_ms(database), samples.expired_keys(database)) == (2000, 10)


def test_a_crowded_slot_counts_by_its_keys() -> None:
    database = Keyspace(Clock(NOW_MS))
    fill(database, b"{crowded}", 3000, 100_000)
    fill(database, b"spread", 1000, 1000)
    assert TtlSamples().average_ttl_ms(database) == pytest.approx(75_250, rel=0.15)


def test_a_sample_is_replaced_when_it_is_old_or_the_keys_have_changed() -> None:
    database, samples = Keyspace(Clock(NOW_MS)), TtlSamples()
    fill(database, b"a", 500, 10_000)
    assert samples.average_ttl_ms(database) == 10_000
    fill(database, b"a", 500, 20_000)
    database.clock.now_ms += CACHE_MS
    assert samples.average_ttl_ms(database) == 20_000 - CACHE_MS
    database.clear()
    fill(database, b"a", 500, 30_000)
    assert samples.average_ttl_ms(database) == 30_000 - CACHE_MS
    fill(database, b"a", 1000, 40_000)
    assert samples.average_ttl_ms(database) == 40_000 - CACHE_MS


@pytest.mark.parametrize("count", [100, 200, 5000])
def test_a_reused_sample_agrees_with_a_new_one_after_keys_have_expired(count: int) -> None:
    database, samples = Keyspace(Clock(NOW_MS)), TtlSamples()
    fill(database, b"brief", count // 2, 10)
    fill(database, b"long", count // 2, 10_000)
    fill(database, b"persistent", count, None)
    assert samples.average_ttl_ms(database) == pytest.approx(5000, rel=0.3)
    database.clock.now_ms += 10
    assert samples.average_ttl_ms(database) == TtlSamples().average_ttl_ms(database) == 9990
