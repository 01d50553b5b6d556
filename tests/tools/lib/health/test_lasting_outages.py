"""Outages that look like a sync or an election in progress, but never end by themselves."""

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.outages import UNKNOWN, replicate
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.tools.admin.autopilot.addresses import at
from tests.tools.lib.health.staging import Operator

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
@pytest.mark.ci_cases(2)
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


def test_an_in_sync_set_that_too_few_voters_can_save(starling):
    cluster = Unsharded(cluster_write_acks="1", cluster_sick_failover="yes")
    operator = Operator(starling, cluster, cluster.primary)
    sick, dead = (each for each in cluster.hosts if each.core.me.is_replica)
    sick.disk.fault = "hanging-fsync"
    dead.crash()
    cluster.send(cluster.primary.host, "SET", "k", "x")
    cluster.simulation.run_for(5 * TIMEOUT_MS)
    assert "UNCERTAIN" in str(cluster.primary.call("SET", "k", "x"))
    operator.sees("no-majority", f"{at(sick)} cannot write nodes.conf", f"{at(dead)} is down")
    sick.disk.fault = None
    operator.sees_gone("no-majority")
    assert cluster.primary.call("SET", "k", "x") == b"OK"


def test_a_candidate_that_reaches_a_voter_only_through_others(starling):
    shard = Shard()
    operator = Operator(starling, shard)
    shard.network.cut([shard.replica.host], [shard.hosts[1].host])
    shard.run(2 * TIMEOUT_MS)
    assert "partitioned" not in operator.codes()
    shard.primary.crash()
    shard.run(2 * TIMEOUT_MS)
    operator.sees("partitioned", at(shard.primary))
    shard.network.heal()
    operator.sees_gone("partitioned", "slots-unserved")


def test_a_replica_that_cannot_apply_a_command(starling):
    shard = Shard()
    operator = Operator(starling, shard)
    replicate(shard, UNKNOWN)
    operator.sees("sync-failing", at(shard.replica), "could not apply")
    shard.restart(shard.replica, files={})
    operator.sees_gone("sync-failing", "replica-syncing")


def test_a_primary_that_has_not_noticed_that_it_is_cut_off(starling):
    shard = Shard()
    operator = Operator(starling, shard)
    shard.replica.crash()
    shard.run(2 * TIMEOUT_MS)
    shard.primary.call("CONFIG", "SET", "cluster-node-timeout", "600000")
    shard.isolate(shard.primary)
    shard.run(2 * TIMEOUT_MS)
    operator.sees("partitioned", at(shard.primary))
    shard.network.heal()
    operator.sees_gone("partitioned")


def test_a_primary_that_reaches_a_needed_voter_only_through_others(starling):
    cluster = Unsharded(5, cluster_replicas="4", cluster_write_acks="1")
    primary = cluster.primary
    distant, helper, *dead = (each for each in cluster.hosts if each is not primary)
    operator = Operator(starling, cluster, helper)
    cluster.network.cut([primary.host], [distant.host])
    for host in dead:
        host.crash()
    cluster.simulation.run_for(2 * TIMEOUT_MS)
    assert "CLUSTERDOWN" in str(primary.call("SET", "k", "x"))
    operator.sees("partitioned", at(primary))
    cluster.network.heal()
    operator.sees_gone("partitioned")
