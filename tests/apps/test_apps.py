"""Runs real Redis applications against a node and, if they support it, against a cluster."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.testing import Server
from tests.apps.javascript import PROGRAMS, run_javascript
from tests.e2e.cluster import RunningCluster
from tests.support.process import output_of

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps")]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    """A cluster of three primaries, each with a replica."""
    with RunningCluster(tmp_path_factory.mktemp("cluster")) as running:
        yield running


@pytest.fixture
def node(starling_server: Server) -> list[str]:
    """Starts a standalone node, and returns `[port, "node"]`, the arguments that point a test program
    at it.
    """
    return [str(starling_server.port), "node"]


@pytest.fixture(params=["node", "cluster"])
def node_or_cluster(request: pytest.FixtureRequest) -> list[str]:
    """Runs a test twice, with the arguments `[port, "node"]` for a standalone node and `[port, "cluster"]`
    for a cluster.
    """
    if request.param == "node":
        address: list[str] = request.getfixturevalue("node")
        return address
    return [str(request.getfixturevalue("cluster").port), "cluster"]


@pytest.mark.parametrize("program", ["celery_tasks.py", "rq_and_huey.py"])
def test_queues_in_python(node: list[str], program: str) -> None:
    output_of(sys.executable, PROGRAMS / program, *node)


@pytest.mark.parametrize("program", ["django_cache.py", "locks_and_limits.py"])
def test_caches_and_locks_in_python(node_or_cluster: list[str], program: str) -> None:
    output_of(sys.executable, PROGRAMS / program, *node_or_cluster)


def test_queues_in_javascript(node_or_cluster: list[str]) -> None:
    run_javascript("bullmq.cjs", *node_or_cluster)


def test_node_redis_follows_a_slot_migration_by_pushes(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, 3, 0, **{"cluster-maintenance-notifications": "yes"}) as running:
        run_javascript("maintenance.cjs", str(running.port))


def test_ioredis_over_tls(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, 3, 0, tls=True) as running:
        tls = running.local.tls
        run_javascript("tls.cjs", str(running.port), tls.ca_file, tls.certificate, tls.key)
