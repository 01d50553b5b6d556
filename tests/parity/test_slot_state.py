"""Tests Starling's replication of slot migration state on real processes. redis-cli must be able to finish a
migration after a failover, and redis-server must accept the replication stream, AOF and RDB file that carry
this state.
"""

from __future__ import annotations

import pytest

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.nodes.topology import view
from tests.conftest import needs_redis
from tests.e2e.cluster import RunningCluster
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import until

pytestmark = [pytest.mark.parity, pytest.mark.xdist_group("open-slots"), needs_redis]

KEY, OTHER = "{06S}k", "{06S}other"


def half_move(cluster):
    """Starts migrating slot 0 and stops halfway: the key KEY has moved to the importing node, and the key
    OTHER exists on both nodes. Returns clients for the migrating and the importing node.
    """
    source, target = cluster.client(cluster.port), cluster.client(cluster.port + 1)
    source.call_all([("RPUSH", KEY, "one", "two"), ("SET", OTHER, "old")])
    target.call("CLUSTER", "SETSLOT", 0, "IMPORTING", view(source)[0].id)
    source.call("CLUSTER", "SETSLOT", 0, "MIGRATING", view(target)[0].id)
    source.call("MIGRATE", HOST, cluster.port + 1, KEY, 0, 5000)
    source.call("MIGRATE", HOST, cluster.port + 1, OTHER, 0, 5000, "COPY")
    return source, target


def test_redis_cli_finishes_a_migration_after_both_sides_have_failed_over(tmp_path):
    with RunningCluster(
        tmp_path, 3, 1, **{"cluster-write-acks": "1", "cluster-node-timeout": "5000"}
    ) as cluster:
        half_move(cluster)
        third = str(cluster.port + 2)
        assert cluster.redis_cli("-c", "-p", third, "RPUSH", KEY, "three").split()[-1] == "3"
        assert cluster.redis_cli("-c", "-p", third, "DEL", OTHER).split()[-1] == "1"
        for port in (cluster.port, cluster.port + 1):
            cluster.terminate(port)
            cluster.restart(port)
            until("a replica", lambda port=port: b"link_status:up" in cluster.client(port).call("INFO"))
        until("the nodes to agree", lambda: cluster.health().agreed)
        client = cluster.redis()
        assert (client.lrange(KEY, 0, -1), client.get(OTHER)) == ([b"one", b"two", b"three"], None)
        cluster.redis_cli("--cluster", "fix", cluster.address, "--cluster-yes")
        until("the slot to close", lambda: cluster.health().agreed and not cluster.health().open_slots)
        assert (client.lrange(KEY, 0, -1), client.get(OTHER)) == ([b"one", b"two", b"three"], None)
        client.close()


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_redis_server_replicates_and_loads_data_with_open_slots(tmp_path, request, launch, preamble):
    options = {"appendonly": "yes", "aof-use-rdb-preamble": preamble, "cluster-node-timeout": "60000"}
    options["appendfsync"] = "always"  # The files are copied while the node runs.
    cluster = RunningCluster(tmp_path / "cluster", 3, 0, **options)
    request.addfinalizer(cluster.stop)

    def replica_of(port):
        strict = "--propagation-error-behavior", "panic"
        server = launch(REDIS_7_0, "--replicaof", HOST, str(port), *strict)
        until("the first sync", lambda: b"master_link_status:up" in server.do("INFO"))
        return server

    replicas = replica_of(cluster.port), replica_of(cluster.port + 1)
    source, _ = half_move(cluster)
    source.call("BGREWRITEAOF")
    idle = {b"aof_rewrite_scheduled:0", b"aof_rewrite_in_progress:0"}
    until("the rewrite", lambda: idle <= {*source.call("INFO").splitlines()})
    source.call("MIGRATE", HOST, cluster.port + 1, OTHER, 0, 5000)
    source.call_all([("SET", "b", "last"), ("SAVE",)])
    until("the stream", lambda: replicas[0].do("GET", "b") == b"$4\r\nlast\r\n")
    until("the stream", lambda: replicas[1].do("EXISTS", KEY, OTHER) == b":2\r\n")
    assert replicas[0].do("DBSIZE") == b":1\r\n"
    for is_aof in ("yes", "no"):
        server = launch(REDIS_7_0, "--appendonly", is_aof, files=cluster.node_dir(cluster.port).folder)
        assert server.do("KEYS", "*") == b"*1\r\n$1\r\nb\r\n"
