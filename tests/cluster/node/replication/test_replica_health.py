"""A replica without a usable copy of its primary's data says so, and is not relied on."""

from __future__ import annotations

import pytest

from tests.cluster.node.replication.shard import Shard


def is_listed(viewer, replica):
    node_id = replica.node.core.me.node_id.encode()
    return any(node[2] == node_id for row in viewer.call("CLUSTER", "SLOTS") for node in row[2:])


def health(viewer, replica):
    nodes = [
        dict(zip(node[::2], node[1::2], strict=True))
        for row in viewer.call("CLUSTER", "SHARDS")
        for node in row[3]
    ]
    return next(node[b"health"] for node in nodes if node[b"id"] == replica.node.core.me.node_id.encode())


def views(shard, replica):
    return {(is_listed(host, replica), health(host, replica)) for host in shard.hosts}


def test_a_synced_replica_of_an_idle_primary_is_listed():
    shard = Shard(repl_ping_replica_period="3600")
    assert shard.replica.node.replication.offset == 0
    assert views(shard, shard.replica) == {(True, b"online")}


@pytest.mark.parametrize("cause", ["restarted empty", "moved to another shard"])
def test_a_replica_is_hidden_everywhere_until_its_first_sync_is_done(cause):
    shard = Shard(cluster_allow_replica_migration="no")
    shard.write()
    shard.primary.call("CONFIG", "SET", "repl-diskless-sync-delay", "5")
    if cause == "restarted empty":
        replica = shard.replica
        replica.disk.contents.pop("dump.rdb")
        shard.restart(replica)
    else:
        replica = shard.hosts[4]
        replica.call("CLUSTER", "REPLICATE", shard.primary.node.core.me.node_id)
    shard.run(1000)
    assert views(shard, replica) == {(False, b"loading")}
    shard.settle()
    assert views(shard, replica) == {(True, b"online")}
    assert shard.held_by(replica) == shard.written


def test_a_replica_stays_listed_while_it_reconnects():
    shard = Shard()
    shard.write()
    shard.primary.crash()
    shard.run(500)
    assert is_listed(shard.hosts[1], shard.replica)
