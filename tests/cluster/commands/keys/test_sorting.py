"""Tests SORT's propagation, keyspace events and cluster restrictions. tests/parity checks the replies."""

from __future__ import annotations

import pytest

from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import ErrorReply
from tests.cluster.commands.preparing import prepared
from tests.support.local import Local


@pytest.fixture
def local() -> Local:
    return prepared("RPUSH k 3 1 2")


def test_sort_store_fires_an_event_and_is_propagated(local: Local) -> None:
    assert local.call("SORT", "k", "STORE", "dest") == 3
    assert local.events == [(b"dest", b"sortstore", 3)]
    assert local.written == [[b"SORT", b"k", b"STORE", b"dest"]]
    assert local.call("SORT", "none", "STORE", "dest") == 0
    assert local.events[1:] == [(b"dest", b"del", 1)]


def test_sort_without_store_is_not_propagated(local: Local) -> None:
    assert local.call("SORT", "k", "DESC") == [b"3", b"2", b"1"]
    assert local.written == []


def test_sort_store_clears_the_destination_ttl(local: Local) -> None:
    local.call("SET", "dest", "x", "EX", 1000)
    local.call("SORT", "k", "STORE", "dest")
    assert local.call("TTL", "dest") == -1


@pytest.mark.parametrize("pattern", ["w_*", "{j}*", "{k*}", "*{k}", "?{k}*", "{}{k}*"])
@pytest.mark.parametrize("option", ["BY", "GET"])
def test_cluster_mode_rejects_patterns_that_can_leave_the_slot(option: str, pattern: str) -> None:
    assert (
        Local(cluster=True)
        .raw("SORT", "k", option, pattern)
        .startswith(
            f"-ERR {option} option of SORT denied in Cluster mode when keys formed by the pattern".encode()
        )
    )


def test_cluster_mode_accepts_patterns_with_the_keys_hash_tag() -> None:
    local = Local(cluster=True)
    local.call("RPUSH", "k", "1", "2", "3")
    local.call("MSET", "{k}w1", "5", "{k}w2", "3")
    assert local.call("SORT_RO", "k", "BY", "{k}w*") == [b"3", b"2", b"1"]
    local.written.clear()
    assert local.call("SORT", "k", "DESC", "GET", "#", "GET", "{k}w*", "LIMIT", 0, 2, "STORE", "{k}d") == 4
    assert local.written[1:-1] == [[b"DEL", b"{k}d"], [b"RPUSH", b"{k}d", b"3", b"", b"2", b"3"]]


def test_patterns_are_refused_while_the_slot_is_migrating() -> None:
    local = Local(cluster=True)
    local.call("RPUSH", "k", "1")
    assert local.server.core is not None
    local.server.core.slot_map.marks.set_migrating([key_slot(b"k")], "0" * 40)
    assert local.raw("SORT", "k", "BY", "{k}w*").startswith(b"-TRYAGAIN")
    assert local.call("SORT", "k", "GET", "#") == [b"1"]


def test_cluster_mode_rejects_cross_slot_stores() -> None:
    local = Local(cluster=True)
    local.call("RPUSH", "k", "2", "1")
    assert local.call("SORT", "k", "BY", "nosort") == [b"2", b"1"]
    assert local.call("SORT", "k", "STORE", "{k}dest") == 2
    assert local.call("SORT", "k", "STORE", "dest") == ErrorReply(
        b"CROSSSLOT Keys in request don't hash to the same slot"
    )


def test_a_stored_alpha_sort_compares_past_nul_bytes(local: Local) -> None:
    local.call("RPUSH", "zeros", b"\0b", b"\0a", b"")
    assert local.call("SORT", "zeros", "ALPHA") == [b"\0b", b"\0a", b""]
    local.call("SORT", "zeros", "ALPHA", "STORE", "dest")
    assert local.call("LRANGE", "dest", 0, -1) == [b"", b"\0a", b"\0b"]


def test_a_replica_stores_members_of_equal_weight_in_the_same_order() -> None:
    local, replica = Local(), Local()
    local.call("CONFIG", "SET", "set-max-intset-entries", 0)
    local.call("SADD", "s", *range(20, 0, -1))
    local.call("SORT", "s", "BY", "w*", "ALPHA", "LIMIT", 0, 10, "STORE", "d")
    for argv in local.written:
        replica.engine.apply(argv)
    assert replica.call("LRANGE", "d", 0, -1) == local.call("LRANGE", "d", 0, -1)
