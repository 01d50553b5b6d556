"""A flock that `starling top` watches, with a replica of the first node."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from starling.tools.admin.topology import Member
from starling.tools.live.nodes import Nodes
from tests.tools.admin.flock import HOST, Flock, Node, three


def flock_of_four() -> Flock:
    """Node 4 is a replica of node 1."""
    flock = three()
    flock.nodes[4] = Node(4, primary_id=flock.nodes[1].id)
    for node in flock.nodes.values():
        node.known = {1, 2, 3, 4}
    return flock


@contextmanager
def watched(flock: Flock) -> Iterator[Nodes]:
    """The nodes, after each has been heard."""
    nodes = Nodes((HOST, 1), flock.client)
    try:
        wait_for(lambda: all(nodes.of(member).fields for member in nodes.members))
        yield nodes
    finally:
        nodes.end()


def member_at(nodes: Nodes, port: int) -> Member:
    """The order of the members is that of whichever node has told of them last."""
    return next(member for member in nodes.members if member.address[1] == port)


def wait_for(is_so: Callable[[], bool]) -> None:
    """Polls, for ten seconds at most."""
    deadline_s = time.monotonic() + 10
    while not is_so():
        assert time.monotonic() < deadline_s
        time.sleep(0.005)
