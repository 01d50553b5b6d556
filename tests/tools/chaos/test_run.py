from __future__ import annotations

import pytest

from starling.testing import Cluster
from starling.tools.chaos.run import Run
from starling.tools.faults.scenario import read_scenario

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


def test_lost_write_ends_the_run(starling_cluster: Cluster) -> None:
    def on_output(line: str) -> None:
        if line.endswith("heal"):
            with starling_cluster.client() as client:
                client.delete(*client.scan_iter("starling:writes:*"))

    run = Run(starling_cluster, on_output, is_lenient=False)
    run.play([read_scenario(["heal"])] * 2)
    assert [fault for _, fault in run.report.faults] == ["heal"]
    assert run.report.lost
    assert not run.report.is_good


def test_interrupted_run_counts_unchecked_writes(starling_cluster: Cluster) -> None:
    def on_output(line: str) -> None:
        if "delay" in line:
            raise KeyboardInterrupt

    run = Run(starling_cluster, on_output, is_lenient=False)
    with pytest.raises(KeyboardInterrupt):
        run.play([read_scenario(["heal"]), read_scenario(["delay 1", "heal"])])
    assert 0 < run.report.unchecked < run.report.acknowledged
    assert run.report.is_good


def test_failing_step_ends_a_strict_run_and_is_skipped_in_a_lenient_one(starling_cluster: Cluster) -> None:
    rounds = [read_scenario(["kill node 99", "heal"])]
    strict, lenient = (Run(starling_cluster, lambda _: None, is_lenient=each) for each in (False, True))
    for run in (strict, lenient):
        run.play(rounds)
    assert strict.report.failure == "kill node 99: there is no node 99: the cluster has 9"
    assert lenient.report.is_good
    assert [fault for _, fault in lenient.report.faults] == ["heal"]
