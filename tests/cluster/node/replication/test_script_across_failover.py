"""Tests that cluster-write-acks covers a script whose primary is replaced while it runs."""

import pytest

from tests.cluster.node.replication.shard import KEY, Shard

pytestmark = pytest.mark.slow

LOOP = "local began = os.clock() repeat until os.clock() - began > 4"


@pytest.mark.parametrize("command", ["'RPUSH', KEYS[1], 'x'", "'LLEN', KEYS[1]"])
def test_a_replaced_primary_does_not_confirm_the_script(command):
    cluster = Shard(replicas=2, cluster_write_acks="1", cluster_node_timeout="1000")
    client = cluster.client(cluster.primary.host)
    client.send("EVAL", f"local reply = redis.call({command}) {LOOP} return reply", "1", KEY)
    cluster.run(200)
    assert cluster.replica.call("CLUSTER", "FAILOVER", "FORCE") == b"OK"
    assert client.reply().startswith(b"UNCERTAIN" if "RPUSH" in command else b"NOREPLICAS")
    assert cluster.replica.call("LLEN", KEY) == 0
