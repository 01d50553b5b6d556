"""Finds what a self-managing cluster waits for, and what it cannot correct."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.health.autopilot_status import AutopilotStatus, MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, NodeReport

NOT_JOINED = Kind(
    "not-joined",
    Severity.CRITICAL,
    "The node that you asked has been unable to found or join a cluster for two node timeouts",
    "Start all seeds and enough nodes for the shape, with the same settings",
)
AUTOPILOT_PAUSED = Kind(
    "autopilot-paused",
    Severity.WARNING,
    "The autopilot is paused, so dead members are not replaced",
    "Resume it when your manual changes are done",
)
AUTOPILOT_WAITING = Kind(
    "autopilot-waiting",
    Severity.WARNING,
    "The cluster lacks its shape or a coordinator, and the autopilot cannot act now",
    "If the reason names missing nodes, start them. Otherwise wait: the autopilot continues by itself",
)
AUTOPILOT_WARNING = Kind(
    "autopilot-warning",
    Severity.WARNING,
    "The autopilot reports something that it cannot correct, such as a shard within one zone",
    "Change the nodes or settings that it names; docs/reference/operations.md has the autopilot's rules",
)
NO_EXTRA_VOTER = Kind(
    "no-extra-voter",
    Severity.WARNING,
    "A cluster with one or two shards would lose its majority with one more voter",
    "Start the missing voters, or add nodes",
)


def find(report: ClusterReport) -> Iterator[Finding]:
    status = report.status
    if status.state == "founding" and len(report.members) == 1 and _has_waited_long(report.best):
        yield NOT_JOINED.found(report.members, f"{report.entry} has not joined a cluster: {status.reason}")
    elif status.state == "paused":
        yield AUTOPILOT_PAUSED.found(
            (), describe_autopilot(report), command=f"starling resume {report.entry}"
        )
    elif status.state in ("waiting", "founding", "no-coordinator"):
        remedies = Remedy(AUTOPILOT_WAITING.remedy), *withdrawals(status, report.entry)
        yield AUTOPILOT_WAITING.found((), describe_autopilot(report), *remedies)
    yield from (AUTOPILOT_WARNING.found((), text) for text in status.warnings)
    up = _reachable_voters(report)
    if status.voters and 2 * (up - 1) <= len(status.voters):
        margin = "so none may fail" if 2 * up > len(status.voters) else "which is no majority"
        yield NO_EXTRA_VOTER.found((), f"{describe_voters(report)}, {margin}")


def withdrawals(status: AutopilotStatus, entry: str) -> Iterator[Remedy]:
    """Yields the ways to take back the requests that a waiting autopilot has not met."""
    if status.state != "waiting":
        return
    draining = [each for each in status.members if each.id in status.drained and each.role != "spare"]
    yield from (undo_drain(status, entry, each) for each in draining)
    shape, scale = status.shape, f"starling scale {entry}"
    if shape.nodes and status.draining > len(draining):
        yield Remedy("To keep the nodes with high ordinals, lift the limit", f"{scale} --nodes 0")
    if shape.size > len(status.members):
        # Lost nodes look the same, so only the operator knows whether there was a smaller shape.
        flag = "--shards" if status.shards < shape.shards else "--replicas"
        yield Remedy("If you have scaled up too far, set the previous shape", f"{scale} {flag} COUNT")


def undo_drain(status: AutopilotStatus, entry: str, member: MemberStatus) -> Remedy:
    is_unique = (
        sum(each.name == member.name or each.address == member.address for each in status.members) == 1
    )
    command = f"starling drain --undo {entry} {member.name if is_unique else member.id}"
    return Remedy(f"To keep {member.name}, cancel its drain", command)


def describe_autopilot(report: ClusterReport) -> str:
    status = report.status
    detail = status.step.text if status.step else status.reason
    return f"Autopilot: {status.state}{f' ({detail})' if detail else ''}"


def describe_voters(report: ClusterReport) -> str:
    return f"{_reachable_voters(report)} of {len(report.status.voters)} voters are reachable"


def _reachable_voters(report: ClusterReport) -> int:
    return sum(
        each.id in report.status.voters and each.health in ("ok", "loading") for each in report.members
    )


def _has_waited_long(node: NodeReport) -> bool:
    """The other nodes may still be starting, and a founding waits for latecomers."""
    settle_s = int(node.directive("cluster-settle-ms") or 0) / 1000
    return node.number("uptime_in_seconds") > settle_s + 2 * node.node_timeout_s
