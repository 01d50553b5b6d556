"""Tests the replication backlog, which stores the tail of the stream and is addressed by offset."""

from __future__ import annotations

import sys
import tracemalloc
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


def test_a_huge_value_is_not_copied_and_not_kept_alive_by_its_tail() -> None:
    backlog, value = Backlog(1 << 20, 1), bytes(range(251)) * 40_000
    backlog.append(b"head")
    references = sys.getrefcount(value)
    tracemalloc.start()
    try:
        backlog.append(value)
        assert tracemalloc.get_traced_memory()[1] < len(value) // 4
    finally:
        tracemalloc.stop()
    assert type(backlog.read_block(3 * BLOCK_BYTES)) is bytes
    assert backlog.since(1) == b"head" + value
    backlog.trim(backlog.next_offset)
    assert sys.getrefcount(value) == references
    assert backlog.since(backlog.first_offset) == value[-(1 << 20) :]
