"""Tests the breakdown of memory overhead for INFO memory and MEMORY STATS."""

from __future__ import annotations

import sys

import pytest

from starling.cluster.replication.backlog import BLOCK_OVERHEAD_SHARE
from starling.cluster.replication.primary import ONLINE, Replica
from starling.cluster.server.overhead import Overhead
from starling.cluster.session.session import SESSION_BYTES
from starling.protocol.resp.primitives import encode_command
from tests.support.local import NOW_MS, Local

SIZE_BYTES = 16384


def test_stream_bytes_beyond_the_backlog_size_are_attributed_to_replicas(local: Local) -> None:
    local.options.repl_backlog_size = SIZE_BYTES
    replication = local.replication
    assert Overhead(local.server).backlog == Overhead(local.server).replicas == 0
    behind, ahead = (Replica(number, "", unsent_bytes=lambda: 100) for number in (1, 2))
    for replica in (behind, ahead):
        local.server.primary_side.attach(replica, NOW_MS)
        replica.state, replica.next_offset = ONLINE, replication.offset + 1
    for _ in range(4):
        replication.feed_verbatim(b"x" * 10_000, has_replicas=True)
        replication.flush_outgoing()
    found = Overhead(local.server)
    assert (found.backlog, found.replicas) == (SIZE_BYTES, 40_000 - SIZE_BYTES + 100)
    assert local.server.waiting_bytes() == found.replicas + found.replicas // BLOCK_OVERHEAD_SHARE
    behind.next_offset = ahead.next_offset = replication.offset + 1
    local.server.primary_side.trim_backlog()
    assert Overhead(local.server).replicas == 100


@pytest.mark.no_shadow("reads the AOF buffer")
def test_the_total_is_the_sum_of_the_parts(local: Local) -> None:
    local.server.aof_buffer.is_open = True
    local.call("SET", "key", "value", "PX", 1000)
    found = Overhead(local.server)
    assert found.clients == local.session.memory_bytes() > SESSION_BYTES
    pending = local.server.aof_buffer.pending
    assert found.append_only == sys.getsizeof(pending) > len(pending) > len(encode_command([b"SET", b"key"]))
    assert found.tables > 0
    assert found.total == found.clients + found.append_only + found.tables
