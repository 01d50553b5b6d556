"""Tests the blocking list commands. tests/parity checks the order of served clients against Redis."""

from __future__ import annotations

from starling.protocol.resp.types import LATER
from tests.support.engine_harness import Client, EngineHarness


def test_a_non_empty_list_is_popped_immediately_and_propagated_as_a_plain_pop(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("RPUSH", "k", "1", "2", "3", "4")
    harness.feeds()
    assert harness.call("BRPOP", "none", "k", 0) == [b"k", b"4"]
    assert b"$4\r\nRPOP\r\n$1\r\nk\r\n" in harness.feeds()
    assert harness.call("BLMPOP", 0, 2, "none", "k", "LEFT", "COUNT", 2) == [b"k", [b"1", b"2"]]
    assert b"$4\r\nLPOP\r\n$1\r\nk\r\n$1\r\n2\r\n" in harness.feeds()
    assert harness.call("BRPOPLPUSH", "k", "d", 0) == b"3"
    assert b"RPOPLPUSH" in harness.feeds()


def test_a_moved_element_unblocks_a_client_on_the_destination(harness: EngineHarness) -> None:
    last, between = Client(harness), Client(harness)
    assert last.call("BLPOP", "b", 0) is LATER
    assert between.call("BLMOVE", "a", "b", "LEFT", "LEFT", 0) is LATER
    harness.call("RPUSH", "a", "x")
    assert between.got == [b"x"]
    assert last.got == [[b"b", b"x"]]
    assert harness.call("EXISTS", "a", "b") == 0
