"""Outages that look like a sync or an election in progress, but never end by themselves."""

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard
from tests.tools.admin.autopilot.test_remedies import Unsharded
from tests.tools.admin.autopilot.test_subcommands import at
from tests.tools.admin.health.staging import Operator

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("waited_ms", [2000, 15_000])
def test_a_port_that_is_blocked_under_writes(starling, waited_ms):
    shard = Shard(cluster_write_acks="1", cluster_node_timeout="1000")
    operator = Operator(starling, shard)
    shard.write()
    shard.network.blocked.add((shard.replica.host, (shard.primary.host, PORT)))
    shard.send(shard.primary.host, "SET", f"{KEY}:other", "x")
    shard.run(waited_ms)
    assert {"too-few-replicas", "replication-blocked"} <= operator.codes()
    shard.network.blocked.clear()
    operator.sees_gone("too-few-replicas", "replication-blocked")
    shard.write()


@pytest.mark.parametrize("fault", ["read-only", "hanging-fsync"])
@pytest.mark.parametrize(("kind", "code"), [(Unsharded, "no-majority"), (Shard, "no-successor")])
def test_an_election_that_a_node_cannot_save(starling, kind, code, fault):
    cluster = kind(cluster_sick_failover="yes")
    primary = cluster.primary
    sick = next(each for each in cluster.hosts if each.core.me.primary_id == primary.node_id)
    operator = Operator(starling, cluster, sick)
    sick.disk.fault = fault
    primary.crash()
    cluster.simulation.run_for(5 * TIMEOUT_MS)
    finding = operator.sees(code, f"{at(sick)} cannot write nodes.conf")
    assert f"Repair the disk of {at(sick)}" in finding["remedies"][1]["action"]
    sick.disk.fault = None
    operator.sees_gone(code, "slots-unserved")
