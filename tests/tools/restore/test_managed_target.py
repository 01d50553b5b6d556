"""Tests for the target of a restore in a simulated self-managing cluster."""

from __future__ import annotations

import pytest

from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.bulk.writing import functions
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.client.connection import NO_AUTH
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.process import SimProcess
from tests.support.managed import stable_cluster

pytestmark = pytest.mark.e2e

ENTRY = ("10.0.0.1", PORT)
LIBRARIES = {"l": b"#!lua name=l\nredis.register_function('f', function() return 1 end)"}


def test_spares_are_left_out_and_a_new_shard_is_no_failover() -> None:
    cluster = stable_cluster(8, replicas=1, cluster_write_acks="1")

    def restore(_process: SimProcess) -> None:
        target, control = Target(Nodes(ENTRY, NO_AUTH, print)), Control(ENTRY)
        before = target.histories()
        functions.load(target.primaries(), LIBRARIES, replace=False)  # A spare would reply NOREPLICAS.
        control.scale(shards=4)
        control.wait_stable()
        assert len(target.primaries()) == 4
        assert functions.missing(target.primaries(), LIBRARIES) == []
        assert before <= target.histories(with_spares=True)

    process = SimProcess(cluster, "10.0.9.1", restore)
    cluster.until(lambda: not process.alive, 120_000)
