"""Tests that no read is stale when cluster-node-timeout differs between nodes, or changes."""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.replication.shard import KEY, Shard
from tests.cluster.node.replication.unsharded import Unsharded

pytestmark = pytest.mark.slow


def cluster_of(kind, fast_failover):
    cluster = kind(
        **({"replicas": 2} if kind is Shard else {}),
        cluster_write_acks="1",
        cluster_node_timeout="15000",
        cluster_fast_failover=fast_failover,
    )
    cluster.run(5000)
    assert cluster.primary.call("SET", KEY, "old") == b"OK"
    return cluster


def lower_timeout(cluster, timeout):
    for host in cluster.hosts:
        if host is not cluster.primary:
            assert host.call("CONFIG", "SET", "cluster-node-timeout", timeout) == b"OK"


def assert_no_stale_read(cluster):
    cluster.until(lambda: cluster.owner() is not cluster.primary, 30_000)
    cluster.until(lambda: len(cluster.owner().node.core.agreed_in_sync or ()) > 0, 30_000)
    assert any(cluster.owner().call("SET", KEY, "new") == b"OK" or cluster.run(10) for _ in range(500))
    assert isinstance(cluster.primary.call("GET", KEY), ErrorReply)


@pytest.mark.parametrize("kind", [Shard, Unsharded])
@pytest.mark.parametrize(("fast_failover", "timeout"), [("no", "2000"), ("yes", "100")])
@pytest.mark.parametrize("earlier_ms", [0, 16_000])
@pytest.mark.ci_cases(4)
def test_a_primary_with_the_longest_timeout_serves_no_stale_read(kind, fast_failover, timeout, earlier_ms):
    cluster = cluster_of(kind, fast_failover)
    lower_timeout(cluster, timeout)
    cluster.run(earlier_ms)
    cluster.isolate(cluster.primary)
    assert_no_stale_read(cluster)


def test_voters_that_restart_with_a_lower_timeout_keep_their_promises():
    cluster = cluster_of(Shard, "no")
    cluster.isolate(cluster.primary)
    lower_timeout(cluster, "2000")
    cluster.changed["cluster-node-timeout"] = "2000"
    cluster.restart(*cluster.hosts[1:3])
    assert_no_stale_read(cluster)


@pytest.mark.parametrize("fast_failover", ["no", "yes"])
def test_a_primary_renews_short_promises_in_time(fast_failover):
    cluster = cluster_of(Unsharded, fast_failover)
    lower_timeout(cluster, "400")
    core = cluster.primary.node.core
    assert not cluster.simulation.run_until(lambda: core.read_lease_ends_ms() < core.now_ms, 20_000)
