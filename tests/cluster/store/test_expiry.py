"""The twin of cluster/store/expiry.py."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from starling.cluster.store.expiry import FREED_KEYS_PER_STEP, PART_KEYS_MAX, PARTS, SLACK, ExpiryIndex


@dataclass
class Owner:
    expire_ms: int


def notes(index: ExpiryIndex) -> int:
    """How many it keeps, outdated ones among them."""
    return sum(len(part.heap) for part in index.parts)


def test_keys_are_due_in_the_order_of_their_expiry() -> None:
    index = ExpiryIndex()
    for key, at_ms in [(b"late", 30), (b"early", 10), (b"between", 20)]:
        index.add(key, Owner(at_ms))
    assert index.due(10, 100) == []
    assert index.due(21, 100) == [b"early", b"between"]
    assert index.due(21, 100) == []
    assert len(index) == 3


def test_the_budget_bounds_the_work() -> None:
    index = ExpiryIndex()
    for number in range(10):
        index.add(b"%d" % number, Owner(number))
    assert index.due(100, 4) == [b"0", b"1", b"2", b"3"]
    assert index.due(100, 100) == [b"4", b"5", b"6", b"7", b"8", b"9"]


def test_a_changed_or_forgotten_expiry_does_not_count() -> None:
    index = ExpiryIndex()
    moved, gone = Owner(10), Owner(10)
    index.add(b"moved", moved)
    index.add(b"gone", gone)
    moved.expire_ms = 50
    index.add(b"moved", moved)
    index.remove(b"gone")
    assert list(index) == [b"moved"]
    assert index.due(49, 100) == []
    assert index.due(51, 100) == [b"moved"]


def test_an_expiry_renewed_without_end_does_not_grow_the_index() -> None:
    index = ExpiryIndex()
    owner = Owner(0)
    for at_ms in range(1, 10 * SLACK):
        owner.expire_ms = at_ms
        index.add(b"key", owner)
    assert notes(index) <= SLACK + 2
    assert index.due(10 * SLACK, 10 * SLACK) == [b"key"]


def test_keys_that_have_gone_do_not_stay_in_the_index() -> None:
    index = ExpiryIndex()
    for number in range(10 * SLACK):
        index.add(b"%d" % number, Owner(5000))
    for number in range(10 * SLACK):
        index.remove(b"%d" % number)
    assert notes(index) <= SLACK + 2


def test_many_keys_are_in_parts_that_are_made_anew_one_at_a_time() -> None:
    index = ExpiryIndex()
    owners = {b"%d" % number: Owner(number) for number in range(2 * PART_KEYS_MAX)}
    for key, owner in owners.items():
        index.add(key, owner)
    assert (len(index), set(index)) == (len(owners), set(owners))
    assert max(len(part.entries) for part in index.parts) < PART_KEYS_MAX // 10
    assert set(index.sample(Random(1), 5)) <= set(owners)
    half = PART_KEYS_MAX
    for number in range(half):
        index.remove(b"%d" % number)
    assert notes(index) <= 2 * half + PARTS * SLACK
    found = []
    while index.is_due(2 * half - 1):
        found += index.due(2 * half - 1, 100)
    assert sorted(map(int, found)) == [*range(half, 2 * half - 1)]


def test_parts_are_made_while_there_are_few_keys_to_deal_out() -> None:
    index = ExpiryIndex()
    for number in range(1100):
        index.add(b"%d" % number, Owner(number))
    assert len(index.parts) == PARTS


def test_an_index_that_is_not_wanted_any_more_goes_bit_by_bit() -> None:
    index = ExpiryIndex()
    for number in range(2 * PART_KEYS_MAX):
        index.add(b"%d" % number, Owner(number))
    steps = index.free_in_steps()
    next(steps)
    assert 0 < len(index) < 2 * PART_KEYS_MAX
    assert len(list(steps)) == PARTS - 1
    assert (len(index), notes(index)) == (0, 0)


def test_it_is_dismantled_a_few_keys_at_a_time() -> None:
    index = ExpiryIndex()
    for number in range(3 * FREED_KEYS_PER_STEP):
        index.add(b"%d" % number, Owner(number))
    left = [(len(index), notes(index)) for _ in index.free_in_steps()]
    assert left == [(steps * FREED_KEYS_PER_STEP,) * 2 for steps in (2, 1, 0)]
