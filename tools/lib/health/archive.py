"""Finds an archive that has fallen behind, from what its archiver last reported to the nodes."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.health.autopilot_status import ArchiveStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport

# Clients are served as usual, and an error would hold up `status --wait` and so every rolling restart.
ARCHIVE_BEHIND = Kind(
    "archive-behind",
    Severity.WARNING,
    "The archive's newest restore point is older than `recovery-max-lag`, or no archiver has reported",
    "Start `starling archive run`, or fix the cause that its log gives",
)


def archive_status(report: ClusterReport) -> ArchiveStatus | None:
    """Takes the latest report, because the archiver may not reach every node."""
    nodes = [each for each in report.nodes.values() if "archive_status" in each.fields]
    if not nodes:
        return None
    reported = [each for each in nodes if "archive_lag_ms" in each.fields]
    node = min(reported or nodes, key=lambda each: each.number("archive_report_age_ms"))
    return ArchiveStatus(
        node.fields["archive_status"],
        node.number("archive_max_lag_seconds"),
        node.number("archive_lag_ms") / 1000 if reported else None,
        node.number("archive_report_age_ms") / 1000 if reported else None,
    )


def find(report: ClusterReport) -> Iterator[Finding]:
    archive = archive_status(report)
    if archive is None or (
        archive.lag_seconds is not None and archive.lag_seconds <= archive.max_lag_seconds
    ):
        return
    text = f"the archive is behind: {archive.summary}"
    if archive.is_reporting:
        action = "The archiver runs. Bring back any shard that is down, or fix the cause that its log gives"
        yield ARCHIVE_BEHIND.found([], text, Remedy(action))
        return
    commands = [report.call_command("REPLCONF archive-point off")]
    if any(each.directive("recovery-max-lag") not in ("0", None) for each in report.nodes.values()):
        # It goes first, because `starling call` exits with 1 while a node is down.
        commands.insert(0, report.set_command("recovery-max-lag 0"))
    retire = Remedy("If you have retired the archiver, stop expecting its reports", " && ".join(commands))
    yield ARCHIVE_BEHIND.found([], text, Remedy(ARCHIVE_BEHIND.remedy), retire)
