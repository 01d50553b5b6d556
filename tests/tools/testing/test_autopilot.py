"""Tests starling.testing and chaos scenarios on a cluster that manages itself."""

from __future__ import annotations

import pytest

from starling.testing import AdminError, Cluster, Options
from starling.tools.chaos.run import Run
from starling.tools.faults.scenario import read_scenario, rounds_of

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(replicas=1, spares=2, cluster_settle_ms=200) as started:
        yield started


def test_directives_and_spares_make_the_cluster_managed():
    assert Options(spares=1).managed
    shape = {"cluster_shards": 4, "cluster-replicas": 1, "hz": 20}
    assert Options(directives=shape) == Options(primaries=4, replicas=1, managed=True, directives={"hz": 20})
    assert not Options(directives={"cluster-shards": 0}).managed
    with pytest.raises(ValueError, match="primaries contradicts cluster-shards"):
        Options(primaries=5, directives=shape)
    with pytest.raises(ValueError, match="primaries must be an integer of at least 1"):
        Options(directives={"cluster-shards": "many"})


def test_an_unmanaged_cluster_has_no_autopilot_to_steer(starling_cluster):
    assert (starling_cluster.autopilot.is_on, starling_cluster.autopilot.spares()) == (False, [])
    with pytest.raises(ValueError, match="does not manage itself"):
        starling_cluster.autopilot.scale(4)


def test_a_managed_cluster_fails_over_by_its_node_timeout(cluster):
    replies = [node.admin.call("CONFIG", "GET", "cluster-fast-failover") for node in cluster.nodes]
    assert {reply[1] for reply in replies} == {b"no"}


def test_a_scenario_scales_under_faults_and_reset_restores_the_shape(cluster):
    nodes = list(cluster.nodes)
    steps = ["scale 4", "lose-folder autopilot coordinator", "heal", "wait-stable"]
    steps += ["pause-autopilot", "move-slots 5 primary 1"]
    run = Run(cluster, lambda _: None, is_lenient=False)
    run.play(rounds_of(read_scenario(steps)))
    assert run.report.is_good, run.report
    assert (len(cluster.primaries()), cluster.autopilot.status().state) == (4, "paused")
    cluster.reset()
    assert "recreate" not in cluster.event_log.text()
    assert (cluster.nodes, len(cluster.primaries()), len(cluster.autopilot.spares())) == (nodes, 3, 2)
    assert not any("keys=" in node.admin.text("INFO", "keyspace") for node in nodes)


def test_nodes_join_as_spares_and_leave_by_a_drain(cluster):
    with pytest.raises(ValueError, match="assigns roles itself"):
        cluster.add_node(cluster.primaries()[0])
    with pytest.raises(AdminError, match="SHARDS must be from 1 to 16384"):
        cluster.autopilot.scale(0)
    assert cluster.add_node() in cluster.autopilot.spares()
    cluster.client().set("a", "kept")
    cluster.remove_node(cluster.primary_of("a"))
    cluster.wait_ok()
    assert cluster.client().get("a") == b"kept"
    assert len(cluster.autopilot.status().members) == len(cluster.nodes) == 8
