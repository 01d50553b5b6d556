"""Tests what replicas and the AOF make of a RESTORE."""

from __future__ import annotations

import pytest

from starling.cluster.replication.primary import Replica
from starling.cluster.session.session import Kind
from starling.protocol.rdb import versions
from tests.cluster.store.payloads import stream
from tests.support.local import Local


def payload(command: str, rdb_format: str, size: int = 16378) -> bytes:
    local = Local()
    local.call("CONFIG", "SET", "rdb-format", rdb_format)
    local.call(*command.split(), b"x" * size)
    return local.call("DUMP", "k")


@pytest.mark.parametrize("ttl_ms", [0, 5000])
@pytest.mark.parametrize(("source", "reader"), [("redis-8.8", "redis-7.0"), ("redis-7.0", "valkey-9")])
def test_a_stream_is_propagated_with_the_backlens_of_the_replica(source, reader, ttl_ms, local):
    local.server.primary_side.replicas.append(Replica(1, "127.0.0.1", rdb_version=versions.BY_NAME[reader]))
    assert local.call("RESTORE", "k", ttl_ms, payload("XADD k 1 f", source)) == b"OK"
    assert local.written[-1][3] == payload("XADD k 1 f", reader)


def test_a_damaged_stream_that_another_node_holds_is_repaired():
    local, damaged = Local(), stream([1, 5], [3, 7])
    assert local.call("RESTORE-ASKING", "migrated", 0, damaged) == b"OK"
    local.session.kind = Kind.PRIMARY
    assert local.call("RESTORE", "replicated", 0, damaged) == b"OK"


@pytest.mark.parametrize("command", ["SET k", "SADD k", "HSET k f", "XADD k 1 f"])
@pytest.mark.parametrize("source", ["redis-7.4", "redis-8.8", "valkey-9"])
@pytest.mark.parametrize("has_replica", [False, True])
def test_a_newer_payload_is_propagated_in_the_format_of_redis_7_0(command, source, has_replica, local):
    if has_replica:
        local.server.primary_side.replicas.append(Replica(1, "127.0.0.1"))
    assert local.call("RESTORE", "k", 0, payload(command, source, 5)) == b"OK"
    assert local.written[-1][3] == payload(command, "redis-7.0", 5)
