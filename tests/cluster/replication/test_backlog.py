"""Tests the replication backlog, which stores the tail of the stream and is addressed by offset."""

from __future__ import annotations

from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.replication import backlog as module
from starling.cluster.replication.backlog import BLOCK_BYTES, Backlog


@given(st.integers(16, 64), st.lists(st.binary(max_size=40), max_size=20), st.integers(0, 200))
def test_the_backlog_holds_the_tail_of_the_appended_data(size: int, parts: list[bytes], needed: int) -> None:
    with patch.object(module, "BLOCK_BYTES", 8):
        backlog, whole = Backlog(size, 101), b""
        for part in parts:
            backlog.append(part)
            whole += part
            backlog.trim(101 + needed)
        assert backlog.next_offset == 101 + len(whole)
        assert len(backlog) == min(len(whole), max(size, len(whole) - needed))
        for offset in range(backlog.first_offset, backlog.next_offset + 1):
            assert backlog.covers(offset)
            assert backlog.since(offset) == whole[offset - 101 :]
    assert not backlog.covers(backlog.first_offset - 1)
    assert not backlog.covers(backlog.next_offset + 1)


def test_a_full_block_is_returned_without_copying() -> None:
    backlog = Backlog(10 * BLOCK_BYTES, 1)
    backlog.append(b"x" * (BLOCK_BYTES + 5))
    assert backlog.read_block(1) is backlog.read_block(1)
    assert backlog.read_block(1 + BLOCK_BYTES) == b"xxxxx"
