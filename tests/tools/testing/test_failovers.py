"""Runs consecutive failovers on one cluster with the default durability.

There are 3 in `make test-all`, and 100 in `make failovers`.
"""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest
import redis

from starling.testing import Cluster, Node
from starling.tools.faults.durability import default_durability
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]

COUNT = int(os.environ.get("STARLING_FAILOVERS", "3"))


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(replicas=1, **default_durability()) as started:
        yield started


def cut_off(cluster: Cluster, node: Node) -> None:
    cluster.partition([node])


def kill(cluster: Cluster, node: Node) -> None:
    node.kill()


def pause(cluster: Cluster, node: Node) -> None:
    node.pause()


@pytest.mark.parametrize("number", range(COUNT))
def test_no_acknowledged_write_is_lost(cluster: Cluster, number: int) -> None:
    inject_fault = (kill, pause, cut_off)[number % 3]
    key = f"order:{number}"
    cluster.heal()
    cluster.wait_replicas(1, cluster.primary_of(key))
    primary = cluster.primary_of(key)
    with cluster.client(socket_timeout=1) as client:
        until("the write", lambda: client.set(key, "taken"), despite=redis.TimeoutError)
        with cluster.writes() as writes:
            inject_fault(cluster, primary)
            cluster.wait_failover()
            assert cluster.primary_of(key) is not primary
            assert until("a reply", lambda: [client.get(key)], despite=redis.TimeoutError) == [b"taken"]
    assert not writes.lost
