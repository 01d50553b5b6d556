"""The replication findings of a standalone node, whose primary and replicas are not in the report."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.console.units import counted
from starling.tools.lib.health.findings import Finding, Remedy
from starling.tools.lib.health.links import REPLICA_SYNCING, SYNC_FAILING
from starling.tools.lib.health.reports import ClusterReport
from starling.tools.lib.health.writes import TOO_FEW_REPLICAS, required_replicas
from starling.tools.lib.nodes.link_errors import explain_link


def find(report: ClusterReport) -> Iterator[Finding]:
    for member in report.members:
        node = report.of(member)
        if member.link in ("down", "syncing"):
            if cause := explain_link(node.fields):
                yield SYNC_FAILING.found([member], f"{member.name} cannot sync: {cause.text.rstrip('.')}")
            else:
                yield REPLICA_SYNCING.found([member], f"{member.name} is not in sync with its primary")
        needed, directive = required_replicas(node)
        if not member.link and (good := node.number("min_slaves_good_slaves", needed)) < needed:
            text = f"{member.name} refuses writes, because {directive} is {needed}"
            remedy = Remedy("Start or reconnect its replicas")
            yield TOO_FEW_REPLICAS.found([member], f"{text}: it has {counted(good, 'good replica')}", remedy)
