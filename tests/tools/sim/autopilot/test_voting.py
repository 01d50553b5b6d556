"""Tests the check that only one primary of an unsharded cluster acknowledges writes."""

from types import SimpleNamespace

import pytest

from starling.tools.sim.autopilot.voting import Voting
from tests.cluster.node.replication.unsharded import running

pytestmark = pytest.mark.slow


def test_an_old_primary_may_acknowledge_only_what_it_executed_before_its_successor_began():
    cluster, found = running(), []
    machines = [
        SimpleNamespace(core=host.node.core, node=host.node, world=host.world, node_id=index, name=host.host)
        for index, host in enumerate((cluster.primary, *cluster.replicas))
    ]
    voting = Voting(
        SimpleNamespace(machines=lambda *_: machines, violated=lambda *args: found.append(args[0]))
    )
    cluster.isolate(cluster.primary)
    cluster.until(lambda: cluster.owner() is not cluster.primary, 6000)
    cluster.until(lambda: cluster.owner().node.write_acks.acknowledged >= 0, 6000)
    for machine in machines:
        voting.check(machine)
    old, offset = machines[0], cluster.primary.node.replication.offset
    for acknowledged, expected in ((offset, []), (offset + 1, ["one-writer"])):
        old.node = SimpleNamespace(write_acks=SimpleNamespace(acknowledged=acknowledged))
        voting.check(old)
        assert found == expected
