"""Tests the memory and output limits of replicas that fall behind, on both Starling and redis-server."""

from __future__ import annotations

import contextlib

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.support.raw_replica import RawReplica
from tests.support.server_process import ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity
MEGABYTE = 1 << 20


def write(server: ServerProcess, key: bytes, count: int, value_bytes: int) -> None:
    """Sends `count` SETs of one key as a pipeline."""
    replies = server.client.many(encode_command([b"SET", key, b"x" * value_bytes]) * count, count)
    assert replies == [b"+OK\r\n"] * count


def memory(server: ServerProcess, name: str) -> int:
    return int(server.info("memory", name))


@pytest.mark.parametrize("replicas", [1, 3])
def test_replica_buffers_cause_no_eviction(server: ServerProcess, replicas: int) -> None:
    for number in range(100):
        server.ok("SET", f"key{number}", "x" * 20_000)
    with contextlib.ExitStack() as stack:
        for _ in range(replicas):
            stack.enter_context(contextlib.closing(RawReplica(server)))
        limit = memory(server, "used_memory") + 5_000_000
        server.ok("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", limit)
        write(server, b"key1", 1000, 20_000)
        assert server.do("DBSIZE") == b":100\r\n"
        assert server.info("stats", "evicted_keys") == "0"
        # All replicas share one copy of the pending stream.
        assert 10 * MEGABYTE < memory(server, "mem_not_counted_for_evict") < 21 * MEGABYTE
        assert memory(server, "used_memory") < limit + 21 * MEGABYTE
    until("it to be given back", lambda: memory(server, "used_memory") < limit)
    assert memory(server, "mem_not_counted_for_evict") < MEGABYTE


def test_a_replica_that_comes_back_may_be_sent_the_whole_backlog(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "repl-backlog-size", 16 * MEGABYTE)
    server.ok("CONFIG", "SET", "client-output-buffer-limit", "replica 512kb 0 0")
    RawReplica(server).close()
    server.wait_for("replication", "connected_slaves", "0")
    left_at = int(server.info("replication", "master_repl_offset"))
    write(server, b"key", 600, 20_000)
    server.ok("SET", "last", "the end")
    with contextlib.closing(RawReplica(server, after=left_at)) as replica:
        replica.wait_for(b"the end")
    assert "overcoming of output buffer limits" not in server.log


def test_the_snapshot_does_not_count_toward_the_output_limit(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "repl-backlog-size", MEGABYTE)
    server.ok("CONFIG", "SET", "client-output-buffer-limit", "replica 1mb 512kb 0", "rdbcompression", "no")
    for number in range(20):
        server.ok("SET", f"key{number}", "x" * MEGABYTE)
    with contextlib.closing(RawReplica(server)) as replica:
        assert len(replica.copy) > 20 * MEGABYTE
    assert "overcoming of output buffer limits" not in server.log
