"""The verdict that `check`, `status`, `top` and the dashboard show."""

from __future__ import annotations

from starling.tools.lib.health import (
    archive,
    autopilot,
    bus,
    caches,
    copies,
    indexes,
    links,
    lost_files,
    nodes,
    outages,
    releases,
    settings,
    slots,
    slow_disks,
    standalone,
    writes,
)
from starling.tools.lib.health.findings import Finding, Kind, Severity, worst
from starling.tools.lib.health.reports import ClusterReport

ID_IN_USE = Kind(
    "id-in-use",
    Severity.CRITICAL,
    "The node that you asked runs on a copy of another node's directory",
    "Stop the process on the copied directory, and ask another node for the status",
)

# Causes come before their effects, because a wait shows only the first finding.
_RULES = (
    releases.find,
    releases.find_open_bus,
    outages.find,
    bus.find,
    nodes.find,
    links.find,
    writes.find,
    slow_disks.find,
    copies.find,
    caches.find,
    slots.find,
    autopilot.find,
    settings.find,
    indexes.find,
    archive.find,
)
_STANDALONE_RULES = nodes.find, standalone.find, writes.find_refusals, indexes.find, archive.find


def diagnose(report: ClusterReport) -> list[Finding]:
    """Returns the findings, the most severe first. It does no I/O."""
    entry = report.status.member(report.status.myself)
    if entry is not None and "cluster_node_id_in_use" in report.of(entry).fields:
        # Its view of the other members is outdated, so any further advice could be wrong.
        text = "This process stays out of the cluster, because another one has its node id; see its log"
        return [ID_IN_USE.found([entry], text)]
    if causes := releases.blocking(report) or lost_files.blocking(report):
        return causes
    rules = _STANDALONE_RULES if report.is_standalone else _RULES
    found = [each for rule in rules for each in rule(report)]
    found = sorted(found + nodes.find_unready(report, found), key=lambda each: -each.severity)
    if worst(found) is Severity.CRITICAL:  # The autopilot may be waiting for something that cannot happen.
        return [each for each in found if each.kind is not autopilot.AUTOPILOT_WAITING]
    return found
