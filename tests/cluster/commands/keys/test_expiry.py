"""Tests how key expiry is propagated and how TTLs change over time. tests/parity checks the replies."""

from __future__ import annotations

import pytest

from starling.protocol.keyslot import key_slot
from tests.cluster.commands.preparing import prepared
from tests.support.local import NOW_MS, Local

EXPIRES_AT = b"%d" % (NOW_MS + 10_000)


@pytest.mark.parametrize(
    ("request_", "written", "event"),
    [
        (b"EXPIRE k 10", b"PEXPIREAT k " + EXPIRES_AT, b"expire"),
        (b"PEXPIRE k 10000 NX", b"PEXPIREAT k " + EXPIRES_AT + b" NX", b"expire"),
        (b"PEXPIREAT k " + EXPIRES_AT, b"PEXPIREAT k " + EXPIRES_AT, b"expire"),
        (b"EXPIRE k -1", b"DEL k", b"del"),
        (b"EXPIREAT k 1", b"DEL k", b"del"),
        (b"PERSIST volatile", b"PERSIST volatile", b"persist"),
    ],
)
def test_propagation_and_events(request_: bytes, written: bytes, event: bytes, local: Local) -> None:
    local.call("SET", "k", "v")
    local.call("SET", "volatile", "v", "PX", 1000)
    assert local.call(*request_.split()) == 1
    assert b" ".join(local.written[-1]) == written
    assert local.events[-1][1] == event


@pytest.mark.parametrize("request_", ["EXPIRE none 10", "EXPIRE k 10 XX", "PERSIST k", "EXPIRE k x"])
def test_no_op_commands_are_not_propagated(request_: str) -> None:
    local = prepared("SET k v")
    local.call(*request_.split())
    assert local.written == []


def test_time_left_is_rounded_to_the_nearest_second(local: Local) -> None:
    local.call("SET", "k", "v", "PX", 2600)
    assert [local.call(name, "k") for name in ("TTL", "PTTL")] == [3, 2600]
    local.now_ms += 1200
    assert [local.call(name, "k") for name in ("TTL", "PTTL")] == [1, 1400]
    assert [local.call(name, "k") for name in ("EXPIRETIME", "PEXPIRETIME")] == [
        (NOW_MS + 3000) // 1000,
        NOW_MS + 2600,
    ]


def test_a_replica_keeps_an_expired_key_until_its_primary_deletes_it(local: Local) -> None:
    """The replica must not delete the key itself, because its clock may be ahead of the primary's."""
    local.call("SET", "k", "v")
    local.replication.primary = ("127.0.0.1", 7001)
    local.engine.role_changed()
    local.engine.apply([b"PEXPIREAT", b"k", b"1"])
    assert len(local.server.databases[0]) == 1
    assert local.call("GET", "k") is None
    local.engine.apply([b"APPEND", b"k", b"w"])
    entry = local.server.databases[0].slots[key_slot(b"k")][b"k"]
    assert bytes(entry.value) == b"vw"  # type: ignore[arg-type]
    local.engine.apply([b"DEL", b"k"])
    assert len(local.server.databases[0]) == 0
