"""A shard that goes on with less data than it has acknowledged says so, and no other does."""

import pytest

from tests.cluster.node.replication.shard import KEY, Shard, put_files
from tests.cluster.node.simulated import crash_all, formed_cluster, info_fields, power_off, restart, start_all


def written(shards=1, **settings):
    shard = Shard(shards, real_defaults=True, cluster_node_timeout="1000", **settings)
    shard.write()
    return shard


def reports_loss(shard):
    shard.settle()
    shard.owner().call("SET", f"{KEY}2", "served")
    fields = (info_fields(each.call("CLUSTER", "INFO")) for each in shard.alive())
    return any("cluster_lost_writes_age_ms" in each for each in fields)


def return_empty(hosts):
    crash_all(hosts)
    for host in hosts:
        put_files(host, {})
    start_all(hosts)


@pytest.mark.slow
@pytest.mark.parametrize("has_written", [True, False])
def test_the_only_copy_returns_from_a_volume_snapshot(has_written):
    shard = written(3)
    shard.replica.crash()
    shard.run(3000)
    snapshot = shard.primary.copy_directory()
    if has_written:
        shard.write()
    else:
        shard.restart(shard.primary)
        shard.settle()
    shard.run(2000)
    shard.primary.crash()
    shard.primary.disk.contents.clear()
    shard.primary.disk.contents.update(snapshot)
    shard.primary.start()
    assert reports_loss(shard) == has_written


@pytest.mark.parametrize("is_cache", [False, True])
def test_all_copies_return_empty(is_cache):
    shard = written(**{"cluster_write_acks": "0", "appendonly": "no"} if is_cache else {})
    return_empty([shard.primary, shard.replica])
    assert reports_loss(shard) != is_cache


@pytest.mark.parametrize("is_flushed", [False, True])
def test_an_in_sync_replica_makes_up_for_an_empty_primary(is_flushed):
    shard = written()
    if is_flushed:
        shard.primary.call("FLUSHALL")
    return_empty([shard.primary])
    assert not reports_loss(shard)


def test_power_cuts_lose_nothing():
    shard = written()
    for request in (("SET", "a", "1"), ("FLUSHALL",), ("PING",)):
        shard.owner().call(*request)
        power_off(shard.hosts, shard.simulation.random)
        start_all(shard.hosts)
        assert not reports_loss(shard)


@pytest.mark.parametrize("has_files", [False, True])
def test_a_primary_that_has_never_had_a_replica_notices_that_its_aof_is_gone(has_files):
    cluster = formed_cluster(1, primaries=1, real_defaults=True)
    (host,) = cluster.hosts
    cluster.set(KEY, "value")
    if has_files:
        host.call("FLUSHALL")
        restart(host)
    else:
        return_empty([host])
    cluster.until(lambda: host.call("SET", KEY, "served") == b"OK", 10_000)
    assert ("cluster_lost_writes_age_ms" in info_fields(host.call("CLUSTER", "INFO"))) != has_files
