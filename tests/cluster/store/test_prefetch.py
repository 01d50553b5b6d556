"""Tests that prefetching is safe for any request. In the compiled build a bug here crashes the process."""

from __future__ import annotations

import pytest

from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.prefetch import prefetch
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.stream import Stream


@pytest.mark.parametrize("size", [2, 100, 1000, 40_000])
@pytest.mark.slow
def test_prefetching_any_request_changes_nothing(size: int) -> None:
    database, names = Keyspace(Clock(1)), [b"{tag}%d" % number for number in range(size)]
    fields = Hash.from_items(zip(names, names, strict=True))
    database.put(b"hash", fields)
    database.put(b"set", Set.from_items(names))
    database.put(b"list", List.from_items(names))
    database.put(b"stream", Stream())
    database.put(b"long", bytes(5000))
    for name in names:
        database.put(name, b"v")
    for name in names[::2]:
        database.delete(name)
        fields.delete(name)
    args = [b"hash", b"set", b"list", b"stream", b"long", b"none", b"", bytes(200), *names[:30]]
    requests = [[b"ANY", key, member][:count] for key in args for member in args for count in (1, 2, 3, 3)]
    database.clock.now_ms = 2
    prefetch(database.slots, requests)
    assert (database.hits, database.misses) == (0, 0)
    assert {entry.access_ms for slot in database.slots for _, entry in slot.items()} == {1}
    assert sorted(fields) == sorted(names[1::2])
