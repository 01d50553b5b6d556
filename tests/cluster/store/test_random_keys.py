"""Tests for picking random keys from a database."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.random_keys import RANDOM_POOL
from starling.cluster.store.table import DRAWN_SLOT_MAX


@pytest.mark.parametrize("tag", [b"", b"{same}"])
@pytest.mark.slow
def test_samples_are_roughly_uniform_and_contain_only_stored_keys(tag: bytes) -> None:
    database = Keyspace(Clock(1000))
    source = Random(1)
    assert database.sample(source, 5) == []
    for number in range(DRAWN_SLOT_MAX + 1 if tag else 1000):
        database.put(b"%d%b" % (number, tag), b"v")
        database.put(b"%d" % (number % 1000), b"v")
    size = len(database)
    samples = [database.sample(source, 5) for _ in range(2 * size)]
    assert all(samples)
    drawn = Counter(key for sample in samples for key, _ in sample)
    assert len(drawn) > 0.99 * size
    assert max(drawn.values()) < 50  # each key is sampled 10 times on average
    for key in list(drawn)[1:]:
        database.delete_stored(key)
    left = {key for key, entry in database.sample(source, 5) if entry == database.stored(key)}
    assert left
    assert all(map(database.stored, left))


def test_deleted_keys_are_no_longer_drawn() -> None:
    database, source = Keyspace(Clock(1000)), Random(1)
    assert database.random_key(source) is None
    for round_ in range(3):
        keys = {b"%d:%d" % (round_, number) for number in range(2 * RANDOM_POOL)}
        for key in keys:
            database.put(key, b"v")
        drawn = [database.random_key(source) for _ in range(4 * RANDOM_POOL)]
        assert keys.issuperset(drawn)
        assert len(set(drawn)) > RANDOM_POOL
        for key in keys:
            database.delete_stored(key)
    assert database.random_key(source) is None
