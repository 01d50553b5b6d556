"""The twin of cluster/store/field_expiry.py."""

from __future__ import annotations

from starling.cluster.store.field_expiry import SLACK, FieldExpiry
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash


def expiring(at_ms: int) -> ExpiringHash:
    return ExpiringHash.of(Hash.from_items([(b"f", b"v")]), {b"f": at_ms})


def test_hashes_are_due_with_their_first_field() -> None:
    store: dict[bytes, object] = {b"late": expiring(30), b"early": expiring(10)}
    notes = FieldExpiry()
    for key, value in store.items():
        notes.add(store.get, key, value)
    assert notes.due(store.get, 9, 10) == []
    assert notes.due(store.get, 10, 10) == [(b"early", store[b"early"])]
    assert notes.due(store.get, 100, 10) == [(b"late", store[b"late"])]


def test_what_is_gone_or_another_is_passed_over() -> None:
    store: dict[bytes, object] = {b"gone": expiring(10), b"other": expiring(10), b"later": expiring(10)}
    notes = FieldExpiry()
    for key, value in store.items():
        notes.add(store.get, key, value)
    later = store[b"later"]
    assert isinstance(later, ExpiringHash)
    later.expire(b"f", 50)
    del store[b"gone"]
    store[b"other"] = b"a string"
    assert notes.due(store.get, 20, 10) == []
    assert notes.due(store.get, 50, 10) == [(b"later", later)]


def test_other_values_are_not_noted() -> None:
    notes = FieldExpiry()
    for value in (b"v", Hash()):
        notes.add({b"k": value}.get, b"k", value)
    assert not len(notes)


def test_an_earlier_end_is_noted_and_a_later_one_is_not() -> None:
    value = expiring(100)
    store = {b"k": value}
    notes = FieldExpiry()
    notes.add(store.get, b"k", value)
    value.expire(b"f", 200)
    notes.add(store.get, b"k", value)
    assert len(notes) == 1
    value.expire(b"f", 50)
    notes.add(store.get, b"k", value)
    assert notes.due(store.get, 50, 10) == [(b"k", value)]


def test_the_budget_bounds_the_work() -> None:
    store = {b"%d" % number: expiring(10) for number in range(10)}
    notes = FieldExpiry()
    for key, value in store.items():
        notes.add(store.get, key, value)
    assert len(notes.due(store.get, 10, 4)) == 4
    assert len(notes.due(store.get, 10, 100)) == 6


def test_notes_stay_in_proportion() -> None:
    store: dict[bytes, object] = {}
    notes = FieldExpiry()
    for number in range(10 * SLACK):
        store[b"k"] = expiring(10**9 + number)
        notes.add(store.get, b"k", store[b"k"])
    assert len(notes) <= SLACK + 1


def test_two_databases_exchange_their_notes() -> None:
    ones: dict[bytes, object] = {b"k": expiring(10)}
    one, other = FieldExpiry(), FieldExpiry()
    one.add(ones.get, b"k", ones[b"k"])
    one.swap(other)
    assert not len(one)
    assert other.due(ones.get, 10, 1) == [(b"k", ones[b"k"])]
    other.add(ones.get, b"k", ones[b"k"])
    other.clear()
    assert not len(other)
