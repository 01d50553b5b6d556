"""A flock that `starling top` watches, with a replica of the first node."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from starling.tools.admin.topology import Member
from starling.tools.live.monitor import ClusterMonitor
from tests.tools.admin.fake_cluster import HOST, FakeCluster, FakeNode, three_primaries


def four_nodes() -> FakeCluster:
    """Node 4 is a replica of node 1."""
    fake = three_primaries()
    fake.nodes[4] = FakeNode(4, primary_id=fake.nodes[1].id)
    for node in fake.nodes.values():
        node.known = {1, 2, 3, 4}
    return fake


@contextmanager
def monitored(fake: FakeCluster) -> Iterator[ClusterMonitor]:
    """The nodes, after each has been heard."""
    monitor = ClusterMonitor((HOST, 1), fake.client)
    try:
        wait_for(lambda: all(monitor.of(member).fields for member in monitor.members))
        yield monitor
    finally:
        monitor.stop()


def member_at(monitor: ClusterMonitor, port: int) -> Member:
    """The order of the members is that of whichever node has told of them last."""
    return next(member for member in monitor.members if member.address[1] == port)


def wait_for(is_so: Callable[[], bool]) -> None:
    """Polls, for ten seconds at most."""
    deadline_s = time.monotonic() + 10
    while not is_so():
        assert time.monotonic() < deadline_s
        time.sleep(0.005)
