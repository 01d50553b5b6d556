"""Finds the members whose release is too old for the other nodes and for the tools."""

from __future__ import annotations

from starling.cluster.spec.version import OLDEST_RELEASE, UPGRADE_ADVICE
from starling.tools.lib.client.connection import show
from starling.tools.lib.client.releases import is_too_old
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, names

OLDER_RELEASE = Kind(
    "older-release",
    Severity.CRITICAL,
    f"A member runs a release before {OLDEST_RELEASE}, which the nodes and tools of this release refuse",
    UPGRADE_ADVICE,
)


def find(report: ClusterReport) -> list[Finding]:
    if not (old := _old_members(report)):
        return []
    runs = f"{names(old)} {'run' if old[1:] else 'runs'}"
    if not any(each.version for each in old):  # A cluster with several databases refuses 1.4 too.
        remedy = Remedy("Start the refused nodes with this release")
        return [OLDER_RELEASE.found(old, f"{runs} an older release, which the other nodes refuse", remedy)]
    text = f"{runs} a release before {OLDEST_RELEASE}, which the nodes and tools of this release refuse"
    return [OLDER_RELEASE.found(old, text)]


def blocking(report: ClusterReport) -> list[Finding]:
    """Like find(), but only while an old member answers or owns slots. The other rules would misread its
    answers, or take the refusal for a partition and advise a takeover.
    """
    return find(report) if any(each.version or each.slots for each in _old_members(report)) else []


def _old_members(report: ClusterReport) -> list[MemberStatus]:
    """A member's own answer counts first, because the others learn of its upgrade a moment later."""
    lists = (node.fields.get("cluster_nodes_refused", "") for node in report.nodes.values())
    refused = {address for each in lists for address in each.split(",")}

    def is_old(member: MemberStatus) -> bool:
        if member.version:
            return is_too_old(report.of(member).fields)
        return show(member.address).replace(":", ".") in refused  # CLUSTER INFO has no colons in values.

    return list(filter(is_old, report.members))
