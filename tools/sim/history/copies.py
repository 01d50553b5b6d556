"""Checks at the end of a history that every replica has the data of its primary."""

from __future__ import annotations

from starling.cluster.store.digest import dataset_digest
from starling.tools.sim.history.state import RunState


def differing_copy(state: RunState) -> str:
    """Describes the first replica whose data differs from that of its running primary, or returns ""."""
    digests = {host: dataset_digest(host.node.server.databases) for host in state.members()}
    for primary, digest in digests.items():
        for replica in state.replicas_of(primary):
            if digests[replica] != digest:
                return f"the data of {replica.host} differs from that of its primary {primary.host}"
    return ""
