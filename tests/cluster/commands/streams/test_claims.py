from __future__ import annotations

from tests.cluster.commands.streams.pending import delivered
from tests.support.local import NOW_MS, Local


def with_pending_entries() -> Local:
    """Returns a node where consumer "ann" has had entries 1-1 to 3-1 pending for one minute."""
    local = delivered()
    local.call("XGROUP", "CREATECONSUMER", "s", "g", "bob")
    local.now_ms += 60_000
    local.written.clear()
    local.events.clear()
    return local


def claim(owner: str, id_: str, at_ms: int, count: int, last: str = "3-1") -> list[bytes]:
    text = f"XCLAIM s g {owner} 0 {id_} TIME {at_ms} RETRYCOUNT {count} FORCE JUSTID LASTID {last}"
    return text.encode().split()


def test_xpending_summary_and_extended_forms() -> None:
    local = with_pending_entries()
    assert local.call("XPENDING", "s", "g") == [3, b"1-1", b"3-1", [[b"ann", b"3"]]]
    assert local.call("XPENDING", "s", "g", "(1-1", "+", 1) == [[b"2-1", b"ann", 60_000, 1]]
    assert local.call("XPENDING", "s", "g", "IDLE", 60_001, "-", "+", 9) == []
    assert local.call("XPENDING", "s", "g", "-", "+", 9, "nobody") == []


def test_xclaim_is_propagated_with_its_resulting_state() -> None:
    local = with_pending_entries()
    assert local.call("XCLAIM", "s", "g", "bob", 60_000, "2-1", "9-9") == [[b"2-1", [b"f", b"v2"]]]
    assert local.written == [claim("bob", "2-1", NOW_MS + 60_000, 2)]
    assert local.events == []


def test_recently_delivered_entries_are_not_claimed() -> None:
    local = with_pending_entries()
    assert local.call("XCLAIM", "s", "g", "bob", 60_001, "2-1", "LASTID", "5-1") == []
    assert local.written == [b"XGROUP SETID s g 5-1 ENTRIESREAD 3".split()]


def test_claiming_nothing_creates_the_consumer_on_replicas_too() -> None:
    local = with_pending_entries()
    local.call("XCLAIM", "s", "g", "eve", 60_001, "2-1")
    local.call("XAUTOCLAIM", "s", "g", "joe", 60_001, 0)
    assert local.written == [
        b"XGROUP CREATECONSUMER s g eve".split(),
        b"XGROUP CREATECONSUMER s g joe".split(),
    ]
    assert local.events == [(b"s", b"xgroup-createconsumer", 1)] * 2


def test_force_makes_an_existing_entry_pending() -> None:
    local = with_pending_entries()
    local.call("XACK", "s", "g", "1-1")
    local.written.clear()
    assert local.call("XCLAIM", "s", "g", "bob", 99, "1-1", "8-8", "FORCE", "JUSTID", "IDLE", 7) == [b"1-1"]
    assert local.written == [claim("bob", "1-1", NOW_MS + 60_000 - 7, 1)]


def test_a_future_delivery_time_is_clamped_to_now() -> None:
    local = with_pending_entries()
    local.call("XCLAIM", "s", "g", "ann", 0, "1-1", "TIME", NOW_MS * 2, "RETRYCOUNT", 7)
    assert local.call("XPENDING", "s", "g", "1", "1", 1) == [[b"1-1", b"ann", 0, 7]]


def test_claiming_a_deleted_entry_removes_it_from_the_pending_list() -> None:
    local = with_pending_entries()
    local.call("XDEL", "s", "1-1", "2-1")
    local.written.clear()
    assert local.call("XCLAIM", "s", "g", "bob", 0, "1-1") == []
    assert local.call("XAUTOCLAIM", "s", "g", "bob", 0, 0, "JUSTID") == [b"0-0", [b"3-1"], [b"2-1"]]
    # Skip the MULTI and EXEC that wrap several commands propagated by one request.
    assert [argv for argv in local.written if len(argv) > 1] == [
        claim("ann", "1-1", NOW_MS, 1),
        claim("ann", "2-1", NOW_MS, 1),
        claim("bob", "3-1", NOW_MS + 60_000, 1),
    ]


def test_xautoclaim_resumes_from_its_cursor() -> None:
    local = with_pending_entries()
    reply = local.call("XAUTOCLAIM", "s", "g", "bob", 60_000, "-", "COUNT", 2, "JUSTID")
    assert reply == [b"3-1", [b"1-1", b"2-1"], []]
    assert local.call("XAUTOCLAIM", "s", "g", "bob", 60_000, "3-1", "COUNT", 2, "JUSTID") == [
        b"0-0",
        [b"3-1"],
        [],
    ]


def test_a_replica_has_the_same_pending_entries() -> None:
    primary, replica = Local(), Local()
    for request in (
        "XADD s 1-1 f v", "XADD s 2-1 f v", "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g ann COUNT 1 STREAMS s >", "XREADGROUP GROUP g bob STREAMS s >",
        "XDEL s 2-1", "XCLAIM s g eve 0 1-1", "XAUTOCLAIM s g ann 0 2",
    ):  # fmt: skip
        primary.call(*request.split())
    for argv in primary.written:
        replica.engine.apply(argv)
    request_ = ("XPENDING", "s", "g", "-", "+", 9)
    assert primary.call(*request_) == replica.call(*request_) == [[b"1-1", b"eve", 0, 2]]


def test_a_claim_without_name_or_time_is_not_copied_as_a_release() -> None:
    local, replica = with_pending_entries(), with_pending_entries()
    local.call("XCLAIM", "s", "g", "", 0, "1-1", "TIME", 0)
    for argv in local.written:
        replica.engine.apply(argv)
    local.call("RESTORE", "restored", 0, local.call("DUMP", "s"))
    for node, key in ((local, "s"), (replica, "s"), (local, "restored")):
        assert node.call("XGROUP", "DELCONSUMER", key, "g", "") == 1
