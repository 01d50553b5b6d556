"""What `starling dashboard --play` plays with: a cluster of its own, or one that runs on this machine."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path

from starling.tools.admin.client import Access, Address, AdminError, show
from starling.tools.output import say
from starling.tools.play.controller import ClusterPlay, course
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.existing import find_cluster
from starling.tools.testing.running import RunningCluster


@contextmanager
def play_session(where: Address | None, access: Access) -> Iterator[tuple[Address, ClusterPlay]]:
    """An address of the cluster, and what the page may do to it. At the end a cluster of its own is gone, and
    another one is healed. Raises AdminError."""
    if find_spec("redis") is None:
        raise AdminError("redis-py is missing: pip install 'PATH-TO-STARLING[testing]'")
    kind = _own() if where is None else _found(where, access)
    with kind as cluster, ClusterPlay(cluster, course()) as play:
        yield cluster.nodes[0].admin.address, play
        if where is not None:
            say("Healing the cluster ...")


@contextmanager
def _own() -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="starling-play-") as folder:
        say("Starting nine nodes to play with ...")
        with Cluster(Path(folder)) as cluster:
            yield cluster


@contextmanager
def _found(where: Address, access: Access) -> Iterator[RunningCluster]:
    cluster = find_cluster(where, access)
    say(
        f"The page can kill and stop the nodes of {show(where)}, and move its slots. What a node has only in "
        "memory is lost when it is killed."
    )
    say("Meanwhile clients write keys that begin with starling:writes: and are deleted at the end.")
    try:
        yield cluster
        say("All its nodes run again.")
    finally:
        cluster.close()
