"""Says whether acknowledged writes are safe from a failure, and whether an archive has them."""

from __future__ import annotations

from typing import Literal, NamedTuple

from starling.tools.lib.health import archive
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.copies import is_only_copy
from starling.tools.lib.health.reports import ClusterReport, NodeReport, names


class Fact(NamedTuple):
    label: str
    text: str
    tone: Literal["good", "warn", ""] = ""


def safety_facts(report: ClusterReport) -> list[Fact]:
    return [_writes(report), _archive(report)]


def _archive(report: ClusterReport) -> Fact:
    if (status := archive.archive_status(report)) is None:
        is_known = any("starling_version" in each.fields for each in report.nodes.values())
        return Fact("archive", "none" if is_known else "unknown")
    return Fact("archive", status.summary, "warn" if any(archive.find(report)) else "good")


def _writes(report: ClusterReport) -> Fact:
    """It says "safe" only of what the nodes have reported."""
    owners = report.owners
    if unknown := [each for each in owners if "role" not in report.of(each).fields]:
        return Fact("writes", f"unknown: no report from {names(unknown)}", "warn")
    if loading := [each for each in owners if report.of(each).is_loading]:
        return Fact("writes", f"unknown: still loading on {names(loading)}")
    if not owners:
        return Fact("writes", "none: no node has slots")
    if report.is_standalone and owners[0].link:
        return Fact("writes", "they go to this replica's primary")
    risks = []
    if any(_replicates_late(report, each) for each in owners):
        risks.append("a failover can lose acknowledged writes")
    replicas = (each for owner in owners for each in report.replicas(owner))
    nodes = (node for node in map(report.of, (*owners, *replicas)) if "role" in node.fields)
    syncs = {_fsyncs(node) for node in nodes if not _opens_aof_later(node)}
    if False in syncs:
        risks.append("a power cut can lose acknowledged writes")
    if risks:
        return Fact("writes", f"not safe: {', and '.join(risks)}", "warn")
    if None in syncs:
        return Fact("writes", "unknown: appendfsync cannot be read")
    if alone := [each for each in owners if _is_alone(report, each)]:
        return Fact("writes", f"one copy: only on the disk of {names(alone)}", "warn")
    return Fact("writes", "safe: on every in-sync copy's disk before the reply", "good")


def _has_replicas(report: ClusterReport, primary: MemberStatus) -> bool:
    return bool(report.replicas(primary) or report.of(primary).number("connected_slaves"))


def _replicates_late(report: ClusterReport, primary: MemberStatus) -> bool:
    return _has_replicas(report, primary) and not _has_write_acks(report.of(primary))


def _has_write_acks(node: NodeReport) -> bool:
    """A standalone node ignores the directive."""
    return node.write_acks.is_on and node.fields.get("cluster_enabled") != "0"


def _is_alone(report: ClusterReport, primary: MemberStatus) -> bool:
    return is_only_copy(report, primary) or not _has_replicas(report, primary)


def _opens_aof_later(node: NodeReport) -> bool:
    """A node has no open AOF while it loads data or gets a full sync, and acknowledges nothing meanwhile."""
    return node.is_loading or bool(node.number("master_sync_in_progress"))


def _fsyncs(node: NodeReport) -> bool | None:
    if not node.number("aof_enabled"):
        return False
    if node.directive("no-appendfsync-on-rewrite") == "yes" and not _has_write_acks(node):
        return False
    policy = node.directive("appendfsync")
    return None if policy is None else policy == "always"
