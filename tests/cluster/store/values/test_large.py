"""Tests for the storage of collections that are too large to be kept as one serialized buffer."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.large import PARTS, WHOLE_MAX, LargeCollection
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet

MEMBERS = [b"%d" % number for number in range(WHOLE_MAX + 1)]


def large_of(value: Hash | Set | SortedSet) -> LargeCollection:
    large = value.large()
    assert large is not None
    return large


def test_the_sampler_is_created_once_and_kept_up_to_date() -> None:
    value = Set.from_items(MEMBERS[:1000])
    large = large_of(value)
    assert large.samplers == [None]
    value.draw(Random(1), 1)
    sampler = large.sampler(0)
    value.remove(b"0")
    value.add(b"new")
    assert large.samplers == [sampler]
    assert set(sampler.scan(0, 2000)[1]) == {*value.members} == {b"new", *MEMBERS[1:1000]}


def test_a_split_hash_behaves_like_an_unsplit_one() -> None:
    whole, grown = Hash.from_items((member, member) for member in MEMBERS), Hash()
    for member in MEMBERS:
        assert grown.set(member, b"old")
        assert not grown.set(member, member)
    for value in (whole, grown, grown.copy()):
        large = large_of(value)
        sizes = [len(members) for members in large.dicts]
        assert len(sizes) == PARTS
        assert sum(sizes) == len(value) == len(value.fields) == len(MEMBERS)
        assert max(sizes) < 2 * min(sizes)
        assert dict(value.items()) == dict(value.fields) == dict(zip(MEMBERS, MEMBERS, strict=True))
        assert value.flat()[::2] == [*value]
        assert b"7" in value
        assert value.fields[b"7"] == value.get(b"7") == b"7"
        assert b"gone" not in value.fields
        assert value.delete(b"7")
        assert not value.delete(b"7")
        assert b"7" not in value
        assert value.get(b"7") is None
        assert len(value) == len(MEMBERS) - 1


def test_a_split_sorted_set_keeps_a_single_order() -> None:
    value = SortedSet.from_items((member, 1.0) for member in MEMBERS)
    assert len(large_of(value).dicts) == PARTS
    assert value.set(b"9", 0.5) == 1.0
    assert value.set(b"new", 2.0) is None
    assert value.at(0) == (b"9", 0.5)
    assert value.at(len(MEMBERS)) == (b"new", 2.0)
    assert value.remove(b"9")
    assert value.rank(b"0") == 0
    assert value.remove_ranks(0, 1) == [(b"0", 1.0)]
    assert len(value) == len(value.scores) == len(MEMBERS) - 1


@pytest.mark.parametrize("seed", range(5))
def test_a_scan_returns_all_stable_members_across_a_split(seed: int) -> None:
    random = Random(seed)
    members = MEMBERS[:-1]
    random.shuffle(members)
    value, new_members = Set.from_items(members), iter(range(len(members), 10 * len(members)))
    cursor, found = 0, set[bytes]()
    stays = {member for member in members if random.random() < 0.5}
    removable = [member for member in members if member not in stays]
    while True:
        cursor, batch = value.scan(cursor, 10)
        found.update(batch)
        if not cursor:
            break
        if random.random() < 0.01:
            value.remove(removable.pop())
            for _ in range(random.randrange(20)):
                value.add(b"%d" % next(new_members))
    assert len(large_of(value).dicts) == PARTS
    assert stays <= found
    for cursor in (1, (1 << 64) - 1, PARTS + 1 << 40):
        value.scan(cursor, 10)


def test_random_members_of_a_split_set_are_uniform() -> None:
    value = Set.from_items(MEMBERS)
    for member in MEMBERS[40:]:
        value.remove(member)
    times = Counter(value.draw(Random(1), -40_000))
    assert len(times) == 40
    assert all(850 < count < 1150 for count in times.values())
    taken = [value.pop_random(Random(seed)) for seed in range(40)]
    assert sorted(taken) == sorted(MEMBERS[:40])
    assert not len(value)


@pytest.mark.parametrize("kind", [Set, SortedSet])
def test_a_split_collection_is_freed_in_steps(kind: type[Set] | type[SortedSet]) -> None:
    value = Set.from_items(MEMBERS) if kind is Set else SortedSet.from_items((each, 1.0) for each in MEMBERS)
    value.scan(0, 10)
    large = large_of(value)
    for left in range(len(MEMBERS) - 400, 0, -400):
        large.free_some(400)
        assert len(large) == sum(map(len, large.dicts)) == left
    large.free_some(400)
    assert not len(large)
