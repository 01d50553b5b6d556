"""Tests for reads from a replica that has none of its primary's data, on simulated nodes."""

import pytest

from starling.cluster.node.replication.primary_connection import PrimaryConnection
from starling.tools.sim.nodes.world import SimWorld
from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.simulated import break_link, is_error, restart, standalone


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


READS = ["GET k", "EXISTS k", "KEYS *", "SCAN 0", "RANDOMKEY", "EVAL return(redis.call('GET','k')) 0"]


@pytest.mark.parametrize("how", ["command", "config", "restart without files"])
def test_a_standalone_replica_denies_no_key_before_its_first_sync(how, monkeypatch):
    cluster, (primary, replica) = standalone(2, real_defaults=True, repl_diskless_sync_delay="0")
    primary.call("SET", "k", "v")
    address = primary.host, str(primary.node.options.port)
    if how == "restart without files":
        replica.call("REPLICAOF", *address)
        cluster.until(lambda: replica.call("GET", "k") == b"v", 5000)
        replica.crash()
        replica.disk.contents.clear()
    primary.crash()
    if how == "command":
        replica.call("REPLICAOF", *address)
    else:
        options = cluster.options()
        options.set("replicaof", list(address))
        with monkeypatch.context() as patch:
            patch.setattr(cluster, "options", lambda **_: options)
            restart(replica)
    for request in READS:
        assert is_error(replica.call(*request.split()), b"MASTERDOWN"), request
    for request in ("PING", "INFO", "ROLE", "DBSIZE", "PUBLISH __sentinel__:hello x", "EVAL return(1) 0"):
        assert not is_error(replica.call(*request.split()), b""), request
    primary.start()
    cluster.until(lambda: replica.call("GET", "k") == b"v", 5000)


def test_a_replica_that_has_never_synced_can_be_promoted():
    _, (replica,) = standalone(1, real_defaults=True)
    replica.call("REPLICAOF", "10.7.7.7", "6379")
    assert replica.call("REPLICAOF", "NO", "ONE") == b"OK"
    assert replica.call("GET", "k") is None


@pytest.mark.parametrize("value", [None, b"v"])
def test_a_replica_that_has_synced_serves_stale_data(value):
    cluster, (primary, replica) = standalone(2, real_defaults=True, repl_diskless_sync_delay="0")
    if value:
        primary.call("SET", "k", value)
    replica.call("REPLICAOF", primary.host, str(primary.node.options.port))
    cluster.until(lambda: not replica.node.replication.is_stale, 5000)
    primary.crash()
    cluster.run(1000)
    assert replica.call("GET", "k") == value


@pytest.mark.slow
def test_a_replica_with_the_keys_of_another_shard_denies_no_key():
    cluster = Shard(real_defaults=True)
    cluster.write()
    mover = cluster.hosts[-1]
    assert cluster.hosts[2].call("SET", "foo", "v") == b"OK"
    break_link(mover)
    assert mover.call("CLUSTER", "REPLICATE", cluster.primary.node.core.me.node_id) == b"OK"
    cluster.run(500)
    assert is_error(cluster.held_by(mover), b"MASTERDOWN")
    mover.call("CONFIG", "SET", "masterauth", "")
    cluster.until(lambda: cluster.held_by(mover) == cluster.written, 10_000)
