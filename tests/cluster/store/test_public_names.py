"""Tests the methods of the database and the collection types that custom commands may call."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.recording_keyspace import Recorder, RecordingKeyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.extending import Hash, List, Set, SortedSet

NOW_MS = 1000

PUBLIC_NAMES = {
    Hash: "delete fields get items set",
    List: "pop push replace slice",
    Set: "add remove",
    SortedSet: "rank remove score set slice",
}
KEYSPACE_NAMES = "delete get put set_expire string typed typed_or_new"


def recording(size: int = 3) -> tuple[Recorder, RecordingKeyspace]:
    """Returns a change Recorder and the database proxy that a user-defined command would get as `ctx.db`.

    The database has a hash `h` and a set `s`, each with the given number of members.
    """
    database = Keyspace(Clock(NOW_MS))
    members = [b"%d" % number for number in range(size)]
    database.put(b"h", Hash.from_items((member, b"v") for member in members))
    database.put(b"s", Set.from_items(members))
    recorder = Recorder(database, lambda _key: None)
    return recorder, RecordingKeyspace(recorder)


def recorded(recorder: Recorder) -> list[tuple[bytes, list[bytes]]]:
    return [effect for key in recorder.keys.values() for effect in key.effects()]


@pytest.mark.parametrize("kind", PUBLIC_NAMES)
def test_collections_keep_their_public_names(kind: type) -> None:
    assert [name for name in PUBLIC_NAMES[kind].split() if not hasattr(kind(), name)] == []


def test_both_keyspaces_keep_their_public_names() -> None:
    recorder, db = recording()
    for database in (recorder.database, db):
        assert [name for name in KEYSPACE_NAMES.split() if not hasattr(database, name)] == []


@pytest.mark.parametrize("size", [3, 200])
@pytest.mark.parametrize(
    "write",
    [
        lambda db: db.lookup_for_write(b"h").value.set(b"f", b"v"),
        lambda db: db.typed_for_write(b"h", Hash).set(b"f", b"v"),
        lambda db: db.delete_stored(b"h"),
        lambda db: db.detach_all(),
        lambda db: db.get(b"s").pop_random(Random(1)),
    ],
)
def test_a_write_through_an_internal_method_is_recorded(write: Callable[[Keyspace], Any], size: int) -> None:
    recorder, db = recording(size)
    write(db)
    assert recorded(recorder)


def test_track_field_expiry_indexes_the_real_hash_behind_a_proxy() -> None:
    recorder, db = recording()
    fields = Hash.from_items((b"%d" % number, b"v") for number in range(200))
    recorder.database.put(b"large", ExpiringHash.of(fields, {b"0": NOW_MS + 1}))
    assert not db.has_expiring_fields()
    db.track_field_expiry(b"large", db.get(b"large"), is_new=True)
    assert db.has_expiring_fields()
