"""Tests for reads from a replica that restarts from an empty snapshot, on simulated nodes."""

import pytest

from starling.cluster.node.replication.primary_connection import PrimaryConnection
from starling.tools.sim.nodes.world import SimWorld
from tests.cluster.node.replication.shard import Shard


@pytest.mark.slow
@pytest.mark.parametrize("acks", ["0", "1"])
def test_it_denies_no_key_until_the_backlog_arrives(acks, monkeypatch):
    cluster = Shard(cluster_write_acks=acks)
    replica = cluster.replica
    replica.call("SAVE")
    cluster.write()
    with monkeypatch.context() as patch:
        connect = SimWorld.connect

        def without_stream(world, host, port, endpoint, **options):
            if isinstance(endpoint, PrimaryConnection):
                received = endpoint.received
                endpoint.received = lambda data: received(data.partition(b"*")[0])
            connect(world, host, port, endpoint, **options)

        patch.setattr(SimWorld, "connect", without_stream)
        cluster.restart(replica)
        cluster.until(lambda: replica.node.server.replica_side.link_up, 3000)
        cluster.run(300)
        assert cluster.held_by(replica)[:10] == b"MASTERDOWN"
    replica.call("CLIENT", "KILL", "TYPE", "master")
    cluster.assert_nothing_lost()
