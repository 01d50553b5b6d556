"""Tests setting and rotating `cluster-secret` under load, and excluding a node with the wrong secret."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.tools.lib.members.membership import failover
from starling.tools.lib.nodes.topology import cluster_info, view
from tests.e2e.broadcast import broadcast
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import Load
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

OLD, NEW = "0123456789abcdef", "fedcba9876543210"


@pytest.fixture
def cluster(tmp_path: Path, request: pytest.FixtureRequest, by_tls: bool) -> Iterator[RunningCluster]:
    """A cluster whose `cluster-secret` directive is set to the fixture's parameter."""
    options = {"cluster-node-timeout": "5000", "cluster-secret": str(request.param)}
    with RunningCluster(tmp_path, 3, 1, tls=by_tls, **options) as running:
        yield running


def roles(cluster: RunningCluster) -> list[object]:
    member_lists = (view(client) for client in cluster.local.clients.values())
    return [sorted((one.id, one.primary_id, one.epoch) for one in members) for members in member_lists]


@pytest.mark.parametrize("cluster", [""], indirect=True)
def test_rotating_the_secret_causes_no_client_errors(cluster: RunningCluster) -> None:
    before = roles(cluster)
    with Load(cluster.redis) as load:
        for secrets in (OLD, f"{OLD} {NEW}", f"{NEW} {OLD}", NEW):
            load.wait_for_writes(200)
            for client in cluster.local.clients.values():
                client.call("CONFIG", "SET", "cluster-secret", secrets)
            assert broadcast(cluster, 30).faults == []
        assert roles(cluster) == before
        failover(cluster.client(cluster.port + 3), "")
        load.wait_for_writes(200)
    assert load.stats.errors == []


@pytest.mark.parametrize("cluster", [OLD], indirect=True)
def test_a_node_with_the_wrong_secret_is_excluded_until_it_is_corrected(cluster: RunningCluster) -> None:
    odd = cluster.client(cluster.port + 5)
    odd.call("CONFIG", "SET", "cluster-secret", NEW)
    until("the others to miss it", lambda: _is_missed(cluster))
    for node_dir in cluster.local.node_dirs:
        lines = [line for line in node_dir.log.read_text().splitlines() if "missing cluster-secret" in line]
        assert len(lines) == (5 if node_dir.port == cluster.port + 5 else 1), "\n".join(lines)
    assert int(cluster_info(odd)["cluster_stats_frames_unauthenticated"]) > 0
    odd.call("CONFIG", "SET", "cluster-secret", OLD)
    cluster.wait_until_ok()


def _is_missed(cluster: RunningCluster) -> bool:
    return any("fail" in member.flags for member in view(cluster.client(cluster.port)))
