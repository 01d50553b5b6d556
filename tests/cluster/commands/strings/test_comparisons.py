"""Tests DIGEST, DELEX and DELIFEQ.

The parity tests use Redis 7.0, which lacks these commands. The expected results come from
https://redis.io/docs/latest/commands/delex/ and related pages.
"""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import ErrorReply, Reply
from tests.support.local import Local

HELLO = "b6acb9d84a38ff74"
"""The digest of "Hello world", from the Redis documentation."""
WRONG = "0" * 16


@pytest.fixture
def local() -> Local:
    node = Local()
    node.call("SET", "k", "Hello world")
    node.call("RPUSH", "list", "x")
    node.written.clear()
    return node


def test_digests(local: Local) -> None:
    assert local.call("DIGEST", "k") == HELLO.encode()
    assert local.call("DIGEST", "none") is None
    assert local.call("DIGEST", "list") == ErrorReply(
        b"WRONGTYPE Operation against a key holding the wrong kind of value"
    )


@pytest.mark.parametrize(
    ("args", "is_deleted"),
    [
        ([], True),
        (["IFEQ", "Hello world"], True),
        (["ifeq", "other"], False),
        (["IFNE", "other"], True),
        (["IFNE", "Hello world"], False),
        (["IFDEQ", HELLO], True),
        (["IFDEQ", HELLO.upper()], True),
        (["IFDEQ", WRONG], False),
        (["IFDNE", WRONG], True),
        (["IFDNE", HELLO], False),
    ],
)
def test_delex_deletes_only_if_the_condition_holds(local: Local, args: list[str], is_deleted: bool) -> None:
    assert local.call("DELEX", "k", *args) == int(is_deleted)
    assert local.call("EXISTS", "k") == int(not is_deleted)
    assert local.written == ([[b"DEL", b"k"]] if is_deleted else [])
    assert local.call("DELEX", "none", *args) == 0


@pytest.mark.parametrize(
    ("args", "error"),
    [
        (["IFEQ"], "wrong number of arguments for 'delex' command"),
        (["IFEQ", "a", "b"], "wrong number of arguments for 'delex' command"),
        (["EQ", "a"], "Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"),
        (["IFDEQ", HELLO[1:]], "must be exactly 16 hexadecimal characters"),
        (["IFDNE", ""], "must be exactly 16 hexadecimal characters"),
    ],
)
def test_invalid_arguments_are_rejected(local: Local, args: list[str], error: str) -> None:
    assert local.call("DELEX", "k", *args) == ErrorReply(f"ERR {error}".encode())


def test_delex_conditions_require_a_string(local: Local) -> None:
    error_reply = ErrorReply(b"ERR Key should be of string type if conditions are specified")
    assert local.call("DELEX", "list", "IFEQ", "x") == error_reply
    assert local.call("DELEX", "list") == 1


def test_delifeq_deletes_only_a_matching_value(local: Local) -> None:
    assert local.call("DELIFEQ", "k", "other") == 0
    assert local.call("DELIFEQ", "none", "x") == 0
    assert local.call("DELIFEQ", "k", "Hello world") == 1
    assert local.written == [[b"DEL", b"k"]]
    reply: Reply = local.call("DELIFEQ", "list", "x")
    assert isinstance(reply, ErrorReply)
    assert reply.startswith(b"WRONGTYPE")
