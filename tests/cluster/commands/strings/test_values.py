"""Tests propagation, keyspace events and options of string commands. tests/parity checks the replies."""

from __future__ import annotations

import pytest

from starling.cluster.spec.errors import SYNTAX
from starling.protocol.resp.large_bulks import LARGE_BYTES
from starling.protocol.resp.types import OK, ErrorReply, Reply
from tests.cluster.commands.preparing import prepared
from tests.support.local import NOW_MS, Local

EXPIRES_AT = b"%d" % (NOW_MS + 10_000)


@pytest.mark.parametrize(
    ("request_", "written"),
    [
        (b"SET k v", [b"SET k v"]),
        (b"SET k v EX 10", [b"SET k v PXAT " + EXPIRES_AT]),
        (b"SET k v PX 10000 GET", [b"SET k v PXAT " + EXPIRES_AT]),
        (b"SET k v PXAT " + EXPIRES_AT, [b"SET k v PXAT " + EXPIRES_AT]),
        (b"SET k v PXAT " + EXPIRES_AT + b" GET", [b"SET k v PXAT " + EXPIRES_AT]),
        (b"SET k v GET", [b"SET k v"]),
        (b"SET k v get KEEPTTL", [b"SET k v KEEPTTL"]),
        (b"SET k v NX", []),
        (b"SET k v EX 0", []),
        (b"SETNX k v", []),
        (b"SETNX new v", [b"SETNX new v"]),
        (b"SETEX k 10 v", [b"SET k v PXAT " + EXPIRES_AT]),
        (b"PSETEX k 10000 v", [b"SET k v PXAT " + EXPIRES_AT]),
        (b"GETSET k v", [b"SET k v"]),
        (b"GETDEL k", [b"DEL k"]),
        (b"GETDEL none", []),
        (b"GETEX k", []),
        (b"GETEX k EX 10", [b"PEXPIREAT k " + EXPIRES_AT]),
        (b"GETEX k PXAT 1", [b"DEL k"]),
        (b"GETEX k PERSIST", []),
        (b"GETEX volatile PERSIST", [b"PERSIST volatile"]),
        (b"MSET k v other v", [b"MSET k v other v"]),
        (b"MSETNX k v new v", []),
        (b"APPEND k v", [b"APPEND k v"]),
        (b"SETRANGE k 1 v", [b"SETRANGE k 1 v"]),
    ],
)
def test_propagation(request_: bytes, written: list[bytes]) -> None:
    local = prepared("SET k old", "SET volatile old PX 5000")
    local.call(*request_.split())
    assert [b" ".join(argv) for argv in local.written] == written


@pytest.mark.parametrize(
    ("request_", "events"),
    [
        (b"SET k v EX 10", [b"set", b"expire"]),
        (b"GETDEL k", [b"del"]),
        (b"GETEX k EX 10", [b"expire"]),
        (b"APPEND k v", [b"append"]),
        (b"SETRANGE k 0 v", [b"setrange"]),
        (b"SETRANGE k 0 ", []),
        (b"MSET k v k w", [b"set", b"set"]),
    ],
)
def test_keyspace_events(request_: bytes, events: list[bytes]) -> None:
    local = prepared("SET k old")
    local.call(*request_.split(b" "))
    assert [event for _, event, _ in local.events] == events


def test_a_value_lives_until_its_expiry(local: Local) -> None:
    local.call("SET", "k", "v", "PX", 100)
    local.now_ms += 100
    assert local.call("GET", "k") == b"v"
    local.now_ms += 1
    assert local.call("GET", "k") is None
    assert local.written[-1] == [b"DEL", b"k"]


def test_keepttl_keeps_and_a_plain_set_does_not(local: Local) -> None:
    local.call("SET", "k", "v", "PX", 100)
    local.call("SET", "k", "w", "KEEPTTL")
    assert local.call("PTTL", "k") == 100
    local.call("SET", "k", "v")
    assert local.call("PTTL", "k") == -1


def test_a_reply_does_not_alias_the_stored_value(local: Local) -> None:
    """Inside MULTI a reply is written only after EXEC, so a later APPEND must not modify it."""
    for command in ("MULTI", "APPEND k one", "GET k", "APPEND k two", "GET k"):
        local.call(*command.split())
    assert local.call("EXEC") == [3, b"one", 6, b"onetwo"]


def test_strings_are_limited_to_proto_max_bulk_len(local: Local) -> None:
    local.options.change({"proto-max-bulk-len": "1mb"})
    long = b"x" * (1 << 20)
    assert local.call("APPEND", "k", long) == 1 << 20
    refused = ErrorReply(b"ERR string exceeds maximum allowed size (proto-max-bulk-len)")
    assert local.call("APPEND", "k", "x") == refused
    assert local.call("SETRANGE", "k", 1 << 20, "x") == refused
    assert local.call("SETRANGE", "k", (1 << 20) - 1, "x") == 1 << 20
    assert local.call("SET", "k", "short") == OK


@pytest.mark.parametrize(
    ("args", "reply", "propagated"),
    [
        ("IFEQ old", OK, ["SET k new"]),
        ("IFEQ other", None, []),
        ("IFNE other KEEPTTL", OK, ["SET k new KEEPTTL"]),
        ("ifne old", None, []),
        ("IFEQ old GET", b"old", ["SET k new"]),
        ("GET IFEQ other", b"old", []),
        ("IFEQ old EX 10", OK, [f"SET k new PXAT {NOW_MS + 10_000}"]),
        (f"IFEQ old PXAT {NOW_MS + 5}", OK, [f"SET k new PXAT {NOW_MS + 5}"]),
        ("IFDEQ 0000000000000000", None, []),
        ("IFDNE 0000000000000000", OK, ["SET k new"]),
        ("IFEQ old NX", SYNTAX, []),
        ("IFEQ old IFEQ old", SYNTAX, []),
        ("XX IFNE old", SYNTAX, []),
        ("IFEQ", SYNTAX, []),
        ("IFDEQ 1", "ERR must be exactly 16 hexadecimal characters", []),
    ],
)
def test_set_with_a_value_condition(args: str, reply: Reply | str, propagated: list[str]) -> None:
    local = prepared("SET k old")
    assert local.call("SET", "k", "new", *args.split()) == (
        reply.encode() if isinstance(reply, str) else reply
    )
    assert [b" ".join(argv).decode() for argv in local.written] == propagated


def test_set_with_a_value_condition_on_a_missing_or_non_string_key(local: Local) -> None:
    assert local.call("SET", "k", "v", "IFEQ", "x") is None
    assert local.call("SET", "k", "v", "IFDEQ", "x") is None
    assert local.call("SET", "k", "v", "IFNE", "x", "GET") is None
    assert local.call("GET", "k") == b"v"
    local.call("RPUSH", "list", "x")
    reply = local.call("SET", "list", "v", "IFNE", "x")
    assert isinstance(reply, ErrorReply)
    assert reply.startswith(b"WRONGTYPE")


def test_msetex_sets_keys_and_expiry_together(local: Local) -> None:
    assert local.call("MSETEX", 2, "a", 1, "b", 2, "NX", "EX", 10) == 1
    assert local.call("MSETEX", 2, "b", 5, "c", 5, "NX") == 0
    assert local.call("MSETEX", 2, "b", 5, "c", 5, "XX") == 0
    assert local.call("MGET", "a", "b", "c") == [b"1", b"2", None]
    assert local.call("MSETEX", 2, "a", 3, "c", 4, "KEEPTTL") == 1
    assert [local.call("PTTL", key) for key in "abc"] == [10_000, 10_000, -1]
    local.written.clear()
    assert local.call("MSETEX", 2, "a", 5, "b", 6) == 1
    propagated = [b" ".join(argv) for argv in local.written if argv[0] == b"SET"]
    assert propagated == [b"SET a 5", b"SET b 6"]
    assert [local.call("PTTL", key) for key in "ab"] == [-1, -1]


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("k v EX 10", "ERR invalid numkeys value"),
        ("2147483648 k v", "ERR invalid numkeys value"),
        ("2 a 1 b", "ERR wrong number of key-value pairs"),
        ("1 a 1 WHAT", SYNTAX),
        ("1 a 1 GET", SYNTAX),
        ("1 a 1 IFEQ 2", SYNTAX),
        ("1 a 1 NX XX", SYNTAX),
        ("1 a 1 EX 1 KEEPTTL", SYNTAX),
        ("1 a 1 EX 0", "ERR invalid expire time in 'msetex' command"),
    ],
)
def test_msetex_rejects_invalid_arguments(args: str, error: str) -> None:
    assert Local().call("MSETEX", *args.split()) == ErrorReply(error.encode())


@pytest.mark.parametrize(
    "change", [("APPEND", "k", "a"), ("SETRANGE", "k", LARGE_BYTES, "a"), ("SETBIT", "k", 8 * LARGE_BYTES, 1)]
)
def test_readers_share_a_large_string_that_was_changed_in_place(change, local):
    local.call("SET", "k", bytes(LARGE_BYTES), "PX", 5000)
    local.call(*change)
    local.written.clear()
    first = local.call("GET", "k")
    assert local.call("MGET", "k")[0] is first
    assert (local.call("PTTL", "k"), local.written) == (5000, [])
    local.call("SETRANGE", "k", 0, "b")
    assert first[0] == 0
    assert local.call("GET", "k") == b"b" + first[1:]
