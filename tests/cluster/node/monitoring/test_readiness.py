from __future__ import annotations

import pytest

from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.protocol.data_state import DataEvent
from starling.protocol.history import Offer
from starling.protocol.position import Position
from starling.tools.sim.nodes.cluster import SimCluster
from tests.cluster.node.lifecycle.sickness import fail_saves, repair
from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import formed_cluster, restart
from tests.cluster.node.single import HOST, SingleNode

NOT_JOINED = "it has not joined a cluster"
NOT_IN_SYNC = "it is not in sync with its primary"
IN_FULL_SYNC = "it is receiving a full sync from its primary"


def test_a_standalone_node_is_ready_once_its_data_is_loaded(single: SingleNode) -> None:
    assert why_not_ready(single.node.server) == ""
    single.node.server.loading = True
    assert why_not_ready(single.node.server) == "it is loading its data"


def test_a_member_is_ready_after_joining_even_if_the_cluster_is_down() -> None:
    cluster = SimCluster(1, 2)
    nodes = [host.node for host in cluster.hosts]
    assert [why_not_ready(node.server) for node in nodes] == [NOT_JOINED] * 2
    cluster.hosts[0].call("CLUSTER", "MEET", "10.0.0.2", "7000")
    cluster.until(lambda: not any(why_not_ready(node.server) for node in nodes), 5000)
    assert not any(map(cluster.is_ok, cluster.hosts))


def test_a_synced_replica_stays_ready_when_its_primary_dies() -> None:
    cluster = formed_cluster(2, primaries=1, cluster_node_timeout="1000")
    primary, replica = cluster.hosts
    server = replica.node.server
    cluster.until(lambda: not why_not_ready(server), 10_000)
    assert server.replica_side.link_up
    primary.crash()
    cluster.until(lambda: not server.replica_side.link_up, 10_000)
    assert not cluster.simulation.run_until(lambda: bool(why_not_ready(server)), 20_000)
    restart(replica)
    server = replica.node.server
    assert why_not_ready(server) == NOT_IN_SYNC
    cluster.until(lambda: not why_not_ready(server), 10_000)


def test_a_replica_that_cannot_sync_with_a_live_primary_is_not_ready() -> None:
    cluster = formed_cluster(2, primaries=1, cluster_node_timeout="1000")
    primary, replica = cluster.hosts
    server = replica.node.server
    cluster.until(lambda: not why_not_ready(server), 10_000)
    primary.call("CONFIG", "SET", "requirepass", "new")
    replica.node.replicas.stop()
    server.replica_side.replicate_from("10.0.0.1", 7000, server.clock.now_ms)
    cluster.until(lambda: bool(why_not_ready(server)), 10_000)
    assert why_not_ready(server) == NOT_IN_SYNC


def test_a_standalone_replica_is_ready_once_it_has_caught_up(single: SingleNode) -> None:
    replication = single.node.server.replication
    single.node.replicate_from((HOST, 7001))
    assert why_not_ready(single.node.server) == NOT_IN_SYNC
    single.node.server.replica_side.link.state = "sync"
    assert why_not_ready(single.node.server) == IN_FULL_SYNC
    single.node.server.replica_side.link.state = "connected"
    replication.resume(Offer(Position("a" * 40, 5), 5), 0, as_replica=True)
    assert why_not_ready(single.node.server) == NOT_IN_SYNC
    replication.data.apply(DataEvent.CATCH_UP)
    assert why_not_ready(single.node.server) == ""


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Unsharded, Shard])
def test_a_sick_node_is_unready_only_while_a_healthy_one_can_take_its_traffic(kind) -> None:
    cluster = kind(cluster_sick_failover="no")
    primary = cluster.primary.node.server
    fail_saves(cluster, *cluster.hosts)
    assert not any(why_not_ready(host.node.server) for host in cluster.hosts)
    repair(cluster.replica)
    cluster.replica.call("BGSAVE")
    cluster.until(lambda: "sick" in why_not_ready(primary), 2000)
    assert why_not_ready(cluster.replica.node.server) == ""
    cluster.replica.crash()
    cluster.until(lambda: not why_not_ready(primary), 5000)
