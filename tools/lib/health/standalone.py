"""The replication findings of a standalone node, whose primary and replicas are not in the report."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.console.units import counted
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Remedy
from starling.tools.lib.health.links import REPLICA_SYNCING, SYNC_FAILING
from starling.tools.lib.health.reports import ClusterReport, NodeReport
from starling.tools.lib.health.sick_remedies import on_node
from starling.tools.lib.health.writes import TOO_FEW_REPLICAS, required_replicas
from starling.tools.lib.nodes.link_errors import explain_link


def find(report: ClusterReport) -> Iterator[Finding]:
    for member in report.members:
        node = report.of(member)
        if "master_sync_held" in node.fields:
            yield _held(member, node)
        elif member.link in ("down", "syncing"):
            if cause := explain_link(node.fields):
                yield SYNC_FAILING.found([member], f"{member.name} cannot sync: {cause.text.rstrip('.')}")
            else:
                yield REPLICA_SYNCING.found([member], f"{member.name} is not in sync with its primary")
        needed, directive = required_replicas(node)
        if not member.link and (good := node.number("min_slaves_good_slaves", needed)) < needed:
            text = f"{member.name} refuses writes, because {directive} is {needed}"
            remedy = Remedy("Start or reconnect its replicas")
            yield TOO_FEW_REPLICAS.found([member], f"{text}: it has {counted(good, 'good replica')}", remedy)


def _held(member: MemberStatus, node: NodeReport) -> Finding:
    primary = f"{node.fields['master_host']} {node.fields['master_port']}"
    return SYNC_FAILING.found(
        [member],
        f"{member.name} keeps its keys and does not sync, because its primary has started without its data",
        Remedy("If the primary's data directory still exists, restart the primary on it"),
        Remedy(
            "Or stop the primary, promote this replica, and start the primary as its replica",
            on_node(member, "REPLICAOF NO ONE"),
            "the writes that the primary has taken since its start",
        ),
        Remedy("Or sync it anyway", on_node(member, f"REPLICAOF {primary}"), "all keys of this replica"),
    )
