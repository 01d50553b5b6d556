from __future__ import annotations

from starling.protocol.resp.types import ErrorReply
from tests.cluster.commands.preparing import prepared
from tests.support.local import Local


def test_changes_fire_keyspace_events(local: Local) -> None:
    local.call("HSET", "h", "a", 1, "b", 2)
    local.call("HINCRBY", "h", "a", 5)
    local.call("HDEL", "h", "a", "x")
    local.call("HDEL", "h", "b")
    assert local.events == [
        (b"h", b"hset", 2),
        (b"h", b"hincrby", 1),
        (b"h", b"hdel", 1),
        (b"h", b"hdel", 1),
        (b"h", b"del", 0),
    ]
    assert local.call("EXISTS", "h") == 0


def test_no_op_commands_fire_no_events() -> None:
    local = prepared("HSET h a text")
    for request in (
        ("HSETNX", "h", "a", 1),
        ("HDEL", "h", "x"),
        ("HDEL", "y", "x"),
        ("HINCRBY", "h", "a", 1),
    ):
        local.call(*request)
    assert local.events == []


def test_a_failed_write_does_not_create_the_key(local: Local) -> None:
    assert isinstance(local.call("HINCRBYFLOAT", "h", "f", "inf"), ErrorReply)
    assert isinstance(local.call("HSET", "h", "f"), ErrorReply)
    assert local.call("EXISTS", "h") == 0


def test_hincrbyfloat_is_propagated_as_hset(local: Local) -> None:
    assert local.call("HINCRBYFLOAT", "h", "f", "10.50") == b"10.5"
    assert local.call("HINCRBYFLOAT", "h", "f", "0.1") == b"10.6"
    assert local.written[-1] == [b"HSeT", b"h", b"f", b"10.6"]


def test_random_fields(local: Local) -> None:
    local.call("HSET", "h", "a", 1, "b", 2, "c", 3)
    assert {local.call("HRANDFIELD", "h") for _ in range(50)} == {b"a", b"b", b"c"}
    two = local.call("HRANDFIELD", "h", 2)
    assert isinstance(two, list)
    assert len(set(map(str, two))) == 2
    many = local.call("HRANDFIELD", "h", -50, "WITHVALUES")
    assert isinstance(many, list)
    values = {b"a": b"1", b"b": b"2", b"c": b"3"}
    pairs = zip(many[::2], many[1::2], strict=True)
    assert all(values[field] == value for field, value in pairs)  # type: ignore[index]


def test_hrandfield_rejects_a_huge_negative_count(local: Local) -> None:
    local.call("HSET", "h", "a", 1)
    assert local.call("HRANDFIELD", "h", -(1 << 40)) == b"ERR value is out of range"


def test_a_later_hset_does_not_alter_an_earlier_reply(local: Local) -> None:
    local.call("HSET", "h", "a", 1)
    before = local.call("HGETALL", "h")
    local.call("HSET", "h", "b", 2)
    assert before == [b"a", b"1"]
