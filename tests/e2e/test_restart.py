"""Tests that a primary that is killed and restarts at once with old or no data does not wipe its replica's
data.
"""

from __future__ import annotations

import shutil

import pytest

from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

KEYS = [f"{{06S}}{number}" for number in range(100)]  # all in slot 0


@pytest.fixture
def cluster(tmp_path, request):
    with RunningCluster(tmp_path, **request.param) as running:
        yield running


def fill_first_shard(cluster):
    """Writes the keys in KEYS to the first shard, with a SAVE halfway, so that the snapshot has only half of
    them. Returns the ports of that shard's primary and replica.
    """
    cluster.wait_until_ok()
    primary = next(member for member in cluster.primaries() if member.address[1] == cluster.port)
    with cluster.redis_to(cluster.port, single_connection_client=True) as client:
        client.mset({key: key for key in KEYS[:50]})
        cluster.save(cluster.port)
        client.mset({key: key for key in KEYS[50:]})
        assert client.wait(1, 20_000) == 1
    return cluster.port, cluster.replica_of(primary).address[1]


def is_primary(cluster, port):
    with cluster.redis_to(port) as client:
        return client.info("replication")["role"] == "master"


SLOW_TO_FAIL = {"cluster-node-timeout": "60000"}


@pytest.mark.parametrize(
    "cluster",
    [SLOW_TO_FAIL, SLOW_TO_FAIL | {"appendonly": "yes", "appendfsync": "always"}],
    ids=["old snapshot", "missing AOF"],
    indirect=True,
)
def test_the_replica_takes_over_with_all_keys(cluster):
    primary, replica = fill_first_shard(cluster)
    cluster.kill(primary)
    shutil.rmtree(cluster.node_dir(primary).folder / "appendonlydir", ignore_errors=True)
    cluster.restart(primary)
    until("the replica to take over", lambda: is_primary(cluster, replica))
    cluster.wait_until_ok()
    with cluster.redis() as client:
        assert client.mget(KEYS) == [key.encode() for key in KEYS]


@pytest.mark.parametrize("cluster", [{"appendonly": "yes", "appendfsync": "always"}], indirect=True)
@pytest.mark.portable
def test_the_replica_of_a_killed_shard_serves_from_its_aof(cluster):
    primary, replica = fill_first_shard(cluster)
    config = cluster.node_dir(replica).folder / "nodes.conf"
    until("the replica's first AOF", lambda: "savedData growing" in config.read_text())
    cluster.kill(replica)
    cluster.kill(primary)
    cluster.restart(replica)
    until("the replica to take over", lambda: is_primary(cluster, replica))
    with cluster.redis_to(replica) as client:
        assert client.dbsize() == len(KEYS)


@pytest.mark.parametrize("cluster", [{}], indirect=True)
def test_a_node_with_a_new_id_at_the_same_address_is_not_synced_from(cluster):
    primary, replica = fill_first_shard(cluster)
    cluster.kill(primary)
    for name in ("nodes.conf", "dump.rdb"):
        (cluster.node_dir(primary).folder / name).unlink()
    cluster.restart(primary)
    until("the replica to take over", lambda: is_primary(cluster, replica))
    with cluster.redis_to(replica) as client:
        assert client.dbsize() == len(KEYS)
