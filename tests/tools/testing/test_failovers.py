"""Runs consecutive failovers on one shared cluster: 3 in `make test-all` and 50 in `make failovers`."""

from __future__ import annotations

import os

import pytest

from starling.testing import Cluster, Node

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]

COUNT = int(os.environ.get("STARLING_FAILOVERS", "3"))


def cut_off(cluster: Cluster, node: Node) -> None:
    cluster.partition([node])


def kill(cluster: Cluster, node: Node) -> None:
    node.kill()


def pause(cluster: Cluster, node: Node) -> None:
    node.pause()


@pytest.mark.parametrize("number", range(COUNT))
@pytest.mark.ci_cases(2)
def test_no_acknowledged_write_is_lost(starling_cluster: Cluster, number: int) -> None:
    inject_fault = (kill, pause, cut_off)[number % 3]
    key = f"order:{number}"
    primary = starling_cluster.primary_of(key)
    with starling_cluster.client(socket_timeout=1) as client:
        client.set(key, "taken")
        with starling_cluster.writes() as writes:
            inject_fault(starling_cluster, primary)
            starling_cluster.wait_failover()
            assert starling_cluster.primary_of(key) is not primary
            assert client.get(key) == b"taken"
    assert not writes.lost
