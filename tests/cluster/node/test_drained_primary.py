"""Tests a primary that has given away its last slot and joined the target's shard."""

import pytest

from starling.protocol.resp.types import OK, ErrorReply
from starling.tools.sim.nodes.cluster import PORT, SimCluster
from tests.cluster.node.simulated import start_all
from tests.support.managed import id_of

REFUSED = ErrorReply(b"ERR Please use SETSLOT only with masters.")


def with_last_slot(**settings):
    cluster = SimCluster(1, 3, **settings)
    target, source, replica = cluster.hosts
    target.call("CLUSTER", "ADDSLOTSRANGE", "1", "16383")
    source.call("CLUSTER", "ADDSLOTS", "0")
    for host in (source, replica):
        host.call("CLUSTER", "MEET", target.host, str(PORT))
    cluster.until(lambda: all(map(cluster.is_ok, cluster.hosts)) and cluster.agree(), 60_000)
    assert replica.call("CLUSTER", "REPLICATE", id_of(target)) == OK
    return cluster, cluster.hosts


def test_a_drained_primary_ignores_setslot_node_and_other_replicas_refuse_it():
    cluster, (target, source, replica) = with_last_slot()
    target_id = target.node.core.me.node_id
    assert target.call("CLUSTER", "SETSLOT", "0", "IMPORTING", source.node.core.me.node_id) == OK
    assert target.call("CLUSTER", "SETSLOT", "0", "NODE", target_id) == OK
    cluster.until(lambda: source.node.core.me.is_replica, 60_000)
    assert source.call("CLUSTER", "SETSLOT", "5", "NODE", source.node.core.me.node_id) == REFUSED
    assert source.call("CLUSTER", "SETSLOT", "5", "NODE", target_id) == OK
    assert source.call("CLUSTER", "SETSLOT", "5", "STABLE") == REFUSED
    source.node.server.loading = True
    source.node.server.refresh()
    assert source.call("CLUSTER", "SETSLOT", "6", "NODE", target_id) == OK
    assert replica.call("CLUSTER", "SETSLOT", "5", "NODE", target_id) == REFUSED


def test_a_drained_primary_still_ignores_setslot_node_when_it_has_another_primary():
    cluster, (target, source, replica) = with_last_slot()
    assert target.call("CLUSTER", "SETSLOT", "0", "IMPORTING", id_of(source)) == OK
    assert target.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(target)) == OK
    cluster.until(
        lambda: source.node.server.replica_side.link_up and replica.node.server.replica_side.link_up, 60_000
    )
    assert replica.call("CLUSTER", "FAILOVER") == OK
    cluster.until(lambda: source.core.me.primary_id == target.core.me.primary_id == id_of(replica), 60_000)
    assert source.call("CLUSTER", "SETSLOT", "5", "NODE", id_of(replica)) == OK
    assert target.call("CLUSTER", "SETSLOT", "5", "NODE", id_of(replica)) == REFUSED


@pytest.mark.parametrize("knows_source", [False, True])
def test_a_drained_source_does_not_replace_a_restarted_target(monkeypatch, knows_source):
    """The source still has the moved keys, and a greater replication offset."""
    cluster, (target, source, replica) = with_last_slot(
        cluster_node_timeout="1000", appendonly="yes", appendfsync="always"
    )
    cluster.until(lambda: replica.node.server.replica_side.link_up, 10_000)
    assert target.call("SET", "own", "kept") == source.call("SET", "{06S}moved", "kept") == OK
    source.node.replication.offset += 1_000_000
    if knows_source:
        monkeypatch.setattr(source.node.replicas, "connect", lambda *_, **__: None)
    target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "0")
    cluster.until(lambda: source.node.core.me.is_replica, 10_000)
    if knows_source:
        cluster.until(
            lambda: len(target.node.core.members.replicas_of(target.node.core.me.node_id)) == 2, 10_000
        )
        cluster.simulation.run_for(1000)
        source.crash()
    target.crash()
    replica.crash()
    start_all(host for host in cluster.hosts if not host.world.alive)
    cluster.simulation.run_for(1500)
    cluster.until(
        lambda: all(map(cluster.is_ok, cluster.hosts)) and source.node.server.replica_side.link_up, 30_000
    )
    assert [cluster.get("own"), cluster.get("{06S}moved")] == [b"kept", b"kept"]
