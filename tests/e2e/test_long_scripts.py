"""Tests long scripts in a sharded cluster of real processes."""

import pytest

from starling.tools.lib.client.connection import ServerError
from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

KEYS = ("{06S}a", "{06S}b")
TRANSFER = """
redis.call('DECR', KEYS[1])
for _ = 1, 100000 do redis.call('GET', KEYS[1]) end
redis.call('INCR', KEYS[2])
"""


def test_scripts_are_whole_although_another_shard_fails(tmp_path):
    with RunningCluster(tmp_path, replicas=0) as cluster:
        client = cluster.client(cluster.port)
        client.call("CONFIG", "SET", "cluster-allow-reads-when-down", "yes")
        client.call("EVAL", TRANSFER, 2, *KEYS)
        cluster.kill(cluster.port + 1)
        with pytest.raises(ServerError, match=r"CLUSTERDOWN|cluster is down"):
            until("the cluster to be down", lambda: client.call("EVAL", TRANSFER, 2, *KEYS), 60)
        assert sum(map(int, client.call("MGET", *KEYS))) == 0
