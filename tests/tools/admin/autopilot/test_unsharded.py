"""Tests for `starling status`, `scale`, `drain` and `check` with an unsharded cluster."""

import pytest

from tests.cluster.node.autopilot.stability import stable
from tests.tools.admin.autopilot.addresses import FIRST, at
from tests.tools.admin.autopilot.problems import solve, status_of, takeover

pytestmark = pytest.mark.slow


def test_status_scale_drain_and_check(starling):
    cluster = stable(5)
    shown = starling(cluster, f"status {FIRST}").out
    assert "unsharded, 1 primary with 2 replicas (3 nodes)" in shown
    assert f"Voters:      {', '.join(map(at, cluster.hosts[:3]))} (3 reachable, 2 needed)" in shown
    assert "no database is spread" in starling(cluster, f"scale {FIRST} --shards 3", code=1).err
    for replicas in (4, 2):
        starling(cluster, f"scale {FIRST} --replicas {replicas} --wait", code=0)
        assert len(status_of(starling, cluster)["voters"]) == replicas + 1
    starling(cluster, f"drain {FIRST} {at(cluster.primary)}", code=0)
    assert cluster.primary not in cluster.voters()
    assert "[OK] 3 of 3 voters are reachable." in starling(cluster, f"check {FIRST}", code=0).out


def test_status_needs_an_operator_only_when_most_voters_are_down(starling):
    cluster = stable()
    cluster.primary.crash()
    for _ in range(10):
        assert not status_of(starling, cluster)["problems"]
        cluster.run(500)
    assert (
        "2 of 3 voters are reachable, so none may fail"
        in starling(cluster, f"check {at(cluster.replica)}").out
    )
    cluster.owner().crash()
    assert solve(starling, cluster, "no-majority", "With 1 of 3 voters") == takeover(*cluster.alive())
    assert cluster.owner().call("DBSIZE") == 1


def test_status_advises_a_new_cluster_if_only_a_spare_is_left(starling):
    cluster = stable(4)
    for host in list(cluster.voters()):
        host.crash()
    cluster.run(60_000)
    (spare,) = cluster.alive()
    assert "stop and empty the remaining nodes too" in starling(cluster, f"status {at(spare)}").out


def test_status_and_check_report_an_unfinished_import(starling):
    cluster = stable()
    cluster.primary.call("FLUSHALL")
    warning = f"{at(cluster.primary)} refuses writes until `starling import` has finished"
    for step, is_unfinished in ((["START"], True), (["END", "FORCE"], False)):
        cluster.primary.call("CLUSTER", "IMPORT", *step)
        for subcommand in ("status", "check"):
            shown = starling(cluster, f"{subcommand} {at(cluster.replica)}")
            assert (warning in " ".join(shown.out.split())) == is_unfinished, subcommand
