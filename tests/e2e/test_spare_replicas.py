"""Tests replica migration: a primary without replicas gets one from a primary that has several."""

from __future__ import annotations

import pytest

from starling.tools.lib.members.form import link_is_up
from starling.tools.lib.nodes.topology import view
from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def test_a_spare_replica_migrates_when_the_barrier_allows_it(cluster: RunningCluster) -> None:
    rich, poor, other = (member.address[1] for member in cluster.primaries())
    (given,) = _replicas(cluster, seen_by=rich, of=other)
    cluster.client(given).call("CLUSTER", "REPLICATE", cluster.myself(rich).id)
    until("two replicas", lambda: len(_replicas(cluster, seen_by=poor, of=rich)) == 2)
    spare = _replicas(cluster, seen_by=poor, of=rich)
    (lost,) = _replicas(cluster, seen_by=poor, of=poor)
    _set_barrier(cluster, spare, 2)
    cluster.kill(lost)
    until("the dead one to be found", lambda: all(_failed(cluster, port) == {lost} for port in spare))
    assert _replicas(cluster, seen_by=poor, of=rich) == spare
    _set_barrier(cluster, spare, 1)
    until("one to move", lambda: _replicas(cluster, seen_by=poor, of=poor) != {lost})
    (moved,) = _replicas(cluster, seen_by=poor, of=poor) - {lost}
    assert moved == min(spare, key=lambda port: cluster.myself(port).id)
    until("its link", lambda: link_is_up(cluster.client(moved)))
    assert _replicas(cluster, seen_by=moved, of=rich) == spare - {moved}


def _set_barrier(cluster: RunningCluster, ports: set[int], barrier: int) -> None:
    for port in ports:
        cluster.client(port).call("CONFIG", "SET", "cluster-migration-barrier", str(barrier))


def _replicas(cluster: RunningCluster, seen_by: int, of: int) -> set[int]:
    members = view(cluster.client(seen_by))
    primary = next(member for member in members if member.address[1] == of)
    return {member.address[1] for member in members if member.primary_id == primary.id}


def _failed(cluster: RunningCluster, seen_by: int) -> set[int]:
    return {member.address[1] for member in view(cluster.client(seen_by)) if "fail" in member.flags}
