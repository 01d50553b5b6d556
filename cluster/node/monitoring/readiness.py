"""Decides whether this node should get traffic. Load balancers use this, and Kubernetes waits for it before
it restarts the next node. The findings and the alerts get the same answer, as cluster_not_ready in CLUSTER
INFO and as the metric starling_ready.

Trouble on other nodes must never make this one unready. If an outage made every node unready, operators
could not reach them and Kubernetes would wait forever. A replica whose primary is down is therefore ready
with the data that it has, and a sick node is ready unless a healthy one can take its traffic.
"""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.server.server import Server
from starling.protocol.gossip.health import IndexState


def why_not_ready(server: Server) -> str:
    """Returns the reason why the node is not ready, or "" if it is ready."""
    core, replication = server.core, server.replication
    if server.loading:
        return "it is loading its data"
    if core is not None and core.identity.holder_address:
        return f"the process at {core.identity.holder_address} has its node id"
    if core is not None and server.sickness and _has_substitute(server, core):
        return f"it is sick: {server.sickness}"
    if core is not None and (reason := core.discovery.reason):
        return f"it has not joined a cluster: {reason}"
    if core is not None and core.upgrade_obstacle:
        return f"it {core.upgrade_obstacle}"
    if core is not None and not (core.members.others or core.me.owned):
        return "it has not joined a cluster"
    if core is not None and core.is_ok and not core.shared.is_current:
        return f"it may lack shared changes, and waits for {core.shared.waits_for}"
    if core is not None and core.autopilot.is_needed_as_replica:
        # A rolling restart must not go on to the shard's last copy.
        return "it is about to become the replica of a shard that lacks one"
    if replication.data.state.is_discarded or server.replica_side.syncing:
        return "it is receiving a full sync from its primary"
    if core is not None and core.autopilot.is_needed_as_voter:
        # A rolling restart that went on to the next voter would cost the majority, without disks for good.
        return "it is about to become a voter"
    if replication.primary is None and (core is None or not core.me.is_replica):
        return ""
    if replication.divergence.will_resync and server.replica_side.link_up:
        # It cannot take over until then. One that needs an upgrade instead must not stall the rollout.
        return "it could not apply a command from its primary, and needs a full sync"
    if replication.primary is not None and not replication.is_stale:
        builds = server.search.builds
        if builds.state() is IndexState.LOADING and not _primary_is_gone(server):
            # A primary is ready meanwhile, because no other node can serve its keys.
            return f"it is building its search indexes ({builds.percent()}% done)"
        return "" if core is None else _why_no_successor(server, core)
    return "" if _primary_is_gone(server) else "it is not in sync with its primary"


def _why_no_successor(server: Server, core: Core) -> str:
    """A rolling restart must not go on while a linked replica cannot acknowledge writes, or could not catch
    up during its primary's shutdown.
    """
    replication = server.replication
    if core.settings.write_acks and replication.awaits_aof():
        return "it is writing its first AOF"
    if core.local_copy.is_lagging and not (replication.divergence.error or _primary_is_gone(server)):
        return "it lags behind its primary"
    return ""


def _has_substitute(server: Server, core: Core) -> bool:
    """Whether this node's primary, or one of its synced replicas, is healthy. A spare needs no substitute."""
    if core.me.is_replica:
        others = [core.members.my_primary()]
    elif core.me.owned:
        others = [core.members.get(each.node_id) for each in server.primary_side.replicas if each.is_online]
        others = [each for each in others if each and each.indexes is not IndexState.LOADING]
    else:
        return True
    return any(each and not (each.health.is_sick or each.failing or each.is_loading) for each in others)


def _primary_is_gone(server: Server) -> bool:
    """Whether this replica's primary appears to be down."""
    core, replication = server.core, server.replication
    was_in_sync = (
        server.replica_side.link.was_up
        and replication.data.state.is_complete
        and not server.replica_side.link_up
    )
    if core is None:
        return was_in_sync
    # A dead member is suspected only after 1.5 node timeouts, so assume that it is down until then.
    down_ms = server.clock.monotonic_ms() - server.replica_side.link.down_since_ms
    if was_in_sync and down_ms <= 2 * server.options.cluster_node_timeout:
        return True
    primary = core.members.my_primary()
    return primary is not None and primary.failing
