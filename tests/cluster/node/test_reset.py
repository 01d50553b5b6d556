"""Tests restarts after CLUSTER RESET on a replica. The replica's old keys must not come back when it
restarts. The reset must also not disrupt a restart of the former primary.
"""

from __future__ import annotations

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.shard import AOF, Shard

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("settings", [AOF, {}], ids=["aof", "rdb"])
def test_a_replica_that_was_reset_does_not_load_its_old_keys(settings):
    shard = Shard(**settings)
    shard.write()
    host = shard.replica
    assert host.call("SAVE") == b"OK"
    assert host.call("CLUSTER", "RESET") == b"OK"
    host.crash()
    host.disk.cut_power(shard.simulation.random)
    host.start()
    assert host.call("DBSIZE") == 0
    assert len(host.node.core.peers) == 1


@pytest.mark.parametrize("acks", ["0", "1"])
@pytest.mark.parametrize("restarts", ["before the reset", "after the reset"])
def test_a_reset_replica_does_not_count_as_newer_than_a_restarted_primary(acks, restarts):
    shard = Shard(replicas=2, cluster_write_acks=acks, **AOF)
    shard.write()
    primary, host = shard.primary, shard.replica
    if restarts == "before the reset":
        shard.restart(primary)
        shard.settle()
    assert host.call("CLUSTER", "RESET") == b"OK"
    if restarts == "after the reset":
        shard.replicas[1].world.pause()
        shard.restart(primary)
    assert host.call("CLUSTER", "MEET", primary.host, str(PORT)) == b"OK"
    primary_id = primary.node.core.me.node_id
    shard.until(lambda: host.node.core.members.get(primary_id) is not None, 10_000)
    assert host.call("CLUSTER", "REPLICATE", primary_id) == b"OK"
    shard.run(1500)
    shard.replicas[1].world.resume()
    shard.assert_nothing_lost()


def test_a_restarted_primary_does_not_wait_forever_for_an_in_sync_replica_that_was_reset():
    shard = Shard(cluster_write_acks="1", **AOF)
    shard.write()
    assert shard.replica.call("CLUSTER", "RESET") == b"OK"
    assert shard.replica.call("CLUSTER", "MEET", shard.hosts[1].host, str(PORT)) == b"OK"
    shard.restart(shard.primary)
    shard.until(lambda: shard.is_ok(shard.primary), 30_000)
    assert shard.held_by(shard.primary) == shard.written
