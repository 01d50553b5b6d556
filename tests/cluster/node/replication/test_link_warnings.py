"""Tests the log lines about a primary's client port that its replica cannot reach."""

from __future__ import annotations

import pytest

from tests.cluster.node.replication.shard import KEY, Shard
from tests.cluster.node.simulated import crash_all, logged, start_all

pytestmark = pytest.mark.slow

WARNING = "answers on the cluster bus"


@pytest.mark.parametrize("link", ["written", "new", "idle"])
@pytest.mark.ci_cases(2)
def test_both_nodes_name_the_blocked_port_long_before_the_link_times_out(link):
    shard = Shard()
    pair = primary, replica = shard.primary, shard.replica
    port = primary.node.options.port
    shard.network.blocked.add((replica.host, (primary.host, port)))
    if link == "new":
        replica.call("CLIENT", "KILL", "TYPE", "master")
    elif link == "written":
        primary.call("SET", KEY, "value")
    shard.until(lambda: all(logged(each, WARNING) for each in pair), 20_000)
    shard.run(5000)
    for host in pair:
        (line,) = (each for each in host.world.lines if WARNING in each)
        assert f"client port, {primary.host}:{port}" in line
        assert f"{replica.host}:{port}" in line
    shard.network.blocked.clear()
    shard.run(65_000)
    assert [logged(each, WARNING) for each in pair] == [1, 1]


@pytest.mark.parametrize("role", ["primary", "replica"])
def test_a_dead_node_is_not_taken_for_a_firewall(role):
    shard = Shard(cluster_node_timeout="15000")
    shard.write()
    crash_all([getattr(shard, role)])
    shard.run(12_000)
    start_all([getattr(shard, role)])
    shard.run(12_000)
    assert not any(logged(each, WARNING) for each in shard.hosts)


def test_a_long_full_sync_is_not_taken_for_a_firewall():
    shard = Shard()
    shard.write()
    shard.primary.call("CONFIG", "SET", "repl-diskless-sync-delay", "30")
    shard.restart(shard.replica, files={})
    shard.run(12_000)
    assert not shard.replica.node.server.replica_side.link_up
    assert not any(logged(each, WARNING) for each in shard.hosts)
