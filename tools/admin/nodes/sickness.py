"""Reads from nodes why they are sick: running, but unable to serve or save writes."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.admin.client import AdminError, ServerError, parse_fields
from starling.tools.admin.nodes.topology import Cluster, Member

SICKNESS = "cluster_node_sickness"
"""The field of CLUSTER INFO with the cause. It is absent on a healthy node."""
BUSY_SICKNESS = "a script has run for longer than busy-reply-threshold"


def unfit_members(cluster: Cluster) -> Iterator[tuple[Member, str, bool]]:
    """Yields each reachable member that is sick, waits for an operator or refuses us, with a description
    and whether that fails a check.
    """
    for member in cluster.members:
        try:
            if member.id not in cluster.views:
                cluster.client(member).call("CLUSTER", "NODES")
            fields = parse_fields(cluster.client(member).text("CLUSTER", "INFO").splitlines())
        except ServerError as error:
            if error.code == "BUSY":
                yield member, f"is sick: {BUSY_SICKNESS}", bool(member.slots)
            elif member.id not in cluster.views:
                is_login = error.code in ("NOAUTH", "WRONGPASS", "NOPERM")
                cause = ", because its users or passwords differ" if is_login else ""
                yield member, f"cannot be checked{cause}: {error.reply.rstrip('.')}", True
            continue
        except AdminError:
            continue
        if SICKNESS in fields:
            yield member, f"is sick: {fields[SICKNESS]}", bool(member.slots)
        if obstacle := fields.get("cluster_failover_blocked"):
            verb = "serve" if member.is_primary else "take over"
            yield member, f"cannot {verb} ({obstacle}); see `starling status`", bool(member.slots)
