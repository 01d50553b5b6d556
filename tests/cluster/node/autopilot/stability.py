"""Waits until the autopilot of a simulated unsharded cluster has nothing left to do."""

from starling.tools.lib.health.autopilot_status import parse_status
from tests.cluster.node.replication.unsharded import Unsharded


def is_stable(cluster):
    core = cluster.owner().node.core
    status = parse_status(cluster.owner().call("CLUSTER", "AUTOPILOT", "STATUS"))
    return status.is_stable and len(core.voters.ids) == core.management.config.shape.size


def until_stable(cluster):
    for _ in range(200):
        if is_stable(cluster):
            return
        cluster.run(200)
    raise TimeoutError(cluster.owner().node.core.autopilot.reason)


def stable(count=3, **settings):
    cluster = Unsharded(count, **settings)
    cluster.write()
    until_stable(cluster)
    return cluster
