"""Helpers that run a ClusterMonitor on a fake cluster, for the tests of `top` and the dashboard."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.nodes.topology import Member
from tests.support.waiting import until
from tests.tools.lib.fake_cluster import HOST, FakeCluster, FakeNode, three_primaries


def four_nodes() -> FakeCluster:
    """Returns a fake cluster of three primaries, plus node 4 as a replica of node 1."""
    fake = three_primaries()
    fake.nodes[4] = FakeNode(4, primary_id=fake.nodes[1].id)
    for node in fake.nodes.values():
        node.known = {1, 2, 3, 4}
    return fake


@contextmanager
def monitored(fake: FakeCluster) -> Iterator[ClusterMonitor]:
    """Yields a ClusterMonitor that polls the fake cluster, once it has polled every node."""
    monitor = ClusterMonitor((HOST, 1), fake.client)
    try:
        until("the first polls", lambda: all(monitor.of(member).fields for member in monitor.members))
        yield monitor
    finally:
        monitor.stop()


def member_at(monitor: ClusterMonitor, port: int) -> Member:
    """Returns the monitored node with this port. Tests cannot use an index, because the order of the members
    depends on which node the monitor last asked for CLUSTER NODES.
    """
    return next(member for member in monitor.members if member.address[1] == port)
