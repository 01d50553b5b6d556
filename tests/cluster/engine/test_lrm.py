"""Tests that only modifications reset a key's idle time under the LRM policies."""

from __future__ import annotations

import pytest

from starling.cluster.store.dump import eviction_metadata_getter
from tests.support.local import Local

KEYS = ("k", "other", "set", "list", "stream")


@pytest.fixture
def local() -> Local:
    """A node whose KEYS have been idle for a minute."""
    node = Local()
    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lrm")
    for line in ("MSET k 1 other 2", "SADD set a", "RPUSH list a", "XADD stream 1 a b"):
        node.call(*line.split())
    node.call("XGROUP", "CREATE", "stream", "readers", 0)
    node.now_ms += 60_000
    return node


def fresh(local: Local) -> str:
    return " ".join(key for key in KEYS if local.call("OBJECT", "IDLETIME", key) == 0)


@pytest.mark.parametrize(
    ("requests", "modified"),
    [
        ("GET k; TOUCH k; GETEX k; SMEMBERS set; EVAL redis.call('GET','k') 0", ""),
        ("SET k 2 NX; SADD set a; PERSIST k; LPUSH k wrong", ""),
        ("SET k 2; SADD set b", "k set"),
        ("EXPIRE k 100", "k"),
        ("COPY k other REPLACE", "other"),
        ("RENAME k other", "other"),
        ("MOVE k 1; SELECT 1", "k"),
        ("XGROUP CREATE stream g 0", "stream"),
        ("XREADGROUP GROUP readers c STREAMS stream >", "stream"),
        ("XACK stream readers 1; XRANGE stream - +", ""),
        ("CLIENT NO-TOUCH ON; INCR k", "k"),
        ("MULTI; GET other; INCR k; EXEC", "k"),
        ("EVAL redis.call('SET','k',redis.call('GET','other')) 2 k other", "k"),
        ("CONFIG SET maxmemory-policy allkeys-lru; GET k", "k"),
    ],
)
def test_only_modified_keys_become_fresh(local: Local, requests: str, modified: str) -> None:
    for line in requests.split(";"):
        local.call(*line.split())
    assert fresh(local) == modified


def test_a_woken_client_refreshes_the_key_that_it_writes(local: Local) -> None:
    local.call("BLMOVE", "empty", "list", "LEFT", "LEFT", 0, session=local.connect())
    assert fresh(local) == ""
    local.call("RPUSH", "empty", "a")
    assert fresh(local) == "list"


def test_the_primarys_writes_refresh_keys(local: Local) -> None:
    local.engine.apply([b"SADD", b"set", b"b"])
    assert fresh(local) == "set"


def test_restore_and_snapshots_keep_the_idle_time(local: Local) -> None:
    local.call("RESTORE", "copy", 0, local.call("DUMP", "k"), "IDLETIME", 99)
    assert local.call("OBJECT", "IDLETIME", "copy") == 99
    saved = eviction_metadata_getter("volatile-lrm", local.clock.monotonic_ms(), 1)
    assert saved(local.server.databases[0].peek(b"copy")) == (99, None)
