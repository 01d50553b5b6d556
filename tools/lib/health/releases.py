"""Finds what rules out an upgrade node by node: a member that is too old, or a bus that is still open."""

from __future__ import annotations

from starling.cluster.spec.version import OLDEST_RELEASE, UPGRADE_ADVICE
from starling.tools.lib.client.connection import show
from starling.tools.lib.client.releases import is_oldest_release, is_too_old
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, NodeReport, names

OLDER_RELEASE = Kind(
    "older-release",
    Severity.CRITICAL,
    f"A member runs a release before {OLDEST_RELEASE}, which the nodes and tools of this release refuse",
    UPGRADE_ADVICE,
)
OPEN_BUS = Kind(
    "open-bus",
    Severity.CRITICAL,
    "A cluster of 2.0 still has the open bus of release 1.4, which no node of this release can use",
    "Start each member that is down with release 2.0, or remove it. The bus then closes within seconds",
)


def find(report: ClusterReport) -> list[Finding]:
    if not (old := _old_members(report)):
        return []
    runs = f"{names(old)} {'run' if old[1:] else 'runs'}"
    text = f"{runs} a release before {OLDEST_RELEASE}, which the nodes and tools of this release refuse"
    return [OLDER_RELEASE.found(old, text)]


def blocking(report: ClusterReport) -> list[Finding]:
    """Like find(), but only while an old member answers or owns slots. The other rules would misread its
    answers, or take the refusal for a partition and advise a takeover.
    """
    return find(report) if any(each.version or each.slots for each in _old_members(report)) else []


def find_open_bus(report: ClusterReport) -> list[Finding]:
    if not (members := [each for each in report.members if _has_open_bus(report.of(each))]):
        return []
    text = (
        f"The cluster bus of {names(members)} is still open to every host, because not all members have been "
        "seen running release 2.0. Upgrade no node yet: it could not rejoin"
    )
    silent = (each for each in report.members if each.id in report.silent and not each.slots)
    command = f"starling {'drain' if report.status.is_managed else 'del-node'} {report.entry}"
    removals = (
        Remedy(f"If {each.name} is gone for good, remove it", f"{command} {each.id}") for each in silent
    )
    return [OPEN_BUS.found(members, text, Remedy(OPEN_BUS.remedy), *removals)]


def _has_open_bus(node: NodeReport) -> bool:
    is_unprotected = node.directive("cluster-secret") == "" and node.directive("tls-cluster") == "no"
    is_reported = is_oldest_release(node.fields) and "cluster_state" in node.fields
    return is_unprotected and is_reported and "cluster_bus_closed" not in node.fields


def _old_members(report: ClusterReport) -> list[MemberStatus]:
    """A member's own answer counts first, because the others learn of its upgrade a moment later."""
    lists = (node.fields.get("cluster_nodes_refused", "") for node in report.nodes.values())
    refused = {address for each in lists for address in each.split(",")}

    def is_old(member: MemberStatus) -> bool:
        if member.version:
            return is_too_old(report.of(member).fields)
        return show(member.address).replace(":", ".") in refused  # CLUSTER INFO has no colons in values.

    return list(filter(is_old, report.members))
