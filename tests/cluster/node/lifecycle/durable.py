"""Simulated clusters with the default settings, for tests of their disks."""

from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.simulated import power_off, set_fault, start_all

OTHER = "{06S}other"


def running(shards=3, replicas=1, **settings):
    cluster = Shard(shards, replicas, real_defaults=True, **settings)
    if cluster.primary.node.write_acks.is_on:
        cluster.until(lambda: is_in_sync(cluster, *cluster.replicas), 10_000)
    assert cluster.primary.call("SET", OTHER, "1") == b"OK"
    cluster.write()
    cluster.run(1000)
    return cluster


def is_in_sync(cluster, *hosts):
    return {each.node_id for each in hosts} <= {*(cluster.owner().core.agreed_in_sync or ())}


def await_writable(cluster, timeout_ms):
    def is_writable():
        server = cluster.owner().node.server
        return not (server.aof_buffer.error or server.lacks_in_sync_replicas or server.pauses)

    cluster.until(is_writable, timeout_ms)
    cluster.write()


def assert_recovers(cluster):
    assert cluster.alive() == cluster.hosts
    set_fault(cluster.hosts, None)
    await_writable(cluster, 15_000)
    shard = cluster.primary, *cluster.replicas
    cluster.until(
        lambda: is_in_sync(cluster, *(each for each in shard if each is not cluster.owner())), 15_000
    )
    cluster.write()
    power_off(cluster.hosts, cluster.simulation.random)
    start_all(cluster.hosts)
    cluster.assert_nothing_lost()
