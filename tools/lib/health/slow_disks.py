"""Finds the disks that a primary has found to be far slower than the other copies of its shard."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from starling.tools.lib.health.findings import Finding, Kind, Severity
from starling.tools.lib.health.reports import ClusterReport

OWN_DISK = "disk"
SLOW_DISK = Kind(
    "slow-disk",
    Severity.WARNING,
    "A node stores writes far more slowly than the rest of its shard, or stalls again and again",
    "Check its disk for throttling or other load, and a replica's network; it recovers by itself",
)


def write_waits_ms(fields: Mapping[str, str]) -> dict[str, int]:
    """Returns how long a node's writes have lately waited for OWN_DISK, and for each replica by its id."""
    pairs = (each.partition("=") for each in fields.get("write_waits_ms", "").split(",") if each)
    return {copy: int(wait_ms) for copy, _, wait_ms in pairs}


def find(report: ClusterReport) -> Iterator[Finding]:
    for primary in report.members:
        fields = report.of(primary).fields
        for copy in fields.get("slow_copies", "").split():
            member = primary if copy == OWN_DISK else report.status.member(copy)
            if member is None or member.sickness:
                continue
            if member is primary:
                effect = "Every write waits for it, because a hand-over would leave too few quick replicas"
            elif copy in fields.get("cluster_in_sync_ids", "").split():
                effect = f"Every write on {primary.name} waits for it, because too few other replicas remain"
            else:
                effect = "It is out of the in-sync set, and cannot take over, until it has kept up a while"
            subject = "The disk of" if member is primary else "The disk or the link of replica"
            text = f"{subject} {member.name} is far slower than the rest of its shard, or keeps stalling"
            yield SLOW_DISK.found([member], f"{text}. {effect}")
