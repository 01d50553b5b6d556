"""Finds nodes that answer clients but not each other."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Severity
from starling.tools.lib.health.reports import ClusterReport, names

_REPAIR = "Open the bus ports for TCP and UDP, and give all nodes the same `cluster-secret` and `tls-cluster`"
PARTITIONED = Kind(
    "partitioned",
    Severity.CRITICAL,
    "Neither a primary nor a replica that could replace it reaches a majority of the voters",
    _REPAIR,
    is_rechecked=True,
)
BUS_UNREACHABLE = Kind(
    "bus-unreachable",
    Severity.WARNING,
    "A node answers on its client port, but another member flags it as PFAIL or FAIL",
    _REPAIR,
)


def find(report: ClusterReport) -> Iterator[Finding]:
    suspects: set[str] = set().union(*(each.suspects for each in report.nodes.values()))
    if flagged := [each for each in report.members if each.id in suspects and report.of(each).view]:
        ids = {each.id for each in flagged}
        reporters = (each for each in report.members if report.of(each).suspects & ids)
        text = f"flagged as failing by {names(reporters)}, but answering: {names(flagged)}"
        yield BUS_UNREACHABLE.found(flagged, f"{text}; check the cluster bus if it lasts")
    is_split = flagged or any(each.indirect_ids & report.nodes.keys() for each in report.nodes.values())
    if is_split and (stranded := [each for each in report.owners if _is_stranded(report, each)]):
        text = (
            f"The slots of {names(stranded)} are not served: no node that could serve them reaches a "
            "majority of the voters on the cluster bus"
        )
        yield PARTITIONED.found(stranded, text)


def _is_stranded(report: ClusterReport, primary: MemberStatus) -> bool:
    voters = set(report.status.voters) or {each.id for each in report.owners}
    replicas = (report.of(each) for each in report.live_replicas(primary) if not each.failover_blocked)
    # Unlike a probe, a vote is never relayed, and a primary does not vote for its own replacement.
    electors = voters - {primary.id} - {key for key, node in report.nodes.items() if not node.can_save_votes}
    reached = [electors - each.suspects - each.indirect_ids for each in replicas if each.can_save_votes]
    if not report.is_down(primary):
        # A node that stalls often restarts its probe timeouts, and so may never flag the others.
        accusers = {key for key, node in report.nodes.items() if primary.id in node.unanswered}
        own = report.of(primary)
        # Relayed acks keep a primary from being replaced, but do not confirm that it may serve.
        relayed = {key for key, node in report.nodes.items() if primary.id in node.indirect_ids}
        unconfirmed = relayed | own.indirect_ids if own.view and not own.is_ok else set()
        reached.append(voters - own.suspects - accusers - unconfirmed)
    return bool(reached) and 2 * max(map(len, reached)) <= len(voters)
