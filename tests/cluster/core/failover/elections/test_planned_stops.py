"""Tests that cluster-fast-failover loses nothing when nodes are stopped on purpose and started again."""

import pytest

from tests.cluster.core.failover.elections.fast_failover import events, fast
from tests.cluster.node.replication.outages import terminate
from tests.cluster.node.replication.shard import AOF, KEY

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("acks", [0, 1])
def test_a_rolling_restart_with_handovers_marks_no_node_as_failed(acks):
    shard = fast(replicas=2, acks=acks, **AOF)
    for host in shard.hosts[::3] * 2:
        terminate(shard, host, failover=True)
        shard.run(1000)
        assert not events(shard, "fail", "refused")
        host.start()
        shard.settle()
        shard.write()
    shard.assert_nothing_lost()


@pytest.mark.parametrize("failover", [False, True])
@pytest.mark.parametrize("gap_ms", [0, 5, 300])
@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.ci_cases(4)
def test_all_nodes_stop_and_start_one_after_the_other(failover, gap_ms, order):
    shard = fast(**AOF)
    terminate(shard, *shard.hosts[::order], failover=failover, gap_ms=gap_ms)
    for host in shard.hosts[::-1]:
        host.start()
        shard.run(gap_ms)
    shard.assert_nothing_lost()
    assert not events(shard, "fail")


def test_a_replica_that_has_not_synced_since_its_start_waits_for_its_primary():
    shard = fast(cluster_replica_validity_factor="0", **AOF)
    terminate(shard, shard.replica, failover=False)
    shard.write()
    terminate(shard, shard.primary, failover=False)
    shard.replica.start()
    shard.run(3000)
    shard.primary.start()
    shard.assert_nothing_lost()


def test_a_replica_that_knows_that_it_has_missed_writes_waits_for_its_primary():
    shard = fast(**AOF)
    assert shard.replica.call("CONFIG", "SET", "masterauth", "wrong") == b"OK"
    assert shard.primary.call("CLIENT", "KILL", "TYPE", "replica") == 1
    shard.write()
    shard.run(1500)
    assert shard.held_by(shard.replica) != shard.primary.call("LRANGE", KEY, "0", "-1")
    terminate(shard, shard.primary, failover=True)
    shard.run(3000)
    assert shard.replica.call("CONFIG", "SET", "masterauth", "") == b"OK"
    shard.primary.start()
    shard.assert_nothing_lost()
