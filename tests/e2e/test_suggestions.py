"""Suggestion dictionaries with real clients."""

import pytest
from redis import Redis

from starling.testing import Cluster

pytestmark = pytest.mark.e2e

OPTIONS = {"node_timeout_ms": 30_000, "cluster_settle_ms": 100}
SHARDS = {"one_address": True, "replicas": 0, "write_acks": 0}
KEYS = "a", "b", "c"
"""Each is on another of three shards."""


def use(client):
    search = client.ft()
    for key in KEYS:
        # redis-py's sugadd() needs a connection pool, which its cluster client lacks.
        assert client.execute_command("FT.SUGADD", key, "Green tea", 2, "PAYLOAD", "p") == 1
        assert client.execute_command("FT.SUGADD", key, "green", 1) == 2
        found = search.sugget(key, "grean ", fuzzy=True, with_scores=True, with_payloads=True)
        assert [(each.string, each.payload) for each in found] == [("Green tea", "p")]
        with client.pipeline(transaction=True) as transaction:
            transaction.execute_command("FT.SUGDEL", key, "green")
            transaction.execute_command("FT.SUGLEN", key)
            assert transaction.execute() == [1, 1]
        assert client.eval("return redis.call('FT.SUGDEL', KEYS[1], 'Green tea')", 1, key) == 1


@pytest.mark.parametrize("shape", [SHARDS, {"unsharded": True}])
def test_redis_py_on_a_cluster(shape):
    with Cluster(**shape, **OPTIONS) as cluster:
        for protocol in 2, 3:
            with Redis(port=cluster.nodes[-1].standalone_port, protocol=protocol) as client:
                use(client)
            with cluster.cluster_client(protocol=protocol) as client:
                use(client)
