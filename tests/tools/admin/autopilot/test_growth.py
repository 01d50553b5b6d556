"""Tests for `starling scale` between one shard and many, on simulated nodes."""

import pytest

from starling.protocol.gossip.autopilot_state import Shape
from starling.protocol.spread import HOME_SLOT
from starling.tools.sim.nodes.world import SimDisk
from tests.cluster.node.autopilot.stability import stable
from tests.tools.admin.autopilot.addresses import FIRST
from tests.tools.admin.autopilot.problems import status_of

pytestmark = pytest.mark.slow


def send(cluster, host, *lines):
    """Runs the requests on one connection."""
    client = cluster.client(host.host)
    return [client.call(*line.split()) for line in lines][-1]


def shape_of(cluster):
    return cluster.hosts[0].node.core.management.config.shape


def home(cluster):
    return next(host for host in cluster.alive() if host.node.core.me.owned >> HOME_SLOT & 1)


def test_scale_shows_the_requests_that_keep_a_database_whole(starling):
    cluster = stable()
    send(cluster, cluster.primary, "SUNION a b", "SELECT 1", "MGET a b", "SELECT 2", "MOVE a 3")
    for spread, example in (("0", 'SUNION "a" "b" in database 0'), ("1,2", "database 2 and database 3")):
        result = starling(cluster, f"scale {FIRST} --shards 3 --spread {spread}", code=1)
        assert example in result.out and "MGET" not in result.out and "--force" in result.err
    assert shape_of(cluster) == Shape(1, 2)
    assert "invalid --spread" in starling(cluster, f"scale {FIRST} --spread one", code=1).err
    assert "at least two shards" in starling(cluster, f"scale {FIRST} --shards 1 --spread 1", code=1).err
    starling(cluster, f"scale {FIRST} --shards 3 --spread 1,2,3", code=0)
    starling(cluster, f"scale {FIRST} --spread 0 --force", code=0)
    assert status_of(starling, cluster)["spread"] == "0"


def test_a_transaction_for_all_shards_counts_in_a_database_that_stays_whole(starling):
    cluster = stable()
    send(cluster, cluster.primary, "MULTI", "DBSIZE", "EXEC")
    starling(cluster, f"check-sharding {FIRST} --spread 1", code=0)
    send(cluster, cluster.primary, "MULTI", "SCRIPT FLUSH", "EXEC")
    assert "SCRIPT FLUSH" in starling(cluster, f"scale {FIRST} --shards 2 --spread 1", code=1).out


def test_restarts_and_new_disks_with_the_first_files_do_not_shrink_a_grown_cluster(starling):
    cluster = stable(6, appendonly="yes")
    starling(cluster, f"scale {FIRST} --shards 2 --spread 1 --wait --timeout 120", code=0)
    for host in cluster.hosts:
        host.crash()
    next(host for host in cluster.hosts[::-1] if host.node.core.me.is_replica).disk = SimDisk()
    for host in cluster.hosts:
        host.start()
    starling(cluster, f"status {FIRST} --wait --timeout 120", code=0)
    status = status_of(starling, cluster)
    assert (status["shards"], status["spread"], status["warnings"]) == (2, "1", [])
    assert shape_of(cluster) == Shape(2, 2)


def test_scale_does_not_spread_a_database_without_asking_every_member(starling):
    cluster = stable()
    cluster.hosts[2].crash()
    result = starling(cluster, f"scale {FIRST} --shards 2 --spread 1", code=1)
    assert "cannot read" in result.out and "cannot check all recent requests" in result.err


@pytest.mark.parametrize("balance", ["slots", "memory"])
def test_a_cluster_grows_and_returns_to_one_shard(starling, balance):
    cluster = stable(6, cluster_balance=balance)
    whole = [f"SET whole:{number} {'x' * 20_000}" for number in range(100)]
    send(
        cluster,
        cluster.primary,
        *whole,
        "SELECT 1",
        *(f"SET key:{number} {'x' * 3000}" for number in range(200)),
    )
    grow = f"scale {FIRST} --shards 3 --replicas 1 --spread 1 --wait --timeout 120"
    for _ in ("grow", "repeat"):
        assert "Database 1 is spread" in starling(cluster, grow, code=0).out
    owners = [host for host in cluster.hosts if host.node.core.me.owned]
    assert len(owners) == 3 and all(len(each.node.server.databases[1]) for each in owners[1:])
    assert len(home(cluster).node.server.databases[0]) == 101
    if balance == "memory":
        assert home(cluster).node.cluster.autopilot._meter.sizes[HOME_SLOT] > 2_000_000
    steps = sum(host.node.core.autopilot.steps_done.total() for host in cluster.hosts)
    cluster.run(12_000)
    assert sum(host.node.core.autopilot.steps_done.total() for host in cluster.hosts) == steps
    assert not any(host.node.core.autopilot.steps_failed for host in cluster.hosts)
    assert "database 1 is spread" in starling(cluster, f"status {FIRST}").out
    assert (
        "only while the cluster has one shard" in starling(cluster, f"scale {FIRST} --spread 2", code=1).err
    )
    send(cluster, home(cluster), "SUNION a b")
    assert "Database 0 must stay whole" in starling(cluster, f"check-sharding {FIRST}", code=1).out

    shrink = f"scale {FIRST} --shards 1 --wait --timeout 120"
    assert "Keeping 2 replicas" in starling(cluster, shrink, code=0).out
    assert shape_of(cluster) == Shape(1, 2)
    assert [len(each) for each in home(cluster).node.server.databases[:2]] == [101, 200]
    assert all(b"cluster_unsharded:1" in host.call("CLUSTER", "INFO") for host in cluster.hosts)


def test_files_alone_spread_no_database(starling):
    cluster = stable(cluster_unsharded="no", cluster_shards="1")
    for host in cluster.hosts:
        assert host.call("CONFIG", "SET", "cluster-shards", "3") == b"OK"
    cluster.run(3000)
    [warning] = status_of(starling, cluster)["warnings"]
    assert "`starling scale --shards 3 --spread DATABASES`" in warning
    assert shape_of(cluster) == Shape(1, 2)
