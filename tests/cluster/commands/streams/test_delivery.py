"""What XREADGROUP claims for its consumer of what others have left. The rest is in test_reads.py."""

from __future__ import annotations

from starling.protocol.resp.types import LATER, NULL_ARRAY, Reply
from tests.support.engine_harness import Client, EngineHarness
from tests.support.local import NOW_MS, Local

CONTENT: Reply = [b"f", b"v"]
WAITS = "XREADGROUP GROUP g bob BLOCK 0 CLAIM 1000 STREAMS s >"


def left() -> Local:
    """Ann has had 2-1 for two minutes and 1-1 for one; 3-1 is new."""
    local = Local()
    for at in (1, 2, 3):
        local.call("XADD", "s", f"{at}-1", "f", "v")
    local.call("XGROUP", "CREATE", "s", "g", 0)
    local.call("XREADGROUP", "GROUP", "g", "ann", "COUNT", 2, "STREAMS", "s", ">")
    local.now_ms += 60_000
    local.call("XCLAIM", "s", "g", "ann", 0, "1-1", "JUSTID")
    local.now_ms += 60_000
    local.written.clear()
    return local


def claim(local: Local, options: str, id_: str = ">") -> Reply:
    return local.call("XREADGROUP", "GROUP", "g", "bob", *options.split(), "STREAMS", "s", id_)


def test_what_was_left_comes_before_what_is_new() -> None:
    local = left()
    assert claim(local, "CLAIM 60000") == [
        [b"s", [[b"2-1", CONTENT, 120_000, 1], [b"1-1", CONTENT, 60_000, 1], [b"3-1", CONTENT, 0, 0]]]
    ]
    head, rest = "XCLAIM s g bob 0", f"TIME {NOW_MS + 120_000} RETRYCOUNT"
    assert [b" ".join(argv).decode() for argv in local.written[1:-1]] == [
        f"{head} 2-1 {rest} 2 FORCE JUSTID LASTID 2-1",
        f"{head} 1-1 {rest} 2 FORCE JUSTID LASTID 2-1",
        f"{head} 3-1 {rest} 1 FORCE JUSTID LASTID 3-1",
    ]


def test_only_what_has_been_idle_for_so_long() -> None:
    local = left()
    assert claim(local, "CLAIM 60001 COUNT 1") == [[b"s", [[b"2-1", CONTENT, 120_000, 1]]]]
    assert claim(local, "CLAIM 60001 NOACK") == [[b"s", [[b"3-1", CONTENT, 0, 0]]]]
    assert claim(local, "CLAIM 60001") is NULL_ARRAY
    assert local.call("XPENDING", "s", "g") == [2, b"1-1", b"2-1", [[b"ann", b"1"], [b"bob", b"1"]]]


def test_what_is_gone_from_the_stream_cannot_be_claimed() -> None:
    local = left()
    local.call("XDEL", "s", "2-1", "3-1")
    assert claim(local, "CLAIM 0") == [[b"s", [[b"1-1", CONTENT, 60_000, 1]]]]


def test_the_history_has_nothing_to_do_with_it() -> None:
    local = left()
    assert claim(local, "CLAIM 0", "0") == [[b"s", []]]


def test_who_waits_is_given_what_has_been_idle_for_long_enough_meanwhile() -> None:
    harness = EngineHarness()
    waiting = Client(harness)
    harness.call("XADD", "s", "1-1", "f", "v")
    harness.call("XGROUP", "CREATE", "s", "g", 0)
    harness.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    assert waiting.call(*WAITS.split()) is LATER
    harness.clock.now_ms += 999
    harness.engine.tick()
    harness.call("XCLAIM", "s", "g", "eve", 0, "1-1")
    harness.clock.now_ms += 999
    harness.engine.tick()
    assert waiting.got == []
    harness.clock.now_ms += 1
    harness.engine.tick()
    assert waiting.got == [[[b"s", [[b"1-1", CONTENT, 1000, 2]]]]]


def test_a_new_entry_ends_the_wait_too() -> None:
    harness = EngineHarness()
    waiting = Client(harness)
    harness.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
    assert waiting.call(*WAITS.split()) is LATER
    harness.call("XADD", "s", "1-1", "f", "v")
    assert waiting.got == [[[b"s", [[b"1-1", CONTENT, 0, 0]]]]]


def test_what_is_left_can_be_claimed_in_a_group_that_is_at_the_highest_id() -> None:
    local = Local()
    local.call("XADD", "s", "1-1", "f", "v")
    local.call("XGROUP", "CREATE", "s", "g", 0)
    local.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    local.call("XGROUP", "SETID", "s", "g", f"{2**64 - 1}-{2**64 - 1}")
    reply = local.call("XREADGROUP", "GROUP", "g", "bob", "CLAIM", 0, "STREAMS", "s", ">")
    assert reply == [[b"s", [[b"1-1", [b"f", b"v"], 0, 1]]]]
