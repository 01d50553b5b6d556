"""Tests that a primary without which there is no majority needs no other voter."""

import pytest

from starling.protocol.resp.types import OK, ErrorReply
from tests.cluster.node.replication.shard import KEY, Shard, is_down
from tests.cluster.node.replication.unsharded import running

pytestmark = pytest.mark.slow


def on_two_hosts(**settings):
    """Returns two shards, and the nodes of the host that has the second primary and the first replica."""
    cluster = Shard(2, cluster_write_acks="auto", cluster_node_timeout="15000", **settings)
    cluster.run(2000)
    cluster.write()
    return cluster, (cluster.hosts[1], cluster.replica)


@pytest.mark.parametrize("coverage", ["yes", "no"])
def test_a_primary_keeps_serving_when_the_other_host_stops(coverage):
    cluster, other_host = on_two_hosts(cluster_require_full_coverage=coverage)
    for node in other_host:
        node.crash()
    for _ in range(10):
        cluster.run(1000)
        cluster.write()
        assert cluster.primary.call("LRANGE", KEY, "0", "-1") == cluster.written
    cluster.run(20_000)
    assert is_down(cluster.primary.call("LLEN", KEY)) == (coverage == "yes")
    for node in other_host:
        node.start()
    cluster.assert_nothing_lost()


def test_a_replica_that_has_missed_those_writes_is_not_elected():
    cluster, other_host = on_two_hosts()
    for node in other_host:
        node.world.pause()
    cluster.run(3000)
    cluster.write()
    cluster.primary.crash()
    for node in other_host:
        node.world.resume()
    assert cluster.replica.call("CLUSTER", "FAILOVER", "FORCE") == OK
    cluster.run(40_000)
    assert cluster.replica.core.me.is_replica


def test_a_primary_that_has_voted_for_its_successor_needs_the_other_voter_again():
    cluster = running(3, cluster_replicas="1", cluster_write_acks="auto")
    old, new = cluster.primary, cluster.replica
    assert new.call("CLUSTER", "FAILOVER") == OK
    cluster.until(lambda: new.core.me.owned, 2000)
    cluster.isolate(old)
    assert old.core.me.owned
    cluster.until(lambda: new.core.agreed_in_sync == (new.node_id,), 10_000)
    cluster.write()
    assert isinstance(old.call("LLEN", KEY), ErrorReply)
    assert isinstance(old.call("RPUSH", KEY, "lost"), ErrorReply)


def test_a_primary_of_two_members_outlasts_its_replica():
    cluster = running(3, cluster_replicas="1", cluster_write_acks="auto")
    cluster.replica.crash()
    cluster.run(10_000)
    cluster.write()
    assert cluster.primary.call("LRANGE", KEY, "0", "-1") == cluster.written
