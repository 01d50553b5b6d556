from __future__ import annotations

from starling.cluster.engine.held_replies import (
    READ_TIMEOUT_ERROR,
    WRITE_TIMEOUT_ERROR,
    AckRequirement,
    HeldReplies,
)


def write(offset: int, deadline_ms: int = 100) -> AckRequirement:
    return AckRequirement(offset, 0, deadline_ms, writes=True)


def read(offset: int, request_ms: int = 0, deadline_ms: int = 100) -> AckRequirement:
    return AckRequirement(offset, request_ms, deadline_ms, writes=False)


def test_replies_are_released_in_order() -> None:
    held = HeldReplies()
    held.add(b"1", write(10))
    held.add(b"2", None)
    held.add(b"3", write(20))
    assert held.take(9, 9, 0, 0) == b""
    assert held.size_bytes == 3
    assert held.take(10, 10, 0, 0) == b"12"
    assert held.take(20, 20, 0, 0) == b"3"
    assert held.size_bytes == 0


def test_a_write_needs_enough_replicas_but_a_read_only_the_in_sync_ones() -> None:
    held = HeldReplies()
    held.add(b"read", read(10))
    held.add(b"write", write(10))
    assert held.take(-1, 10, 0, 0) == b"read"
    assert held.take(-1, 10, 0, 0) == b""


def test_a_read_waits_for_a_lease_that_covers_it() -> None:
    held = HeldReplies()
    held.add(b"read", read(0, request_ms=50))
    assert held.take(10, 10, 49, 60) == b""
    assert held.take(10, 10, 50, 60) == b"read"


def test_a_reply_past_its_deadline_becomes_an_error() -> None:
    held = HeldReplies()
    held.add(b"write", write(10))
    held.add(b"read", read(10))
    held.add(b"more", write(10, deadline_ms=200))
    assert held.take(-1, -1, 0, 100) == WRITE_TIMEOUT_ERROR + READ_TIMEOUT_ERROR
    assert held.take(10, 10, 0, 100) == b"more"
