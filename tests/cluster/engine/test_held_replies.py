from __future__ import annotations

from starling.cluster.engine.held_replies import (
    READ_TIMEOUT_ERROR,
    REPLY_OVERHEAD_BYTES,
    WRITE_TIMEOUT_ERROR,
    AckRequirement,
    HeldReplies,
)
from starling.protocol.resp.large_bulks import References


def write(offset: int, deadline_ms: int = 100) -> AckRequirement:
    return AckRequirement(offset, 0, deadline_ms, writes=True)


def read(offset: int, request_ms: int = 0, deadline_ms: int = 100) -> AckRequirement:
    return AckRequirement(offset, request_ms, deadline_ms, writes=False)


def test_replies_are_released_in_order() -> None:
    held = HeldReplies()
    held.add(b"1", write(10), References())
    held.add(b"2", None, References())
    held.add(b"3", write(20), References())
    assert held.take(9, 9, 0, 0, References()) == b""
    assert held.size_bytes == 3 + 3 * REPLY_OVERHEAD_BYTES
    assert held.take(10, 10, 0, 0, References()) == b"12"
    assert held.take(20, 20, 0, 0, References()) == b"3"
    assert held.size_bytes == 0


def test_a_write_needs_enough_replicas_but_a_read_only_the_in_sync_ones() -> None:
    held = HeldReplies()
    held.add(b"read", read(10), References())
    held.add(b"write", write(10), References())
    assert held.take(-1, 10, 0, 0, References()) == b"read"
    assert held.take(-1, 10, 0, 0, References()) == b""


def test_a_read_waits_for_a_lease_that_covers_it() -> None:
    held = HeldReplies()
    held.add(b"read", read(0, request_ms=50), References())
    assert held.take(10, 10, 49, 60, References()) == b""
    assert held.take(10, 10, 50, 60, References()) == b"read"


def test_a_reply_past_its_deadline_becomes_an_error() -> None:
    held = HeldReplies()
    held.add(b"write", write(10), References())
    held.add(b"read", read(10), References())
    held.add(b"more", write(10, deadline_ms=200), References())
    assert held.take(-1, -1, 0, 100, References()) == WRITE_TIMEOUT_ERROR + READ_TIMEOUT_ERROR
    assert held.take(10, 10, 0, 100, References()) == b"more"


def test_large_strings_are_released_or_dropped_with_their_replies() -> None:
    held, released = HeldReplies(), References()
    for requirement, value in ((write(10), b"late"), (None, b"sent")):
        references = References()
        references.add(1, value)
        held.add(b"<>", requirement, references)
    assert held.size_bytes == 12 + 2 * REPLY_OVERHEAD_BYTES
    out = held.take(0, 0, 0, 100, released)
    assert b"".join(released.take_pieces(out)) == WRITE_TIMEOUT_ERROR + b"<sent>"
    assert held.size_bytes == 0
