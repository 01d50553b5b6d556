"""Finds the members whose older release makes the others refuse some writes."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.health.findings import Finding, Kind, Severity
from starling.tools.lib.health.reports import ClusterReport, names

# Every rolling upgrade passes through this state, and `status --wait` would wait for an error to end.
OLDER_RELEASE = Kind(
    "older-release",
    Severity.WARNING,
    "A member runs an older release, so the upgraded nodes refuse to write data that it cannot hold",
    "Upgrade the node, or remove it from the cluster",
)


def find(report: ClusterReport) -> Iterator[Finding]:
    """Relies on the nodes that refuse the writes, which also know the release of a member that is down."""
    older = {
        node_id
        for node in report.nodes.values()
        for node_id in node.fields.get("cluster_older_release_ids", "").split()
        # A node counts a member as old until it has heard from it after an upgrade.
        if node_id not in report.nodes
        or report.nodes[node_id].fields.get("starling_version") != node.fields.get("starling_version")
    }
    if members := [each for each in report.members if each.id in older]:
        text = f"{_refused(report)} are refused until {names(members)} "
        yield OLDER_RELEASE.found(members, text + f"{'are' if members[1:] else 'is'} upgraded")


def _refused(report: ClusterReport) -> str:
    """Nodes of release 1.3 do not name the features, because they know only those that 1.2 lacks."""
    lists = (node.fields.get("cluster_older_release_lacks", "") for node in report.nodes.values())
    features = sorted({name for each in lists for name in each.split()})
    if not features or "JSON" in features:
        return "JSON writes and new search indexes"
    return f"{' and '.join(features)} writes"
