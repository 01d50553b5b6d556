"""Tests for cluster nodes whose data takes long to load at startup."""

from __future__ import annotations

import pytest

from starling.cluster.node.persistence import loading
from starling.tools.sim.nodes.cluster import SimCluster

KEYS = [f"{{b}}{number}" for number in range(50)]


@pytest.mark.parametrize("appendonly", ["yes", "no"])
@pytest.mark.parametrize("index", [0, 3], ids=["primary", "replica"])
@pytest.mark.slow
def test_the_cluster_logic_waits_until_the_data_is_loaded(monkeypatch, appendonly, index):
    cluster = SimCluster(
        1, 6, cluster_node_timeout="500", appendonly=appendonly, repl_diskless_sync_delay="0"
    )
    cluster.form(3)
    for key in KEYS:
        cluster.set(key, key)
    host = cluster.hosts[index]
    cluster.until(lambda: host.call("DBSIZE") == len(KEYS), 10_000)
    assert host.call("SAVE") == b"OK"
    host.crash()
    # Simulated loads take no time, so this one is made to pause after its first step.
    with monkeypatch.context() as patch:
        patch.setattr(loading, "SLICE_NS", -1)
        patch.setattr(loading.Loading, "_schedule_slice", lambda _: None)
        host.start()
    node = host.node
    assert host.call("CONFIG", "SET", "cluster-node-timeout", "600") == b"OK"
    cluster.simulation.run_until(lambda: False, 3000)
    assert node.server.loading
    assert node.replication.primary is None
    assert not node.core.members.failing

    node.persistence.loading._schedule_slice()
    cluster.until(lambda: node.is_loaded and node.server.replica_side.link_up and cluster.agree(), 10_000)
    assert host.call("DBSIZE") == len(KEYS)
    assert all(not each.node.core.members.failing for each in cluster.hosts)
