"""Tests for freeing large values and databases in steps."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import pairwise

import pytest

from starling.cluster.store.clock import Clock
from starling.cluster.store.key_entry import IS_PACKED
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.lazy_free import STEP_ELEMENTS, LazyFreeQueue
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.types import Collection
from starling.protocol.keyslot import key_slot
from tests.support.local import Local

STEPS = 4
MEMBERS = [b"member:%d" % number for number in range(STEPS * STEP_ELEMENTS)]
"""Members of up to 7 bytes would have no allocation of their own in a compiled set."""


class StreamLimits:
    stream_node_max_entries = 100
    stream_node_max_bytes = 0


def stream() -> Stream:
    result = Stream()
    for id_ in range(1, len(MEMBERS) + 1):
        result.append(id_, (b"f", b"v"), StreamLimits())
    return result


MAKERS: dict[str, Callable[[], Collection]] = {
    "hash": lambda: Hash.from_items((member, member) for member in MEMBERS),
    "hash with field TTLs": lambda: ExpiringHash.of(Hash.from_items((member, member) for member in MEMBERS)),
    "list": lambda: List.from_items(MEMBERS),
    "set": lambda: Set.from_items(MEMBERS),
    "sorted set": lambda: SortedSet.from_items((member, 1.0) for member in MEMBERS),
    "stream": stream,
}
IN_BLOCKS = ("list", "stream")
"""The compiled build keeps these in a few blocks, which it frees at once."""


class Store:
    """A database whose lazy-free jobs run only when the test calls steps()."""

    def __init__(self) -> None:
        self.jobs: list[Iterator[bool]] = []
        self.clock = Clock(1000)
        self.db = Keyspace(self.clock)
        self.db.lazy_free = LazyFreeQueue(self.jobs.append)

    def steps(self) -> int:
        """Runs the queued lazy-free work to completion and returns the number of steps that it took."""
        count = sum(len(list(job)) for job in self.jobs)
        self.jobs.clear()
        assert not self.db.lazy_free
        return count


@pytest.mark.parametrize("name", MAKERS)
def test_a_large_value_is_freed_in_steps_after_any_kind_of_removal(name: str) -> None:
    store = Store()
    removals: list[Callable[[], object]] = [
        lambda: store.db.delete(b"key"),
        lambda: store.db.put(b"key", b"text"),
        lambda: store.db.replace_value(b"key", b"text"),
        lambda: store.db.get(b"key"),
    ]
    for remove in removals:
        store.clock.now_ms = 1000
        store.db.put(b"key", MAKERS[name](), 2000)
        if remove is removals[-1]:
            store.clock.now_ms = 3000
        remove()
        assert store.steps() == (0 if IS_PACKED and name in IN_BLOCKS else STEPS)


def test_a_list_of_many_blocks_is_freed_in_steps() -> None:
    store = Store()
    store.db.put(b"key", List.from_items([bytes(1000)] * len(MEMBERS)))
    store.db.delete(b"key")
    assert store.steps() == STEPS


def test_a_value_that_is_still_referenced_is_not_freed() -> None:
    store = Store()
    store.db.put(b"old", Set.from_items(MEMBERS))
    kept = store.db.get(b"old")
    store.db.delete(b"old")
    assert store.steps() == 0
    assert isinstance(kept, Set)
    assert len(kept) == len(MEMBERS)


def test_rename_and_move_keep_the_value(local: Local) -> None:
    local.call("SADD", "old", *MEMBERS)
    jobs: list[Iterator[bool]] = []
    for each in local.server.databases:
        each.lazy_free = LazyFreeQueue(jobs.append)
    local.call("RENAME", "old", "new")
    local.call("MOVE", "new", "1")
    for job in jobs:
        list(job)
    local.call("SELECT", "1")
    assert local.call("SCARD", "new") == len(MEMBERS)


def test_converting_a_hash_for_field_ttls_does_not_free_its_fields() -> None:
    store = Store()
    plain = Hash.from_items((member, member) for member in MEMBERS)
    store.db.put(b"key", plain)
    value = ExpiringHash.of(plain)
    del plain
    store.db.replace_value(b"key", value)
    assert store.steps() == 0
    assert len(value) == len(MEMBERS)


def test_a_small_value_is_freed_immediately() -> None:
    store = Store()
    store.db.put(b"key", Set.from_items(MEMBERS[:STEP_ELEMENTS]))
    store.db.delete(b"key")
    assert not store.jobs


def test_a_database_is_freed_in_shrinking_steps() -> None:
    store = Store()
    for member in MEMBERS:
        store.db.put(b"{tag}" + member, b"v", 5000)
    store.db.put(b"set", Set.from_items(MEMBERS))
    assert store.db.lazy_free is not None
    old = store.db.detach_all()
    store.db.lazy_free.add_databases([old])
    assert len(store.db) == 0
    assert len(old) == len(MEMBERS) + 1
    seen = [len(MEMBERS), *(old.slot_count(key_slot(b"tag")) for _ in store.jobs[0])]
    batches = [before - after for before, after in pairwise(seen) if after < before]
    assert sum(batches) == len(MEMBERS)
    assert 1 == batches[-1] == batches[-10] < max(batches) <= STEP_ELEMENTS
    assert (len(old), len(old.expiry)) == (0, 0)
