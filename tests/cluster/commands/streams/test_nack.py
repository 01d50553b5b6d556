from __future__ import annotations

import pytest

from starling.protocol.resp.types import LATER, ErrorReply, Reply
from tests.cluster.commands.preparing import run
from tests.cluster.commands.streams.pending import delivered
from tests.support.engine_harness import Client, EngineHarness
from tests.support.local import Local

INT64_MAX = (1 << 63) - 1


def listed(local: Local) -> Reply:
    return local.call("XPENDING", "s", "g", "-", "+", 9)


def test_the_mode_sets_the_delivery_count() -> None:
    local = delivered()
    assert run(local, "XNACK s g SILENT IDS 2 1-1 9-9") == 1
    assert run(local, "XNACK s g fail IDS 1 2-1") == 1
    assert run(local, "XNACK s g FATAL IDS 1 3-1") == 1
    assert listed(local) == [[b"1-1", b"", -1, 0], [b"2-1", b"", -1, 1], [b"3-1", b"", -1, INT64_MAX]]
    assert local.call("XPENDING", "s", "g") == [3, b"1-1", b"3-1", []]
    assert local.call("XPENDING", "s", "g", "-", "+", 9, "ann") == []


def test_an_entry_released_again_is_claimed_last() -> None:
    local = delivered()
    run(local, "XNACK s g FAIL IDS 3 1-1 2-1 3-1")
    assert run(local, "XNACK s g SILENT IDS 1 1-1") == 1
    claimed = run(local, "XREADGROUP GROUP g bob COUNT 2 CLAIM 1000 STREAMS s >")
    now_ms = local.now_ms
    assert claimed == [[b"s", [[b"2-1", [b"f", b"v2"], now_ms, 1], [b"3-1", [b"f", b"v3"], now_ms, 1]]]]
    assert listed(local) == [[b"1-1", b"", -1, 0], [b"2-1", b"bob", 0, 2], [b"3-1", b"bob", 0, 2]]


def test_a_released_entry_can_be_claimed_immediately() -> None:
    local = delivered()
    run(local, "XNACK s g FAIL IDS 2 1-1 3-1")
    assert run(local, "XCLAIM s g bob 99999 1-1 2-1 JUSTID") == [b"1-1"]
    assert run(local, "XAUTOCLAIM s g bob 99999 0 JUSTID") == [b"0-0", [b"3-1"], []]
    assert run(local, "XNACK s g FATAL IDS 1 1-1") == 1
    assert run(local, "XCLAIM s g eve 0 1-1") == [[b"1-1", [b"f", b"v1"]]]
    assert local.call("XPENDING", "s", "g", "1-1", "1-1", 1) == [[b"1-1", b"eve", 0, INT64_MAX]]


def test_force_creates_an_unowned_pending_entry() -> None:
    local = delivered()
    local.call("XGROUP", "CREATE", "s", "h", 0)
    assert run(local, "XNACK s h FAIL FORCE IDS 2 1-1 9-9") == 1
    assert run(local, "XNACK s h FATAL IDS 1 2-1 RETRYCOUNT 7 FORCE") == 1
    assert local.call("XPENDING", "s", "h", "-", "+", 9) == [[b"1-1", b"", -1, 0], [b"2-1", b"", -1, 7]]


def test_xnack_neither_creates_nor_deletes_consumers() -> None:
    local = delivered()
    local.events.clear()
    run(local, "XNACK s g FAIL IDS 2 1-1 2-1")
    assert local.events == []
    assert local.call("XGROUP", "DELCONSUMER", "s", "g", "ann") == 1
    assert listed(local) == [[b"1-1", b"", -1, 1], [b"2-1", b"", -1, 1]]
    full = local.call("XINFO", "STREAM", "s", "FULL")
    assert isinstance(full, dict) and isinstance(full[b"groups"], list)
    [group] = full[b"groups"]
    assert isinstance(group, dict)
    assert (group[b"nacked-count"], group[b"consumers"]) == (2, [])
    assert group[b"pending"] == [[b"1-1", b"", 0, 1], [b"2-1", b"", 0, 1]]


def test_releasing_a_deleted_entry_removes_it_from_the_pending_list() -> None:
    local = delivered()
    local.call("XDEL", "s", "1-1")
    assert run(local, "XNACK s g FAIL IDS 2 1-1 2-1") == 2
    assert local.call("XPENDING", "s", "g") == [2, b"2-1", b"3-1", [[b"ann", b"1"]]]


def test_released_entries_survive_replication_copy_and_restore() -> None:
    local, replica = Local(), Local()
    delivered(local)
    local.call("XDEL", "s", "3-1")
    run(local, "XNACK s g FATAL IDS 3 2-1 3-1 1-1")
    for argv in local.written:
        replica.engine.apply(argv)
    payload = local.call("DUMP", "s")
    assert isinstance(payload, bytes)
    local.call("COPY", "s", "copy")
    restored = Local()
    restored.call("RESTORE", "s", 0, payload)
    local.call("RENAME", "copy", "s")
    for each in (local, replica, restored):
        assert listed(each) == [[b"1-1", b"", -1, INT64_MAX], [b"2-1", b"", -1, INT64_MAX]]
        assert each.call("XINFO", "CONSUMERS", "s", "g") != []
        claimed = run(each, "XREADGROUP GROUP g bob COUNT 1 CLAIM 0 STREAMS s >")
        assert isinstance(claimed, list) and b"2-1" in str(claimed).encode()


def test_a_released_entry_unblocks_a_claiming_client(harness: EngineHarness) -> None:
    waiting = Client(harness)
    harness.call("XADD", "s", "1-1", "f", "v")
    harness.call("XGROUP", "CREATE", "s", "g", 0)
    harness.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    assert run(waiting, "XREADGROUP GROUP g bob BLOCK 0 CLAIM 60000 STREAMS s >") is LATER
    run(harness, "XNACK s g FAIL IDS 1 1-1")
    [reply] = waiting.got
    assert reply == [[b"s", [[b"1-1", [b"f", b"v"], harness.clock.now_ms, 1]]]]


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        ("XNACK none g FAIL IDS 1 1-1", "NOGROUP No such key 'none' or consumer group 'g'"),
        ("XNACK s none FAIL IDS 1 1-1", "NOGROUP No such key 's' or consumer group 'none'"),
        ("XNACK s g x IDS 1 1-1", "ERR mode must be SILENT, FAIL, or FATAL"),
        ("XNACK s g FAIL FATAL IDS 1 1-1", "ERR Unrecognized XNACK option 'FATAL'"),
        ("XNACK s g FAIL IDS 1 1-1 RETRYCOUNT", "ERR Unrecognized XNACK option 'RETRYCOUNT'"),
        ("XNACK s g FAIL FORCE RETRYCOUNT 5", "ERR syntax error, expected IDS keyword"),
        ("XNACK s g FAIL IDS 0 1-1", "ERR numids must be a positive integer"),
        ("XNACK s g FAIL IDS 2 1-1", "ERR number of IDs doesn't match numids"),
        ("XNACK s g FAIL IDS 1 x", "ERR Invalid stream ID specified as stream command argument"),
        ("XNACK s g FAIL IDS 1 1-1 RETRYCOUNT x", "ERR value is not an integer or out of range"),
        ("XNACK s g FAIL IDS 1 1-1 RETRYCOUNT -1", "ERR Invalid RETRYCOUNT value, must be >= 0"),
    ],
)
def test_invalid_arguments_are_rejected(request_: str, error: str) -> None:
    reply = delivered().call(*request_.split())
    assert isinstance(reply, ErrorReply) and reply == error.encode()
