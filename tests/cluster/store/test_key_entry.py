"""Tests for a key's record. They run against key_entry.py or key_entry.pyx, depending on the build."""

from __future__ import annotations

import gc
from sys import getrefcount

import pytest

from starling.cluster.store.key_entry import INITIAL_FREQUENCY, IS_PACKED
from starling.cluster.store.table import Slot
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.stream import Stream

NOW_MS = 1_700_000_000_000


def test_entry_metadata_can_be_read_and_set() -> None:
    entry = Slot().add(b"k", b"v", NOW_MS + 5, NOW_MS)
    assert (entry.expire_ms, entry.access_ms, entry.frequency) == (NOW_MS + 5, NOW_MS, INITIAL_FREQUENCY)
    entry.expire_ms, entry.access_ms, entry.frequency = 0, 1, 255
    assert (entry.value, entry.expire_ms, entry.access_ms, entry.frequency) == (b"v", 0, 1, 255)


def test_an_entry_releases_its_value_when_replaced_or_freed() -> None:
    value, other = Stream(), bytearray(b"other")
    before = getrefcount(value), getrefcount(other)
    slot = Slot()
    entry = slot.add(b"k", value, 0, 0)
    entry.value = other
    assert getrefcount(value) == before[0]
    entry.value = value
    slot.pop(b"k")
    assert entry.value is value
    del entry
    slot.add(b"k", value, 0, 0)
    del slot
    gc.collect()
    assert (getrefcount(value), getrefcount(other)) == before


@pytest.mark.parametrize("size", [1, 5000])
def test_all_views_of_a_stored_collection_share_its_content(size: int) -> None:
    slot = Slot()
    elements = [b"%d" % at for at in range(size)]
    collections: list[Hash | List | Set | SortedSet] = [
        Hash.from_items((element, element) for element in elements),
        List.from_items(elements),
        Set.from_items(elements),
        SortedSet.from_items((element, 1.0) for element in elements),
    ]
    for at, value in enumerate(collections):
        entry = slot.add(b"%d" % at, value, 0, 0)
        one, other = entry.value, entry.value
        assert one == other == value != collections[at - 1]
        assert type(one) is type(value)
        assert len(one) == len(other) == size
        assert not gc.is_tracked(one) or not IS_PACKED
    del entry, one, other
    first = slot.pop(b"1").value
    assert isinstance(first, List)
    slot.add(b"new", first, 0, 0)
    first.push([b"more"], left=True)
    assert slot[b"new"].value == first
    assert len(first) == size + 1


def test_a_view_reads_as_empty_after_its_entry_is_overwritten() -> None:
    slot = Slot()
    for other in (b"text", b"text" * 1000, Stream(), Set.from_items([b"1", b"2", b"3"])):
        entry = slot.add(b"k", Hash.from_items([(b"a", b"b")]), 0, 0)
        view = entry.value
        entry.value = other
        assert isinstance(view, Hash)
        assert len(view) == 0
        assert type(slot.pop(b"k").value) is type(other)


@pytest.mark.skipif(IS_PACKED, reason="the compiled build stores short strings inline")
def test_very_short_strings_are_shared() -> None:
    slot = Slot()
    entries = [slot.add(b"%d" % number, b"%d" % (number % 10 + 100), 0, 0) for number in range(1000)]
    assert [entry.value for entry in entries] == [b"%d" % number for number in range(100, 110)] * 100
    assert len({id(entry.value) for entry in entries}) <= 20


@pytest.mark.parametrize("at_ms", [-5, 2**43 - 2, 2**43 - 1, 2**43, 2**63 - 1])
def test_any_expiry_time_is_kept_exactly(at_ms: int) -> None:
    slot = Slot()
    slot.add(b"k", b"v", at_ms, -1000)
    slot.overwrite(b"k", slot[b"k"], b"w" * 500)
    assert [(each.expire_ms, each.access_ms) for _, each in slot.read_items()] == [(at_ms, -1000)]
    slot.set_expiry(b"k", slot[b"k"], 7)
    assert slot[b"k"].expire_ms == 7


def test_a_string_that_was_read_is_not_changed_by_later_reads() -> None:
    slot = Slot()
    texts = [bytes([size % 251, fill]) * size for size in range(170) for fill in b"ab"]
    entries = [slot.add(b"%d" % at, text, 0, 0) for at, text in enumerate(texts)]
    assert [hash(entry.value) for entry in entries] == list(map(hash, texts))
    assert [entry.value for entry in entries] == texts
