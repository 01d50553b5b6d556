"""Tests the blocking sorted set commands. tests/parity checks the order of served clients against Redis."""

from __future__ import annotations

from starling.protocol.resp.types import LATER
from tests.support.engine_harness import Client, EngineHarness


def test_a_non_empty_sorted_set_is_popped_immediately_and_propagated_as_a_plain_pop() -> None:
    harness = EngineHarness()
    harness.feeds()
    harness.call("ZADD", "k", 1, "a", 2, "b", 3, "c")
    harness.feeds()
    assert harness.call("BZPOPMAX", "none", "k", 0) == [b"k", b"c", 3.0]
    assert b"$7\r\nZPOPMAX\r\n$1\r\nk\r\n" in harness.feeds()
    assert harness.call("BZMPOP", 0, 1, "k", "MIN", "COUNT", 9) == [b"k", [[b"a", 1.0], [b"b", 2.0]]]
    assert b"$7\r\nZPOPMIN\r\n$1\r\nk\r\n$1\r\n2\r\n" in harness.feeds()


def test_a_list_does_not_unblock_a_sorted_set_client(harness: EngineHarness) -> None:
    waiting = Client(harness)
    assert waiting.call("BZPOPMIN", "k", 0) is LATER
    harness.call("RPUSH", "k", "1")
    assert waiting.got == []
    harness.call("DEL", "k")
    harness.call("ZADD", "k", "1.5", "m")
    assert waiting.got == [[b"k", b"m", 1.5]]
