"""Tests that min-replicas-to-write is exact although accepted writes take the fast path."""

from __future__ import annotations

from starling.cluster.replication.primary import ONLINE, Replica
from starling.protocol.resp.types import OK
from tests.support.engine_harness import EngineHarness

REFUSED = b"NOREPLICAS Not enough good replicas to write."


def test_writes_stop_as_soon_as_a_replica_lags_or_leaves(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "min-replicas-to-write", "1", "min-replicas-max-lag", "2")
    replica = Replica(1, "127.0.0.1")
    harness.server.primary_side.attach(replica, harness.clock.now_ms)
    replica.state = ONLINE
    assert [harness.call("SET", "k", "v") for _ in range(2)] == [OK, OK]
    harness.call("MULTI")
    harness.call("SET", "k", "w")
    replica.ack_ms -= 3000
    assert harness.call("EXEC").endswith(REFUSED)
    assert harness.call("SET", "k", "v") == REFUSED
    replica.ack_ms += 3000
    assert harness.call("SET", "k", "v") == OK
    harness.server.primary_side.replicas.remove(replica)
    assert harness.call("SET", "k", "v") == REFUSED
