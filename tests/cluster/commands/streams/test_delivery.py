"""Tests the CLAIM option of XREADGROUP. test_reads.py covers the rest of the command."""

from __future__ import annotations

from starling.protocol.resp.types import LATER, NULL_ARRAY, Reply
from tests.support.engine_harness import Client, EngineHarness
from tests.support.local import NOW_MS, Local

CONTENT: Reply = [b"f", b"v"]
BLOCKING_READ = "XREADGROUP GROUP g bob BLOCK 0 CLAIM 1000 STREAMS s >"


def with_idle_entries() -> Local:
    """Returns a node with a stream in which consumer "ann" has had entry 2-1 pending for two minutes and 1-1
    for one minute. Entry 3-1 is undelivered.
    """
    local = Local()
    for n in (1, 2, 3):
        local.call("XADD", "s", f"{n}-1", "f", "v")
    local.call("XGROUP", "CREATE", "s", "g", 0)
    local.call("XREADGROUP", "GROUP", "g", "ann", "COUNT", 2, "STREAMS", "s", ">")
    local.now_ms += 60_000
    local.call("XCLAIM", "s", "g", "ann", 0, "1-1", "JUSTID")
    local.now_ms += 60_000
    local.written.clear()
    return local


def claim(local: Local, options: str, id_: str = ">") -> Reply:
    return local.call("XREADGROUP", "GROUP", "g", "bob", *options.split(), "STREAMS", "s", id_)


def test_claimed_entries_come_before_new_ones() -> None:
    local = with_idle_entries()
    assert claim(local, "CLAIM 60000") == [
        [b"s", [[b"2-1", CONTENT, 120_000, 1], [b"1-1", CONTENT, 60_000, 1], [b"3-1", CONTENT, 0, 0]]]
    ]
    head, rest = "XCLAIM s g bob 0", f"TIME {NOW_MS + 120_000} RETRYCOUNT"
    assert [b" ".join(argv).decode() for argv in local.written[1:-1]] == [
        "XGROUP CREATECONSUMER s g bob",
        f"{head} 2-1 {rest} 2 FORCE JUSTID LASTID 2-1",
        f"{head} 1-1 {rest} 2 FORCE JUSTID LASTID 2-1",
        f"{head} 3-1 {rest} 1 FORCE JUSTID LASTID 3-1",
        "XGROUP SETID s g 3-1 ENTRIESREAD 3",
    ]


def test_only_entries_idle_long_enough_are_claimed() -> None:
    local = with_idle_entries()
    assert claim(local, "CLAIM 60001 COUNT 1") == [[b"s", [[b"2-1", CONTENT, 120_000, 1]]]]
    assert claim(local, "CLAIM 60001 NOACK") == [[b"s", [[b"3-1", CONTENT, 0, 0]]]]
    assert claim(local, "CLAIM 60001") is NULL_ARRAY
    assert local.call("XPENDING", "s", "g") == [2, b"1-1", b"2-1", [[b"ann", b"1"], [b"bob", b"1"]]]


def test_deleted_entries_cannot_be_claimed() -> None:
    local = with_idle_entries()
    local.call("XDEL", "s", "2-1", "3-1")
    assert claim(local, "CLAIM 0") == [[b"s", [[b"1-1", CONTENT, 60_000, 1]]]]


def test_claim_is_ignored_when_reading_history() -> None:
    local = with_idle_entries()
    assert claim(local, "CLAIM 0", "0") == [[b"s", []]]


def test_a_blocked_client_claims_an_entry_once_it_is_idle_long_enough(harness: EngineHarness) -> None:
    waiting = Client(harness)
    harness.call("XADD", "s", "1-1", "f", "v")
    harness.call("XGROUP", "CREATE", "s", "g", 0)
    harness.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    assert waiting.call(*BLOCKING_READ.split()) is LATER
    harness.clock.now_ms += 999
    harness.engine.tick()
    harness.call("XCLAIM", "s", "g", "eve", 0, "1-1")
    harness.clock.now_ms += 999
    harness.engine.tick()
    assert waiting.got == []
    harness.clock.now_ms += 1
    harness.engine.tick()
    assert waiting.got == [[[b"s", [[b"1-1", CONTENT, 1000, 2]]]]]


def test_a_new_entry_also_unblocks_a_claiming_client(harness: EngineHarness) -> None:
    waiting = Client(harness)
    harness.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
    assert waiting.call(*BLOCKING_READ.split()) is LATER
    harness.call("XADD", "s", "1-1", "f", "v")
    assert waiting.got == [[[b"s", [[b"1-1", CONTENT, 0, 0]]]]]


def test_claim_works_when_the_group_is_at_the_maximum_id(local: Local) -> None:
    local.call("XADD", "s", "1-1", "f", "v")
    local.call("XGROUP", "CREATE", "s", "g", 0)
    local.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    local.call("XGROUP", "SETID", "s", "g", f"{2**64 - 1}-{2**64 - 1}")
    reply = local.call("XREADGROUP", "GROUP", "g", "bob", "CLAIM", 0, "STREAMS", "s", ">")
    assert reply == [[b"s", [[b"1-1", [b"f", b"v"], 0, 1]]]]


def test_reading_history_propagates_the_delivery_time_and_count() -> None:
    local = with_idle_entries()
    local.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", "1-1")
    expected = f"XCLAIM s g ann 0 2-1 TIME {local.now_ms} RETRYCOUNT 2 FORCE JUSTID LASTID 2-1"
    assert local.written == [expected.encode().split()]
