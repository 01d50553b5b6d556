from __future__ import annotations

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.commands.preparing import run
from tests.support.local import Local


def read_by(*groups: str) -> Local:
    """Returns a node whose stream "s" has entries 1-1 to 4-1, all pending in each of the given consumer
    groups.
    """
    local = Local()
    for n in range(1, 5):
        local.call("XADD", "s", f"{n}-1", "f", "v")
    for group in groups:
        local.call("XGROUP", "CREATE", "s", group, 0)
        local.call("XREADGROUP", "GROUP", group, "ann", "STREAMS", "s", ">")
    local.written.clear()
    local.events.clear()
    return local


def propagated(local: Local) -> list[str]:
    """Returns the propagated commands, without MULTI and EXEC."""
    lines = [b" ".join(argv).decode() for argv in local.written]
    return [line for line in lines if line not in ("MULTI", "EXEC")]


def pending(local: Local, group: str) -> int:
    summary = local.call("XPENDING", "s", group)
    assert isinstance(summary, list) and isinstance(summary[0], int)
    return summary[0]


def test_keepref_is_the_default() -> None:
    local = read_by("g")
    assert run(local, "XDELEX s IDS 3 1-1 1-1 9-9") == [1, -1, -1]
    assert (local.call("XLEN", "s"), pending(local, "g")) == (3, 4)
    assert propagated(local) == ["XDEL s 1-1"]
    assert local.events == [(b"s", b"xdel", 1)]


def test_delref_removes_pending_references() -> None:
    local = read_by("g", "h")
    local.call("XDEL", "s", "2-1")
    local.written.clear()
    assert run(local, "XDELEX s delref ids 2 1-1 2-1") == [1, -1]
    assert (pending(local, "g"), pending(local, "h")) == (2, 2)
    assert propagated(local) == ["XACK s g 1-1 2-1", "XACK s h 1-1 2-1", "XDEL s 1-1"]


def test_entries_stay_until_every_group_has_acknowledged_them() -> None:
    local = read_by("g", "h")
    request = ("XDELEX", "s", "ACKED", "IDS", 1, "1-1")
    local.call("XACK", "s", "g", "1-1")
    assert local.call(*request) == [2]
    local.call("XACK", "s", "h", "1-1")
    local.call("XGROUP", "CREATE", "s", "late", 0)
    assert local.call(*request) == [2]
    local.call("XGROUP", "SETID", "s", "late", "1-1")
    assert local.call(*request) == [1]


def test_xackdel_acknowledges_and_deletes() -> None:
    local = read_by("g", "h")
    assert run(local, "XACKDEL s g ACKED IDS 2 1-1 9-9") == [2, -1]
    assert propagated(local) == ["XACK s g 1-1"]
    assert run(local, "XACKDEL s h ACKED IDS 2 1-1 1-1") == [1, -1]
    assert propagated(local)[1:] == ["XACK s h 1-1", "XDEL s 1-1"]
    assert run(local, "XACKDEL s h DELREF IDS 1 2-1") == [1]
    assert run(local, "XACKDEL s g IDS 1 2-1") == [-1]
    assert run(local, "XACKDEL s g IDS 1 3-1") == [1]
    assert (pending(local, "g"), pending(local, "h"), local.call("XLEN", "s")) == (1, 2, 1)


def test_a_missing_key_or_group_reports_every_id_missing() -> None:
    local = read_by("g")
    assert run(local, "XDELEX none IDS 2 1-1 x") == [-1, -1]
    assert run(local, "XACKDEL s none IDS 1 1-1") == [-1]
    assert local.written == []


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("IDS 0 1-1", "ERR Number of IDs must be a positive integer"),
        ("IDS x 1-1", "ERR Number of IDs must be a positive integer"),
        ("IDS 3 1-1 2-1", "ERR The `numids` parameter must match the number of arguments"),
        ("IDS 1 1-1 2-1", "ERR syntax error"),
        ("KEEPREF DELREF IDS 1 1-1", "ERR syntax error"),
        ("IDS 1 1-1 ACKED KEEPREF", "ERR syntax error"),
        ("IDS 1 x", "ERR Invalid stream ID specified as stream command argument"),
    ],
)
def test_invalid_arguments_are_rejected(args: str, error: str) -> None:
    local = read_by("g")
    for command in ("XDELEX s", "XACKDEL s g"):
        reply = local.call(*command.split(), *args.split())
        assert isinstance(reply, ErrorReply) and reply == error.encode()
    assert local.written == []


@pytest.mark.parametrize(
    ("request_", "removed", "expected"),
    [
        ("XTRIM s MAXLEN 1 KEEPREF", 3, ["XTRIM s MAXLEN 1"]),
        ("XTRIM s MAXLEN 1 DELREF", 3, ["XACK s g 1-1 3-1", "XTRIM s MAXLEN 1"]),
        ("XTRIM s MAXLEN 1 ACKED", 2, ["XDEL s 2-1 4-1"]),
        ("XTRIM s ACKED MINID 4", 1, ["XDEL s 2-1"]),
    ],
)
def test_xtrim_with_a_reference_policy(request_: str, removed: int, expected: list[str]) -> None:
    local = read_by("g")
    local.call("XACK", "s", "g", "2-1", "4-1")
    local.written.clear()
    assert local.call(*request_.split()) == removed
    assert propagated(local) == expected
    assert local.events == [(b"s", b"xtrim", removed)]
    has_gap = expected[-1].startswith("XDEL")
    assert (local.call("XINFO", "STREAM", "s")[b"max-deleted-entry-id"] != b"0-0") == has_gap


def test_xadd_trims_with_a_reference_policy() -> None:
    local = read_by("g")
    local.call("XACK", "s", "g", "2-1")
    local.written.clear()
    run(local, "XADD s NOMKSTREAM ACKED MAXLEN ~ 4 LIMIT 100 5-* f v")
    run(local, "XADD s KEEPREF MAXLEN ~ 1 LIMIT 100 6-1 f v")
    run(local, "XADD s DELREF 7-1 f v")
    assert propagated(local) == ["XADD s 5-0 f v", "XADD s MAXLEN = 6 6-1 f v", "XADD s 7-1 f v"]
    run(local, "XADD s ACKED MINID 4 8-1 f v")
    assert propagated(local)[3:] == ["XADD s 8-1 f v", "XDEL s 2-1"]
