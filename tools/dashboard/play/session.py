"""Sets up the cluster for `starling dashboard --play`: a temporary one, or one that is already running
here.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager

from starling.tools.dashboard.play.controller import ClusterPlay, course
from starling.tools.lib.client.connection import Access, Address, show
from starling.tools.lib.console.output import say
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.existing import find_cluster
from starling.tools.testing.network import NO_NETWORK_FAULTS
from starling.tools.testing.running import RunningCluster


@contextmanager
def play_session(where: Address | None, access: Access) -> Iterator[tuple[Address, ClusterPlay]]:
    """Sets up `starling dashboard --play` for the cluster at `where`, or for a new temporary cluster if that
    is None.

    Yields one node's address and the object that injects faults. On exit, a temporary cluster is deleted, and
    an existing cluster has all injected faults undone. Raises AdminError if the setup fails.
    """
    context = _temporary_cluster() if where is None else _existing_cluster(where, access)
    with context as cluster, ClusterPlay(cluster, course()) as play:
        yield cluster.nodes[0].admin.address, play


@contextmanager
def _temporary_cluster() -> Iterator[Cluster]:
    say("Starting a temporary cluster of nine nodes ...")
    with (
        tempfile.TemporaryDirectory(prefix="starling-play-") as folder,
        Cluster(folder, cluster_slot_stats_enabled=True) as cluster,
    ):
        if not cluster.has_network_faults:
            say(NO_NETWORK_FAULTS)
        yield cluster


@contextmanager
def _existing_cluster(where: Address, access: Access) -> Iterator[RunningCluster]:
    cluster = find_cluster(where, access)
    say(
        f"The dashboard can kill and pause the nodes of {show(where)}, and move its slots. Data that is only "
        "in memory is lost when a node is killed."
    )
    say("Background clients write keys with the prefix starling:writes: and delete them on exit.")
    with closing(cluster):
        yield cluster
