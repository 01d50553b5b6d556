"""Tests that a write that fails halfway leaves no empty key, and the replica with the same data."""

import pytest

from starling.cluster.store.keyspace import Keyspace
from starling.extending import CommandError, Hash, List, Set, SortedSet
from tests.cluster.engine.custom_command import Pair, content
from tests.cluster.engine.failures import fail_once, needs_patching
from tests.support.engine_harness import Client

LARGEST = 2**63 - 1


@pytest.fixture
def pair():
    made = Pair(lambda _: None)
    assert made.call("CONFIG", "SET", "proto-max-bulk-len", LARGEST) == b"OK"
    made.call("SET", "number", 7)
    made.replicate()
    return made


@pytest.mark.parametrize("key", ["missing", "number", "s"])
@pytest.mark.parametrize(
    "request_text",
    [
        f"SETRANGE KEY {2**62} x",
        f"SETRANGE KEY {LARGEST - 1} x",
        f"SETBIT KEY {LARGEST} 1",
        f"BITFIELD KEY SET u8 0 1 INCRBY i64 {LARGEST - 64} 1",
        f"BITFIELD KEY SET i64 {LARGEST} 1",
    ],
)
def test_a_string_that_cannot_grow_is_unchanged(pair, key, request_text):
    before = content(pair.primary), pair.call("OBJECT", "ENCODING", key)
    pair.call("WATCH", key)
    assert pair.call(*request_text.replace("KEY", key).split()).startswith(b"UNCERTAIN out of memory")
    assert (content(pair.primary), pair.call("OBJECT", "ENCODING", key)) == before
    assert pair.replicate() == []
    assert not pair.primary.client.session.watch_broken


@needs_patching
@pytest.mark.parametrize(
    ("request_text", "owner", "method"),
    [
        ("HSET new f v", Hash, "set"),
        ("HINCRBY new f 1", Hash, "store"),
        ("RPUSH new a b", List, "push"),
        ("SADD new a", Set, "add"),
        ("LMOVE l new LEFT LEFT", List, "push_one"),
        ("LMOVEM l new RIGHT LEFT COUNT 2 BULK", List, "push"),
        ("SMOVE set new 1", Set, "add"),
    ],
)
def test_a_collection_that_gets_no_element_is_not_created(pair, monkeypatch, request_text, owner, method):
    before = content(pair.primary)
    fail_once(monkeypatch, owner, method)
    assert pair.call(*request_text.split()).startswith(b"UNCERTAIN out of memory")
    assert content(pair.primary) == before
    pair.replicate()


@needs_patching
@pytest.mark.parametrize(
    ("request_text", "owner", "method"),
    [
        ("ZADD z 7 a 8 b", SortedSet, "set_score"),
        ("HSET h a 1 b 2", Hash, "set"),
        ("MSET a 1 b 2", Keyspace, "put"),
    ],
)
@pytest.mark.parametrize(
    ("error", "reply"), [(MemoryError, b"UNCERTAIN out of memory"), (KeyError, b"UNCERTAIN internal")]
)
def test_the_replica_gets_the_part_of_a_write_that_was_done(
    pair, monkeypatch, request_text, owner, method, error, reply
):
    before = content(pair.primary)
    fail_once(monkeypatch, owner, method, skipped=1, error=error)
    assert pair.call(*request_text.split()).startswith(reply)
    assert content(pair.primary) != before
    pair.replicate()


@needs_patching
def test_a_woken_move_that_fails_keeps_its_element(pair, monkeypatch):
    blocked = Client(pair.primary)
    blocked.call("BLMOVE", "jobs", "new", "LEFT", "LEFT", 0)
    pair.call("RPUSH", "staged", "a", "b")
    fail_once(monkeypatch, List, "push_one")
    pair.call("RENAME", "staged", "jobs")
    assert (pair.call("LRANGE", "jobs", 0, -1), pair.call("EXISTS", "new")) == ([b"a", b"b"], 0)
    pair.replicate()


@needs_patching
def test_an_error_reply_after_a_change_does_not_propagate_the_request(pair, monkeypatch):
    fail_once(monkeypatch, Keyspace, "put", skipped=1, error=CommandError("ERR refused"))
    assert pair.call("MSET", "a", 1, "b", 2) == b"ERR refused"
    assert [b"SET", b"a", b"1"] in pair.replicate()
