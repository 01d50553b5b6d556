"""Tests DUMP and RESTORE. tests/parity/test_keys.py checks the payloads and errors against Redis."""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import OK, ErrorReply
from tests.cluster.commands.preparing import prepared
from tests.support.local import NOW_MS, Local

FILL = [
    "SET string text",
    "SET number 12345",
    "RPUSH list a b c",
    "SADD set a b",
    "SADD integers 1 2",
    "HSET hash field value",
    "ZADD sorted 1.5 a 2 b",
]


@pytest.mark.parametrize("fill", FILL)
def test_dump_and_restore_round_trip(fill: str) -> None:
    local = Local()
    key = fill.split()[1]
    local.call(*fill.split())
    payload = local.call("DUMP", key)
    assert isinstance(payload, bytes)
    assert local.call("RESTORE", "copy", 0, payload) == OK
    assert local.call("DUMP", "copy") == payload
    encodings = [local.call("OBJECT", "ENCODING", name) for name in (key, "copy")]
    assert encodings[0] == encodings[1]


@pytest.fixture
def local() -> Local:
    return prepared("SET k v")


@pytest.fixture
def payload(local: Local) -> bytes:
    dumped = local.call("DUMP", "k")
    assert isinstance(dumped, bytes)
    return dumped


def test_a_relative_ttl_is_propagated_as_absttl(local: Local, payload: bytes) -> None:
    local.call("RESTORE", "new", 1000, payload)
    assert local.call("PTTL", "new") == 1000
    assert local.written[-1] == [b"RESTORE", b"new", b"%d" % (NOW_MS + 1000), payload, b"ABSTTL"]
    local.call("RESTORE", "other", NOW_MS + 1000, payload, "ABSTTL")
    assert local.call("PTTL", "other") == 1000
    assert local.written[-1][-1] == b"ABSTTL"


def test_an_already_expired_key_is_not_restored(local: Local, payload: bytes) -> None:
    local.written.clear()
    assert local.call("RESTORE", "new", 1, payload, "ABSTTL") == OK
    assert local.written == []
    assert local.call("RESTORE", "k", 1, payload, "ABSTTL", "REPLACE") == OK
    assert local.written == [[b"DEL", b"k"]]
    assert local.call("EXISTS", "k", "new") == 0


def test_idle_time_is_restored(local: Local, payload: bytes) -> None:
    local.call("RESTORE", "new", 0, payload, "IDLETIME", 100)
    assert local.call("OBJECT", "IDLETIME", "new") == 100
    local.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    local.call("RESTORE", "new", 0, payload, "FREQ", 77, "REPLACE")
    assert local.call("OBJECT", "FREQ", "new") == 77
    local.call("RESTORE", "newer", 0, payload, "IDLETIME", 77)
    assert local.call("OBJECT", "FREQ", "newer") == 5


def test_every_flipped_bit_is_noticed(local: Local, payload: bytes) -> None:
    for n in range(len(payload) * 8):
        broken = bytearray(payload)
        broken[n // 8] ^= 1 << n % 8
        reply = local.call("RESTORE", "new", 0, bytes(broken))
        assert isinstance(reply, ErrorReply)
    assert local.call("EXISTS", "new") == 0


def test_restore_overwrites_a_key_only_with_replace(local: Local, payload: bytes) -> None:
    assert local.call("RESTORE", "k", 0, payload) == ErrorReply(b"BUSYKEY Target key name already exists.")
    assert local.call("RESTORE", "k", 0, payload, "REPLACE") == OK
