"""Tests that the deprecated method names of the database and the collection types still work.

User-defined Python commands that were written for earlier releases may call them.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.lazy_free import LazyFreeQueue
from starling.cluster.store.recording_keyspace import Recorder, RecordingKeyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.stream import Stream
from starling.extending import Hash, List, Set, SortedSet
from starling.protocol.keyslot import key_slot

NOW_MS = 1000

PACKED = """after count drop end enlarge find held_bytes is_marked large mark number pairs place rank_of
    scored splice take word words copy encoding from_items"""
HASH = f"{PACKED} alter delete draw fields flat get items scan set"
PUBLIC_NAMES = {
    Hash: HASH,
    ExpiringHash: f"{HASH} ends expire is_due next_ms noted_ms of persist purge shed",
    Stream: "expendable is_whole_from last_living_id news range shed shown",
    List: f"{PACKED} elements insert keep pop push remove replace slice",
    Set: f"{PACKED} add draw members remove scan take_one",
    SortedSet: f"""{PACKED} at lex_bounds names rank remove remove_ranks scan score score_bounds scores set
        slice""",
}
KEYSPACE_NAMES = """clear clear_slot clock delete deletes_expired discard entry evict expire_fields expire_own
    expire_some expired expiry field_expiry filled_slots fixed_bytes get has_expired has_field_ends
    hides_expired hits index keys leftovers lives load may_have_keys missed misses note_fields on_expired
    on_fields_expired on_miss on_new on_use owns_expiry peek put random_key replace_value sample scan
    set_access set_expire set_frequency slot_count slot_keys slots stored string swap take_out target tighten
    typed typed_or_new typed_target"""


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
    ("old", "new", "write"),
    [
        ("target", "lookup_for_write", lambda db, name: getattr(db, name)(b"h").value.set(b"f", b"v")),
        ("typed_target", "typed_for_write", lambda db, name: getattr(db, name)(b"h", Hash).set(b"f", b"v")),
        ("evict", "delete_stored", lambda db, name: getattr(db, name)(b"h")),
        ("take_out", "detach_all", lambda db, name: getattr(db, name)()),
        ("alter", "set_keep_ttl", lambda db, name: getattr(db.get(b"h"), name)(b"f", b"v")),
        ("take_one", "pop_random", lambda db, name: getattr(db.get(b"s"), name)(Random(1))),
    ],
)
def test_a_write_through_an_old_name_is_recorded_like_the_new_name(
    old: str, new: str, write: Callable[[Keyspace, str], Any], size: int
) -> None:
    effects = []
    for name in (old, new):
        recorder, db = recording(size)
        write(db, name)
        effects.append(recorded(recorder))
    assert effects[0] == effects[1] != []


def test_note_fields_indexes_the_real_hash_behind_a_proxy() -> None:
    recorder, db = recording()
    fields = Hash.from_items((b"%d" % number, b"v") for number in range(200))
    recorder.database.put(b"large", ExpiringHash.of(fields, {b"0": NOW_MS + 1}))
    assert not db.has_field_ends()
    db.note_fields(b"large", db.get(b"large"), is_new=True)
    assert db.has_field_ends()


def test_old_keyspace_names_do_the_same_as_the_new_ones() -> None:
    db = Keyspace(Clock(NOW_MS))
    db.leftovers = queue = LazyFreeQueue(lambda _steps: None)
    assert db.lazy_free is db.leftovers is queue
    db.missed(b"k")
    assert db.misses == 1
    db.deletes_expired, db.owns_expiry = False, True
    db.put(b"k", b"v", NOW_MS + 1)
    db.tighten(key_slot(b"k"))
    assert db.lives(b"k")
    db.clock.now_ms += 2
    db.expire_own(1)
    assert (db.lives(b"k"), len(db)) == (False, 0)


def test_old_names_and_keywords_of_packed_collections_work() -> None:
    scores = SortedSet.from_items([(b"a", 1.0), (b"b", 2.0)])
    first = scores.place(0)
    assert (scores.word(first), scores.number(scores.after(first))) == (b"a", 1.0)
    assert scores.rank_of(score=1.0, member=b"a", behind=True) == 1
    members = Set.from_items([b"1", b"2"])
    assert members.splice(place=members.place(0), gone=1, words=[b"3"])
    assert members.drop(text=b"2", words=1)
    assert (members.words(), members.is_marked()) == ([b"3"], False)
    members.mark()
    assert (members.is_marked(), members.encoding()) == (True, "hashtable")
    items = List.from_items([b"a"])
    items.replace(place=0, element=b"b")
    assert list(items) == [b"b"]


def test_old_names_of_a_hash_with_field_ttls_work() -> None:
    fields = ExpiringHash.of(Hash.from_items([(b"f", b"v")]), {b"f": 5})
    fields.alter(b"f", b"new")
    assert (fields.get(b"f"), fields.ends, fields.noted_ms) == (b"new", {b"f": 5}, 0)
    fields.shed(1)
    assert fields.ends == {}
