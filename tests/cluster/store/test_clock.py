"""Tests for the shared clock."""

from __future__ import annotations

from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace


def test_databases_that_share_a_clock_all_see_it_advance() -> None:
    clock = Clock(1000)
    databases = [Keyspace(clock, index) for index in range(2)]
    for database in databases:
        database.put(b"key", b"value", 1500)
    clock.now_ms = 1501
    assert [database.get(b"key") for database in databases] == [None, None]
