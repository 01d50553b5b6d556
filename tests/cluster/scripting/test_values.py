"""Tests edge cases of the conversion between Lua values and replies. tests/parity/test_scripting.py covers
the rest.
"""

from __future__ import annotations

import pytest

from starling.cluster.scripting.values import Results, to_lua
from starling.protocol.resp.types import ErrorReply, MapReply, Reply, SetReply, Status
from tests.support.local import Local


def test_long_lists_are_converted_in_both_directions(local: Local) -> None:
    members = [b"%d" % number for number in range(20_000)]
    echo = "local r = redis.call('lrange', KEYS[1], 0, -1) return r"
    local.call("RPUSH", "k", *members)
    assert local.call("EVAL", echo, 1, "k") == members
    assert local.call("EVAL", "return {#KEYS, #ARGV, ARGV[#ARGV]}", 1, "k", *members) == [1, 20_000, b"19999"]
    assert local.call("EVAL", "local t = {} for i = 1, 20000 do t[i] = {i} end return t", 0) == [
        [number] for number in range(1, 20_001)
    ]


def test_a_self_referencing_table_hits_the_depth_limit() -> None:
    reply = Local().call("EVAL", "local t = {} t[1] = t return t", 0)
    depth = 0
    while isinstance(reply, list):
        reply = reply[0]
        depth += 1
    assert reply == ErrorReply(b"ERR reached lua stack limit")
    assert depth > 100


def test_an_exponentially_large_reply_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Results, "ITEMS_MAX", 10_000)
    local = Local()
    reply = local.call("EVAL", "local t = {1} for i = 1, 16 do t = {t, t} end return t", 0)
    assert reply == ErrorReply(b"ERR the script's reply has too many elements")
    reply = local.call("EVAL", "local t = {} for i = 1, 9000 do t[i] = i end return t", 0)
    assert reply == list(range(1, 9001))


def test_a_script_can_be_killed_while_its_reply_is_converted(monkeypatch: pytest.MonkeyPatch) -> None:
    local = Local()
    monkeypatch.setattr(local.engine.script_calls, "yield_to_loop", lambda: b"ERR enough")
    reply = local.call("EVAL", "local t = {1} for i = 1, 15 do t = {t, t} end return t", 0)
    assert reply == ErrorReply(b"ERR enough")


def test_any_reply_may_be_a_key_of_a_table() -> None:
    members: list[Reply] = [
        Status(b"s"),
        Status(b"s"),
        [1],
        {b"a": 1},
        1.5,
        SetReply([]),
        MapReply([b"a", None]),
        None,
        1,
    ]
    value = to_lua(SetReply(members), 3)
    assert [*value[b"set"]][:4] == [{b"ok": b"s"}, {b"ok": b"s"}, [1], {b"map": {b"a": 1}}]
    assert len(value[b"set"]) == len(members)
    assert len(
        to_lua(MapReply([each for pair in zip(members, members, strict=True) for each in pair]), 3)[b"map"]
    ) == len(members)


def test_nested_replies_of_commands(local: Local) -> None:
    local.call("XADD", "s", "1-1", "a", "b")
    assert local.call("EVAL", "return redis.call('xrange', 's', '-', '+')", 0) == [[b"1-1", [b"a", b"b"]]]
    assert local.call("EVAL", "return redis.call('xrange', 's', '-', '+')[1][2][2]", 0) == b"b"
    assert type(local.call("EVAL", "return redis.call('ping')", 0)) is Status
