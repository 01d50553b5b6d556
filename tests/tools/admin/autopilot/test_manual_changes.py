"""Runs the subcommands that change a cluster by hand against a simulated self-managing cluster."""

from __future__ import annotations

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.support.managed import blank_nodes, coordinator_of, core_of, id_of, spare_of, stable_cluster

FIRST = f"10.0.0.1:{PORT}"


def test_spares_are_no_cause_for_a_warning(starling) -> None:
    cluster = stable_cluster(4)
    checked = starling(cluster, f"check {FIRST}", code=0)
    assert f"spare   {id_of(spare_of(cluster))}" in checked.out
    assert "[OK] Autopilot: stable." in checked.out
    assert "in 3 primaries; 1 spare" in starling(cluster, f"info {FIRST}").out
    assert "WARNING" not in checked.out + starling(cluster, f"rebalance {FIRST} --dry-run").out


@pytest.mark.slow
def test_changes_that_the_autopilot_would_undo_need_a_pause(starling) -> None:
    cluster = stable_cluster(4)
    reshard = f"reshard {FIRST} --to {id_of(coordinator_of(cluster))} --slots 2 --yes"
    advice = {
        reshard: "starling scale",
        f"rebalance {FIRST} --yes": "cluster-balance",
        f"add-node 10.0.0.9:{PORT} {FIRST} --replica": "scale --replicas",
        f"del-node {FIRST} {id_of(spare_of(cluster))}": "starling drain",
    }
    for line, text in advice.items():
        refused = starling(cluster, line, code=1)
        assert text in refused.err
        assert "starling pause" in refused.err
    starling(cluster, f"pause {FIRST}")
    assert "may undo" in starling(cluster, reshard, code=0).out


def test_a_cluster_that_does_not_balance_itself_may_be_resharded(starling) -> None:
    cluster = stable_cluster(3, cluster_balance="off")
    starling(cluster, f"reshard {FIRST} --to {FIRST} --slots 2 --yes", code=0)


def test_fix_does_not_turn_a_spare_into_a_shard(starling) -> None:
    cluster = stable_cluster(4)
    coordinator = coordinator_of(cluster)
    coordinator.call("CLUSTER", "AUTOPILOT", "PAUSE")
    slot = str(core_of(coordinator).queries.slot_ranges(id_of(coordinator))[0][0])
    for host in cluster.hosts:
        host.call("CLUSTER", "DELSLOTS", slot)
    starling(cluster, f"fix {FIRST}", code=0)
    assert (core_of(coordinator).queries.size(), core_of(coordinator).queries.slots_assigned()) == (3, 16384)


def test_create_leaves_nodes_with_seeds_alone(starling) -> None:
    cluster = blank_nodes(3, replicas=1)
    nodes = " ".join(f"{host.host}:{PORT}" for host in cluster.hosts)
    for option in ("--yes", "--ensure"):
        assert "by themselves" in starling(cluster, f"create {nodes} {option}").err
