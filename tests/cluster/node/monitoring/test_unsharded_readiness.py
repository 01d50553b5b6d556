"""Tests that a rolling restart which waits for readiness keeps the majority of an unsharded cluster."""

import pytest

from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.tools.sim.nodes.world import SimDisk
from tests.cluster.node.autopilot.stability import stable

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("down_ms", [0, 8000])
def test_a_voter_that_lost_its_disk_is_ready_only_once_it_votes_again(down_ms):
    cluster = stable(cluster_replace_after_ms="300000")
    for host in reversed(cluster.hosts):
        host.crash()
        cluster.run(down_ms)
        host.disk = SimDisk()
        host.start()
        cluster.until(lambda: not why_not_ready(host.node.server), 60_000)  # noqa: B023
        assert {*cluster.voters()} == {*cluster.hosts}
    assert cluster.held_by(cluster.owner()) == cluster.written


def test_a_spare_is_ready_while_a_voter_is_down():
    cluster = stable(4, cluster_replace_after_ms="300000")
    cluster.replica.crash()
    cluster.run(8000)
    assert [why_not_ready(host.node.server) for host in cluster.alive()] == [""] * 3
