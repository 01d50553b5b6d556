"""Tests for the cursor behind SCAN, which visits a slot's keys in the order of their CRC-32."""

from __future__ import annotations

from collections.abc import Collection
from random import Random
from zlib import crc32

from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.store import scan
from starling.cluster.store.scan import scan_members

NAMES = [b"member:%d" % number for number in range(500)]


def scanned(members: Collection[bytes], count: int) -> list[list[bytes]]:
    """Runs a complete scan and returns its batches."""
    batches = []
    cursor, first = 0, True
    while cursor or first:
        cursor, batch = scan_members(members, cursor, count)
        batches.append(batch)
        first = False
    return batches


def test_a_small_collection_is_returned_at_once_in_insertion_order() -> None:
    assert scan_members(dict.fromkeys(NAMES[:5]), 0, 10) == (0, NAMES[:5])
    assert scan_members({}, 0, 10) == (0, [])


def test_an_unchanged_collection_is_returned_once_in_bounded_batches() -> None:
    batches = scanned(set(NAMES), 10)
    assert max(map(len, batches)) == 10
    assert sorted(name for batch in batches for name in batch) == sorted(NAMES)


@given(st.integers(0, 2**32 - 1), st.integers(1, 40))
def test_stable_members_are_returned_despite_concurrent_changes(seed: int, count: int) -> None:
    random = Random(seed)
    members = dict.fromkeys(NAMES)
    stay = set(random.sample(NAMES, 100))
    found: set[bytes] = set()
    cursor, first = 0, True
    while cursor or first:
        cursor, batch = scan_members(members, cursor, count)
        found.update(batch)
        first = False
        for name in random.sample(NAMES, 30):
            if name in members and name not in stay:
                del members[name]
            else:
                members[name] = None
        members[b"new:%d" % random.getrandbits(32)] = None
    assert stay <= found


def test_a_new_scan_does_not_disturb_a_running_one() -> None:
    members = dict.fromkeys(NAMES)
    cursor, found = scan_members(members, 0, 100)
    members.update(dict.fromkeys(b"late:%d" % number for number in range(100)))
    late = {name for batch in scanned(members, 50) for name in batch}
    while cursor:
        cursor, batch = scan_members(members, cursor, 100)
        found += batch
    assert late == set(members)
    assert set(NAMES) <= set(found)


def test_members_with_the_same_crc_are_returned_together() -> None:
    colliding = [b"plumless", b"buckeroo"]
    assert crc32(colliding[0]) == crc32(colliding[1])
    cursor, batch = scan_members({*colliding, b"other"}, 0, 1)
    if cursor:
        batch += scan_members({*colliding, b"other"}, cursor, 1)[1]
    assert sorted(batch) == sorted([*colliding, b"other"])


def test_a_removed_member_is_not_returned() -> None:
    members = dict.fromkeys(NAMES)
    cursor, _ = scan_members(members, 0, 10)
    for name in NAMES[::2]:
        del members[name]
    while cursor:
        cursor, batch = scan_members(members, cursor, 10)
        assert not set(batch) & set(NAMES[::2])


def test_an_out_of_range_cursor_ends_the_scan() -> None:
    assert scan_members(set(NAMES), 2**32, 10) == (0, [])
    assert scan_members(set(NAMES), 2**64 - 1, 10) == (0, [])


def test_the_number_of_cached_snapshots_is_bounded() -> None:
    collections = [set(NAMES) for _ in range(20)]
    cursors = [scan_members(collection, 0, 10)[0] for collection in collections]
    assert len(scan._views) <= scan.VIEWS_MAX
    assert all(scan_members(*pair, 1000)[0] == 0 for pair in zip(collections, cursors, strict=True))
    assert not scan._views.keys() & set(map(id, collections))
