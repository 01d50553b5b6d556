"""Tests for the index of keys with a TTL."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from starling.cluster.store.expiry import FREED_KEYS_PER_STEP, PART_KEYS_MAX, PARTS, SLACK, ExpiryIndex


@dataclass
class FakeEntry:
    expire_ms: int


def heap_items(index: ExpiryIndex) -> int:
    """Returns the number of items in the expiry index's heaps, including those left by deleted or changed
    TTLs.
    """
    return sum(len(part.heap) for part in index.parts)


def test_keys_are_due_in_the_order_of_their_expiry() -> None:
    index = ExpiryIndex()
    for key, at_ms in [(b"late", 30), (b"early", 10), (b"between", 20)]:
        index.add(key, FakeEntry(at_ms))
    assert index.due(10, 100) == []
    assert index.due(21, 100) == [b"early", b"between"]
    assert index.due(21, 100) == []
    assert len(index) == 3


def test_the_budget_bounds_the_work() -> None:
    index = ExpiryIndex()
    for number in range(10):
        index.add(b"%d" % number, FakeEntry(number))
    assert index.due(100, 4) == [b"0", b"1", b"2", b"3"]
    assert index.due(100, 100) == [b"4", b"5", b"6", b"7", b"8", b"9"]


def test_a_changed_or_removed_expiry_is_not_reported() -> None:
    index = ExpiryIndex()
    moved, removed = FakeEntry(10), FakeEntry(10)
    index.add(b"moved", moved)
    index.add(b"gone", removed)
    moved.expire_ms = 50
    index.add(b"moved", moved)
    index.remove(b"gone")
    assert list(index) == [b"moved"]
    assert index.due(49, 100) == []
    assert index.due(51, 100) == [b"moved"]


def test_repeatedly_renewing_a_ttl_does_not_grow_the_index() -> None:
    index = ExpiryIndex()
    entry = FakeEntry(0)
    for at_ms in range(1, 10 * SLACK):
        entry.expire_ms = at_ms
        index.add(b"key", entry)
    assert heap_items(index) <= SLACK + 2
    assert index.due(10 * SLACK, 10 * SLACK) == [b"key"]


def test_removed_keys_do_not_stay_in_the_index() -> None:
    index = ExpiryIndex()
    for number in range(10 * SLACK):
        index.add(b"%d" % number, FakeEntry(5000))
    for number in range(10 * SLACK):
        index.remove(b"%d" % number)
    assert heap_items(index) <= SLACK + 2


def test_a_large_index_is_split_into_small_partitions() -> None:
    index = ExpiryIndex()
    entries = {b"%d" % number: FakeEntry(number) for number in range(2 * PART_KEYS_MAX)}
    for key, entry in entries.items():
        index.add(key, entry)
    assert (len(index), set(index)) == (len(entries), set(entries))
    assert max(len(part.entries) for part in index.parts) < PART_KEYS_MAX // 10
    assert set(index.sample(Random(1), 5)) <= set(entries)
    half = PART_KEYS_MAX
    for number in range(half):
        index.remove(b"%d" % number)
    assert heap_items(index) <= 2 * half + PARTS * SLACK
    found = []
    while index.is_due(2 * half - 1):
        found += index.due(2 * half - 1, 100)
    assert sorted(map(int, found)) == [*range(half, 2 * half - 1)]


def test_the_index_is_split_while_it_is_still_small() -> None:
    index = ExpiryIndex()
    for number in range(1100):
        index.add(b"%d" % number, FakeEntry(number))
    assert len(index.parts) == PARTS


def test_a_discarded_index_is_freed_one_partition_per_step() -> None:
    index = ExpiryIndex()
    for number in range(2 * PART_KEYS_MAX):
        index.add(b"%d" % number, FakeEntry(number))
    steps = index.free_in_steps()
    next(steps)
    assert 0 < len(index) < 2 * PART_KEYS_MAX
    assert len(list(steps)) == PARTS - 1
    assert (len(index), heap_items(index)) == (0, 0)


def test_a_partition_is_freed_a_few_keys_per_step() -> None:
    index = ExpiryIndex()
    for number in range(3 * FREED_KEYS_PER_STEP):
        index.add(b"%d" % number, FakeEntry(number))
    left = [(len(index), heap_items(index)) for _ in index.free_in_steps()]
    assert left == [(steps * FREED_KEYS_PER_STEP,) * 2 for steps in (2, 1, 0)]
