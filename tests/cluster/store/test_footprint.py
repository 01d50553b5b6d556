"""Tests for the memory estimates behind MEMORY USAGE and eviction."""

from __future__ import annotations

import gc
import sys
import tracemalloc

import pytest

import starling
from starling.cluster.node.os import slabs
from starling.cluster.store.footprint import (
    Footprint,
    estimated_bytes,
    footprint,
    reference_count,
    slot_bytes,
    usage_bytes,
)
from starling.cluster.store.key_entry import KeyEntry
from starling.cluster.store.table import Slot
from starling.cluster.store.values.elements import Elements
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.ranking import Ranking
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.types import Value
from tests.support.local import Local


def total(value: Value, samples: int = 0) -> int:
    return footprint(b"key", Slot().add(b"key", value, 0, 1), samples).total_bytes


def test_pooled_and_large_allocations_are_counted_separately() -> None:
    found = Footprint()
    found.add(b"x" * 100, 0)
    found.add(b"x" * 1000, 0)
    assert found.small_blocks == 1
    assert found.small_bytes == 144  # a 33-byte header and 100 bytes of data, rounded up to 16
    assert 1000 < found.large_bytes < 1100


def test_shared_objects_cost_nothing() -> None:
    found = Footprint()
    for obj in (None, 0, 256, -5, bytes):
        found.add(obj, 0)
    assert found.total_bytes == 0


@pytest.mark.parametrize(
    "value",
    [
        Hash.from_items((b"f%d" % at, b"value%d" % at + b"v" * 100) for at in range(1000)),
        Set.from_items(b"member%d" % at + b"m" * 100 for at in range(1000)),
        List.from_items(b"element%d" % at + b"e" * 100 for at in range(1000)),
        SortedSet.from_items((b"member%d" % at + b"m" * 100, float(at)) for at in range(1000)),
    ],
)
def test_sampling_approximates_the_size_of_a_large_collection(value: Value) -> None:
    whole = total(value)
    assert whole > 1000 * 100
    assert abs(total(value, 5) - whole) < whole / 5


def test_a_small_collection_has_little_overhead() -> None:
    elements = [b"word:%d" % at for at in range(10)]
    for value in (
        Hash.from_items(zip(elements[::2], elements[1::2], strict=True)),
        Set.from_items(elements),
        List.from_items(elements),
        SortedSet.from_items((element, 1.0) for element in elements),
    ):
        assert total(value) - total(b"") < 250


def test_a_longer_string_uses_more_memory() -> None:
    sizes = [total(b"x" * length) for length in (1, 100, 1000, 100_000)]
    assert sizes == sorted(set(sizes))
    assert total(bytearray(100_000)) > 100_000


def test_a_reference_cycle_terminates() -> None:
    cycle: list[object] = []
    cycle.append(cycle)
    found = Footprint()
    found.add(cycle, 0)
    assert found.small_blocks < 20


@pytest.mark.parametrize(
    "template",
    [
        "SET {key} 0123456789012345678901234567890123456789",
        "SET {key} {at} PX 100000",
        "RPUSH {key} element{at} other{at} third{at}",
        "HSET {key} field{at} value{at} other{at} {at}",
        "SADD {key} member{at} other{at} third{at}",
        "ZADD {key} {at} member{at} 2 other{at} {at}.5 third{at}",
        "XADD {key} 1-1 field value{at}",
        "PFADD {key} element{at} other{at} third{at}",
    ],
)
@pytest.mark.no_shadow("measures allocations")
@pytest.mark.slow
def test_the_estimate_matches_what_python_allocates(template: str) -> None:
    """The tolerance is 25%, because tables keep spare capacity and keys share some integer objects."""
    local, count = Local(), 1000
    local.call("SET", "{t}", 1)  # allocates the per-slot arrays before measuring
    requests = [template.format(key=f"{{t}}key:{at}", at=at + 1000).split() for at in range(count)]
    while gc.collect():  # Finalizers can keep an earlier test's garbage alive for another pass.
        pass
    tracemalloc.start()
    blocks = allocated_blocks()
    for at, request in enumerate(requests):
        local.now_ms += at
        local.call(*request)
        local.events.clear()
        local.written.clear()
    gc.collect()
    blocks = allocated_blocks() - blocks
    size, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    database = local.server.databases[0]
    found = [footprint(key, entry, 0) for slot in database.slots for key, entry in slot.items()
             if key.startswith(b"{t}key:")]  # fmt: skip
    assert sum(each.total_bytes for each in found) == pytest.approx(size, rel=0.25)
    assert sum(each.small_blocks for each in found) == pytest.approx(blocks, rel=0.25)


@pytest.mark.skipif(starling.IS_COMPILED, reason="a compiled entry shares nothing")
def test_a_shared_access_time_is_divided_among_its_keys() -> None:
    moment = int("1700000000000")
    entries = [Slot().add(b"key", b"value", 0, moment) for _ in range(10)]
    count = reference_count(entries[0].access_ms)  # outside the assert, where pytest would hold a reference
    assert count == 11  # ten entries and `moment`
    assert total_of(entries[0]) < total_of(Slot().add(b"key", b"value", 0, int("1700000000001")))


def allocated_blocks() -> int:
    """An earlier test may have installed the slab allocator in this process."""
    return sys.getallocatedblocks() + slabs.statistics()[1]


def total_of(entry: KeyEntry) -> int:
    return footprint(b"key", entry, 0).total_bytes


@pytest.mark.parametrize("size", [0, 100, 5000])
@pytest.mark.parametrize("expire_ms", [0, 1 << 41])
def test_the_estimate_of_a_string_is_off_by_rounding_only(size: int, expire_ms: int) -> None:
    entry = Slot().add(b"key", bytes(size), expire_ms, 0)
    exact = footprint(b"key", entry, 0).total_bytes
    assert estimated_bytes(b"key", entry, 0) == pytest.approx(exact, abs=32, rel=0.02)


@pytest.mark.parametrize("size", [1, 100, 600, 5000])
def test_the_quick_measures_agree_with_the_footprint(size: int) -> None:
    slot = Slot()
    assert slot_bytes(slot, 10) == 0
    for number in range(100, 150):
        slot.add(b"%d" % number, bytes(size), 0, 0)
    expected = footprint(b"100", slot[b"100"], 0).total_bytes
    assert usage_bytes(b"100", slot[b"100"], 0) == expected
    assert slot_bytes(slot, 5) == slot_bytes(slot, 100) == pytest.approx(50 * expected, rel=0.3)


@pytest.mark.skipif(starling.IS_COMPILED, reason="only the pure-Python build uses a deque")
def test_a_trimmed_list_keeps_no_uncounted_memory():
    tracemalloc.start()
    elements = Elements()
    for number in range(2000):
        elements.push(b"%50d" % number, False)
    elements.drop_end(1900, False)
    size, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert sum(elements.allocations()[1:]) == pytest.approx(size, rel=0.25)


@pytest.mark.skipif(starling.IS_COMPILED, reason="only the pure-Python build keeps scores in arrays")
def test_a_shrunk_sorted_set_keeps_no_uncounted_memory():
    tracemalloc.start()
    ranking = Ranking()
    for number in range(1000):
        ranking.set_score(b"%50d" % number, 1.5)
    for number in range(950):
        ranking.delete(b"%50d" % number)
    size, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert sum(ranking.allocations()[1:]) == pytest.approx(size, rel=0.25)
