"""Tests on real processes that a vote waits for its fsync, while the voter keeps answering."""

import pytest

from starling.tools.lib.client.connection import info
from tests.e2e.unsharded import UnshardedCluster
from tests.support.slow_disk import SlowDisks
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def test_voters_with_hanging_disks_serve_clients_and_vote_once_they_recover(tmp_path):
    disks = SlowDisks(tmp_path)
    options = {"appendonly": "no", "cluster-node-timeout": "5000"}
    with UnshardedCluster(tmp_path / "nodes", command=disks.command(), **options) as cluster:
        primary, (candidate, other) = cluster.wait_for_roles()
        client = cluster.client(candidate)

        try:
            for port in (primary, other):
                disks.hang(port)
            log = cluster.node_dir(other).log
            client.call("CLUSTER", "FAILOVER", "FORCE")
            until("the vote", lambda: "Failover auth granted" in log.read_text(), 30)
            for port in (primary, other):
                assert info(cluster.client(port))["role"] == ("master" if port == primary else "slave")
            until("the timeout", lambda: "failover timed out" in cluster.log(candidate), 60)
            assert info(client)["role"] == "slave"
            assert b"fail" not in client.call("CLUSTER", "NODES")
        finally:
            for port in (primary, other):
                disks.recover(port)
        client.call("CLUSTER", "FAILOVER", "FORCE")
        until("the promotion", lambda: info(client)["role"] == "master", 30)
