"""Whether clients should be sent to this node: for load balancers, and for Kubernetes, which goes on to
restart the next node once this one is ready.

That must not depend on how other nodes are. If a cluster that is down made all its nodes unready, nobody
could reach them to help, and Kubernetes would wait for ever. So a replica whose primary is gone is ready with
the data that it has.
"""

from __future__ import annotations

from starling.cluster.server.server import Server


def why_not_ready(server: Server) -> str:
    """ "" when it is ready."""
    core, replication = server.core, server.replication
    if server.loading:
        return "it is loading its data"
    if core is not None and not (core.members or core.me.owned):
        return "it has not joined a cluster"
    if replication.data_discarded or replication.syncing:
        return "it is receiving a full sync from its primary"
    if replication.primary is None and (core is None or not core.me.is_replica):
        return ""
    if replication.link_up and not replication.is_behind:
        return ""
    return "" if _primary_is_gone(server) else "it is not in sync with its primary"


def _primary_is_gone(server: Server) -> bool:
    """As far as this node can tell."""
    core, replication = server.core, server.replication
    was_in_step = replication.link.was_up and not replication.is_behind
    if core is None:
        return was_in_step
    # A member that is gone is suspected after half as long again as node-timeout.
    down_ms = server.clock.now_ms - replication.link.down_since_ms
    if was_in_step and down_ms <= 2 * server.options.cluster_node_timeout:
        return True
    primary = core.primary()
    return primary is not None and primary.troubled
