"""Clusters of one or two primaries."""

from pathlib import Path

import pytest

from starling.testing import AdminError, Cluster
from starling.tools.cli import main

pytestmark = pytest.mark.e2e


@pytest.mark.starling(primaries=1, replicas=0)
def test_one_node_has_all_slots_and_no_proxy(fresh_starling_cluster: Cluster) -> None:
    cluster = fresh_starling_cluster
    (node,) = cluster.nodes
    assert cluster.network is None
    assert node.admin.call("CLUSTER", "SLOTS")[0][:2] == [0, 16383]
    with pytest.raises(AdminError, match="CROSSSLOT"):
        node.admin.call("MGET", "a", "b")
    with pytest.raises(ValueError, match="at least two nodes"):
        cluster.delay(1)


@pytest.mark.parametrize(
    ("primaries", "replicas"),
    [(1, 0), (2, 1), *(pytest.param(*each, marks=pytest.mark.release) for each in ((1, 1), (2, 0)))],
)
def test_a_lost_primary_is_reported_and_healed(primaries: int, replicas: int) -> None:
    with Cluster(primaries=primaries, replicas=replicas) as cluster:
        assert len(cluster.primaries()) == primaries
        cluster.client().set("a", 1)
        cluster.primary_of("a").kill()
        for wait in (cluster.wait_failover, cluster.wait_ok):
            with pytest.raises(ValueError, match="at least 3 primaries"):
                wait()
        cluster.heal()
        assert cluster.client().get("a") == (b"1" if replicas else None)
        cluster.reset()
        assert cluster.client().incr("a") == 1


def test_a_takeover_counts_as_a_failover() -> None:
    with Cluster(primaries=1, replicas=1, write_acks=0) as cluster:
        primary, replica = cluster.nodes
        primary.kill()
        replica.admin.call("CLUSTER", "FAILOVER", "TAKEOVER")
        cluster.wait_failover()
        assert cluster.primaries() == [replica]


@pytest.mark.parametrize(("primaries", "replicas", "spread"), [(1, 2, "none"), (2, 1, "all")])
def test_a_self_managing_cluster_fails_over(primaries: int, replicas: int, spread: str) -> None:
    with Cluster(primaries=primaries, replicas=replicas, write_acks="auto", one_address=True) as cluster:
        assert (len(cluster.primaries()), str(cluster.spread)) == (primaries, spread)
        cluster.client().set("a", 1)
        cluster.primary_of("a").kill()
        cluster.wait_failover()
        assert cluster.client().get("a") == b"1"


def test_chaos_runs_a_scenario_but_no_random_faults(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    scenario = tmp_path / "pause.txt"
    scenario.write_text("pause primary 1\nheal\n")
    chaos = ["chaos", "--primaries", "1", "--replicas", "0"]
    assert main([*chaos, "--scenario", str(scenario)]) == 0
    assert main(chaos) == 1
    assert "random faults need 3 primaries" in capsys.readouterr().err
