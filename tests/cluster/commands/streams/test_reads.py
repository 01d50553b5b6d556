"""Tests blocking and propagation of XREAD and XREADGROUP. tests/parity checks their replies."""

from __future__ import annotations

import pytest

from starling.cluster.spec.command import COMMANDS
from starling.protocol.resp.types import LATER, NULL_ARRAY, ErrorReply, Reply
from tests.cluster.commands.preparing import prepared
from tests.support.engine_harness import Client, EngineHarness
from tests.support.local import NOW_MS

ENTRY: Reply = [b"2-1", [b"f", b"v"]]
BLOCKING_READ = "XREAD BLOCK 0 STREAMS s $"
BLOCKING_GROUP_READ = "XREADGROUP GROUP g ann BLOCK 0 STREAMS s >"


def waiting(request: str) -> tuple[EngineHarness, Client]:
    """Returns a server and a client that is blocked on `request`. Stream "s" holds the entry 1-1, and its
    consumer group "g" has no new entries to read.
    """
    harness = EngineHarness()
    client = Client(harness)
    harness.call("XADD", "s", "1-1", "f", "v")
    harness.call("XGROUP", "CREATE", "s", "g", "$")
    assert client.call(*request.split()) is LATER
    return harness, client


@pytest.mark.parametrize("request_", [BLOCKING_READ, BLOCKING_GROUP_READ])
def test_a_new_entry_unblocks_the_client(request_: str) -> None:
    harness, client = waiting(request_)
    harness.call("XDEL", "s", "1-1")
    assert client.got == []
    harness.call("XADD", "s", "2-1", "f", "v")
    assert client.got == [[[b"s", [ENTRY]]]]


def test_each_entry_goes_to_one_blocked_consumer() -> None:
    harness, client = waiting(BLOCKING_GROUP_READ)
    second = Client(harness)
    second.call(*BLOCKING_GROUP_READ.replace("ann", "bob").split())
    harness.call("XADD", "s", "2-1", "f", "v")
    assert (len(client.got), second.got) == (1, [])
    harness.call("XADD", "s", "3-1", "f", "v")
    assert second.got == [[[b"s", [[b"3-1", [b"f", b"v"]]]]]]


def test_every_blocked_xread_client_gets_the_entry() -> None:
    harness, client = waiting(BLOCKING_READ)
    second = Client(harness)
    second.call(*BLOCKING_READ.split())
    harness.call("XADD", "s", "2-1", "f", "v")
    assert client.got == second.got == [[[b"s", [ENTRY]]]]


@pytest.mark.parametrize("request_", ["DEL s", "SET s x", "RENAME s t", "FLUSHALL"])
def test_removing_the_stream_unblocks_xreadgroup_with_an_error(request_: str) -> None:
    harness, client = waiting(BLOCKING_GROUP_READ)
    harness.call(*request_.split())
    [reply] = client.got
    assert isinstance(reply, ErrorReply)
    assert reply.startswith(b"WRONGTYPE" if request_.startswith("SET") else b"NOGROUP")


def test_xread_stays_blocked_when_the_stream_is_deleted() -> None:
    harness, client = waiting(BLOCKING_READ)
    harness.call("DEL", "s")
    harness.call("XADD", "s", "1-1", "f", "v")
    assert client.got == []
    harness.call("XADD", "s", "2-1", "f", "v")
    assert client.got == [[[b"s", [ENTRY]]]]


def test_a_blocked_read_times_out() -> None:
    harness, client = waiting("XREAD BLOCK 100 STREAMS s none $ $")
    harness.clock.now_ms += 101
    harness.engine.tick()
    assert client.got == [NULL_ARRAY]


def test_xread_does_not_block_in_a_transaction(harness: EngineHarness) -> None:
    harness.call("MULTI")
    harness.call("XREAD", "BLOCK", 0, "STREAMS", "s", "$")
    assert harness.call("EXEC") == [NULL_ARRAY]


def test_an_unblocked_xreadgroup_is_propagated_as_xclaim() -> None:
    harness, _client = waiting(BLOCKING_GROUP_READ)
    harness.feeds()
    harness.call("XADD", "s", "2-1", "f", "v")
    fed = harness.feeds()
    assert b"XADD" in fed and b"XCLAIM" in fed and b"XREADGROUP" not in fed


def test_deliveries_are_propagated_one_by_one() -> None:
    local = prepared("XADD s 1-1 f v", "XGROUP CREATE s g 0")
    local.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    claim = f"XCLAIM s g ann 0 1-1 TIME {NOW_MS} RETRYCOUNT 1 FORCE JUSTID LASTID 1-1"
    assert [b" ".join(argv).decode() for argv in local.written[1:-1]] == [
        "XGROUP CREATECONSUMER s g ann",
        claim,
        "XGROUP SETID s g 1-1 ENTRIESREAD 1",
    ]


def test_noack_is_propagated_as_xgroup_setid() -> None:
    local = prepared("XADD s 1-1 f v", "XGROUP CREATE s g 0")
    local.call("XREADGROUP", "GROUP", "g", "ann", "NOACK", "STREAMS", "s", ">")
    assert [b" ".join(argv) for argv in local.written] == [
        b"MULTI",
        b"XGROUP CREATECONSUMER s g ann",
        b"XGROUP SETID s g 1-1 ENTRIESREAD 1",
        b"EXEC",
    ]
    local.written.clear()
    assert local.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">") is NULL_ARRAY
    assert local.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", "0") == [[b"s", []]]
    assert local.written == []


@pytest.mark.parametrize(
    ("request_", "keys"),
    [
        ("XREAD STREAMS a b 0 0", "a b"),
        ("XREAD COUNT 1 BLOCK 5 STREAMS streams 0", "streams"),
        ("XREADGROUP GROUP streams streams NOACK STREAMS a >", "a"),
        ("XREAD STREAMS a b 0", ""),
        ("XREAD x STREAMS a 0", ""),
        ("XREAD COUNT 1 BLOCK", ""),
    ],
)
def test_key_extraction(request_: str, keys: str) -> None:
    argv = request_.encode().split()
    assert COMMANDS[argv[0].lower()].keys(argv) == keys.encode().split()
