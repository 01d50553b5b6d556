"""Finds the shards that have one in-sync copy left, and those that have lost acknowledged writes."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.console.units import counted
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, names
from starling.tools.lib.health.writes import replica_addition

ONE_COPY = Kind(
    "one-in-sync-copy",
    Severity.WARNING,
    "In a cluster with replicas, a primary is its shard's only in-sync copy, so none could take over from it",
    "Start or repair its replicas, or add one. Keep the primary running until one is in sync",
)
WRITES_LOST = Kind(
    "writes-lost",
    Severity.WARNING,
    "In the last 24 hours, every in-sync copy of a shard returned empty or with old files, and the shard "
    "went on with data that may lack acknowledged writes",
    "Repeat the lost writes, or restore them from an archive",
)

_LOSS_SHOWN_MS = 24 * 3600_000
"""A node reports a loss until it restarts, and nobody should restart one to clear a warning."""


def find(report: ClusterReport) -> Iterator[Finding]:
    if report.status.state == "founding":
        return
    has_replicas = report.status.shape.replicas > 0 or any(map(report.other_copies, report.owners))
    for primary in report.owners:
        if has_replicas and is_only_copy(report, primary):
            yield _one_copy(report, primary)
    yield from _losses(report)


def is_only_copy(report: ClusterReport, primary: MemberStatus) -> bool:
    """Whether the primary acknowledges writes that no other node has. One that requires replicas refuses
    them instead.
    """
    node = report.of(primary)
    is_alone = node.fields.get("cluster_in_sync_ids") == "" and node.fields.get("write_acks_status") == "ok"
    return is_alone and not node.write_acks.required


def awaited_copy(report: ClusterReport, primary: MemberStatus) -> str:
    """Says which replica is about to become the shard's second in-sync copy, or returns ""."""
    coming = [each for each in report.replicas(primary) if each.link == "up" and not each.sickness]
    if coming and is_only_copy(report, primary):
        return f"{coming[0].name} is not an in-sync replica of {primary.name} yet"
    return ""


def _one_copy(report: ClusterReport, primary: MemberStatus) -> Finding:
    others = report.other_copies(primary)
    text = (
        f"{primary.name} is the only in-sync copy of its shard. If it stops, the shard waits for it, and if "
        "its disk is lost, so are acknowledged writes"
    )
    if running := [each for each in others if each.answers]:
        remedy = Remedy(f"Keep it running until {names(running)} {'are' if running[1:] else 'is'} in sync")
    elif others:
        remedy = Remedy(f"Start {names(others)} again, or add a replica")
    else:
        remedy = replica_addition(report, primary, 1)
    # Naming the replicas too would hide why they are not ready.
    return ONE_COPY.found([primary], text, remedy)


def _losses(report: ClusterReport) -> Iterator[Finding]:
    shards: dict[str, list[tuple[int, MemberStatus]]] = {}
    for member in report.members:
        age_ms = report.of(member).number("cluster_lost_writes_age_ms", _LOSS_SHOWN_MS)
        if age_ms < _LOSS_SHOWN_MS:
            shards.setdefault(member.primary or member.id, []).append((age_ms, member))
    for primary_id, reports in shards.items():
        age_ms, member = min(reports, key=lambda each: each[0])
        primary = next((each for each in report.members if each.id == primary_id), member)
        text = (
            f"The shard of {primary.name} may have lost acknowledged writes {_ago(age_ms)}: every in-sync "
            "copy returned empty or with old files, and the shard went on with the newest data that was left"
        )
        events = Remedy("Find out how old that data is", f"starling events {report.entry}")
        repair = Remedy("Repeat the writes since then, or restore them from an archive", follows=True)
        yield WRITES_LOST.found([primary], text, events, repair)


def _ago(age_ms: int) -> str:
    minutes = age_ms // 60_000
    if minutes >= 120:
        return f"{minutes // 60} hours ago"
    return f"{counted(minutes, 'minute') if minutes else counted(age_ms // 1000, 'second')} ago"
