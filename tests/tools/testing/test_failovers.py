"""Runs consecutive failovers on one shared cluster: 3 in `make test-all` and 50 in `make failovers`."""

from __future__ import annotations

import os

import pytest
import redis

from starling.testing import Cluster, Node
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]

COUNT = int(os.environ.get("STARLING_FAILOVERS", "3"))


def cut_off(cluster: Cluster, node: Node) -> None:
    cluster.partition([node])


def kill(cluster: Cluster, node: Node) -> None:
    node.kill()


def pause(cluster: Cluster, node: Node) -> None:
    node.pause()


@pytest.mark.parametrize("number", range(COUNT))
def test_no_acknowledged_write_is_lost(starling_cluster: Cluster, number: int) -> None:
    inject_fault = (kill, pause, cut_off)[number % 3]
    key = f"order:{number}"
    primary = starling_cluster.primary_of(key)
    with starling_cluster.client(socket_timeout=1) as client:
        until("the write", lambda: client.set(key, "taken"), despite=redis.TimeoutError)
        with starling_cluster.writes() as writes:
            inject_fault(starling_cluster, primary)
            starling_cluster.wait_failover()
            assert starling_cluster.primary_of(key) is not primary
            assert until("a reply", lambda: [client.get(key)], despite=redis.TimeoutError) == [b"taken"]
    assert not writes.lost
