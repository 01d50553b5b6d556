"""Tests for the saves that a sick primary asks for before a hand-over, on simulated nodes."""

import pytest

from tests.cluster.node.replication.unsharded import Unsharded


@pytest.mark.slow
def test_repeated_checks_let_a_slow_voter_finish_saving():
    cluster = Unsharded(cluster_node_timeout="15000")
    cluster.primary.call("CONFIG", "SET", "save", "3600 1")
    cluster.run(2000)
    for host in cluster.replicas:
        host.disk.fault, host.disk.slow_ms = "slow", 3000
    cluster.primary.disk.fault = "full"
    cluster.primary.call("BGSAVE")
    core = cluster.replica.node.core
    cluster.until(lambda: not core.outbox.is_durable, 10_000)
    cluster.until(lambda: core.outbox.is_durable, 30_000)
