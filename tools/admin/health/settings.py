"""Finds directives, users and function libraries that differ."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.admin.checks.settings import drift
from starling.tools.admin.health.findings import Finding, Kind, Severity
from starling.tools.admin.health.reports import ClusterReport

SETTINGS_DIFFER = Kind(
    "settings-differ",
    Severity.WARNING,
    "A directive, user or function library differs between nodes",
    "List the differences, and give all nodes the same value",
)


def find(report: ClusterReport) -> Iterator[Finding]:
    if report.status.state != "founding":
        nodes = [each.settings for each in report.nodes.values() if each.settings]
        for text in drift(sorted(nodes, key=lambda each: each.node)):
            yield SETTINGS_DIFFER.found((), text, command=f"starling config diff {report.entry}")
