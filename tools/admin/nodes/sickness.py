"""Reads from nodes why they are sick: running, but unable to serve or save writes."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.admin.client import AdminError, parse_fields
from starling.tools.admin.nodes.topology import Cluster, Member

SICKNESS = "cluster_node_sickness"
"""The field of CLUSTER INFO with the cause. It is absent on a healthy node."""


def unfit_members(cluster: Cluster) -> Iterator[tuple[Member, str]]:
    """Yields each reachable member that is sick or waits for an operator, with a description."""
    for member in cluster.members:
        try:
            fields = parse_fields(cluster.client(member).text("CLUSTER", "INFO").splitlines())
        except AdminError:
            continue
        if SICKNESS in fields:
            yield member, f"is sick: {fields[SICKNESS]}"
        if obstacle := fields.get("cluster_failover_blocked"):
            verb = "serve" if member.is_primary else "take over"
            yield member, f"cannot {verb} ({obstacle}); see `starling status`"
