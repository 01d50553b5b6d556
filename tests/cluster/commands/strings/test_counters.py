"""Tests propagation of the counter commands. tests/parity/test_strings.py checks the replies."""

from __future__ import annotations

from starling.protocol.resp.types import ErrorReply
from tests.cluster.commands.preparing import prepared
from tests.support.local import Local


def test_integer_increments_are_propagated_verbatim(local: Local) -> None:
    local.call("INCRBY", "k", 5)
    local.call("DECR", "k")
    assert local.written == [[b"INCRBY", b"k", b"5"], [b"DECR", b"k"]]
    assert [event for _, event, _ in local.events] == [b"incrby", b"incrby"]


def test_incrbyfloat_is_propagated_as_set(local: Local) -> None:
    local.call("SET", "k", "10.5", "PX", 1000)
    assert local.call("INCRBYFLOAT", "k", "0.1") == b"10.6"
    assert local.written[-1] == [b"SeT", b"k", b"10.6", b"KEEPTTL"]
    assert local.events[-1][1] == b"incrbyfloat"
    assert local.call("PTTL", "k") == 1000


def test_a_failed_increment_changes_nothing() -> None:
    local = prepared("SET k 9223372036854775807")
    for command in ("INCR k", "INCRBY k x", "INCRBYFLOAT k nan", "DECRBY k -9223372036854775808"):
        assert isinstance(local.call(*command.split()), ErrorReply)
    assert local.written == []
    assert local.call("GET", "k") == b"9223372036854775807"
