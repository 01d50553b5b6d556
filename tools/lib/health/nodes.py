"""Finds the members that are down, loading, sick or unable to save, or that we cannot ask."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.caches import DURABLE_CACHE
from starling.tools.lib.health.copies import WRITES_LOST
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, NodeReport
from starling.tools.lib.health.sick_remedies import disk_remedies, disk_repair, on_node, script_remedies
from starling.tools.lib.nodes.sickness import ENDED_BY

SICK_PRIMARY = Kind(
    "sick-primary",
    Severity.CRITICAL,
    "A primary cannot save writes, or a script blocks it",
    "Hand over to a healthy replica, repair the disk or end the script",
)
NO_ANSWER = Kind(
    "no-answer",
    Severity.ERROR,
    "A member does not answer, and the cluster has not marked it as FAIL",
    "Start the node, or open its client port to this machine",
)
ACCESS_DENIED = Kind(
    "access-denied",
    Severity.ERROR,
    "A member answers with an error, so it cannot be checked",
    "Give the node the same users, passwords and limits as the others",
)
PRIMARY_LOADING = Kind(
    "primary-loading", Severity.ERROR, "A primary is loading its data", "Wait for the load to finish"
)
NODE_LOADING = Kind(
    "node-loading", Severity.WARNING, "A replica or spare is loading its data", PRIMARY_LOADING.remedy
)
NODE_FAILED = Kind(
    "node-failed",
    Severity.WARNING,
    "A member is down and marked as FAIL",
    "Start the node again, or replace it with a new one",
)
SICK_NODE = Kind(
    "sick-node",
    Severity.WARNING,
    "A replica or spare cannot save writes, or a script blocks it",
    "Repair its disk or free some space, or end the script",
)
PERSISTENCE_FAILING = Kind(
    "persistence-failing",
    Severity.WARNING,
    "A node's last snapshot or AOF rewrite has failed, but that does not stop its writes",
    "Fix the cause that its log gives, such as a full disk or too little memory, and save again",
)
NOT_READY = Kind(
    "not-ready",
    Severity.WARNING,
    "A node's `/ready` answers 503, and no other finding explains why",
    "Wait until it is ready before you restart another node; if that takes long, see its log",
)
CERTIFICATE_REFUSED = Kind(
    "certificate-refused",
    Severity.WARNING,
    "A node has refused new TLS files, and keeps its previous certificate",
    "Correct the files before the node restarts or that certificate expires",
)


def find(report: ClusterReport) -> Iterator[Finding]:
    for member in report.members:
        if member.id in report.nodes:
            yield from _answering(report, member)
        elif member.health == "fail" or not all(member.address):
            yield _failed(report, member)
        elif member.id in report.silent:
            text = report.silent[member.id]
            yield NO_ANSWER.found([member], text, *_maxclients_remedies(report, text))


def find_unready(report: ClusterReport, others: list[Finding]) -> list[Finding]:
    if report.status.state == "founding":
        return []
    unrelated = PERSISTENCE_FAILING, CERTIFICATE_REFUSED, WRITES_LOST, DURABLE_CACHE
    causes = (each for each in others if each.kind not in unrelated)
    named = {node_id for each in causes for node_id in each.nodes}
    return [
        NOT_READY.found([member], f"{member.name} is not ready: {reason}")
        for member in report.members
        if (reason := report.of(member).fields.get("cluster_not_ready")) and member.id not in named
    ]


def _failed(report: ClusterReport, member: MemberStatus) -> Finding:
    if report.is_displaced(member):
        text = f"the former node at {member.name} has failed, and one with another id runs there"
        when = "" if member.role == "spare" else " once its shard is served"
        remedy = Remedy(f"Remove it{when}", f"starling del-node {report.entry} {member.id}")
        if report.status.is_managed:
            remedy = Remedy(f"The autopilot removes it{when}")
        return NODE_FAILED.found([member], text, remedy)
    if report.status.is_managed and member.role == "spare":  # It may also be drained, or a replaced primary.
        action = "Start the node again if it is still needed; otherwise the autopilot removes it"
        return NODE_FAILED.found([member], f"the node {member.name} has failed", Remedy(action))
    text = f"the {'replica' if member.primary else 'primary'} {member.name} has failed"
    if report.status.is_managed or member.slots:
        return NODE_FAILED.found([member], text)
    removal = Remedy("If it is gone for good, remove it", f"starling del-node {report.entry} {member.id}")
    return NODE_FAILED.found([member], text, Remedy("Start the node again"), removal)


def _answering(report: ClusterReport, member: MemberStatus) -> Iterator[Finding]:
    node = report.of(member)
    title = member.name if report.is_standalone else f"Node {member.name} ({member.id[:8]}...)"
    if node.refusal:
        is_login = node.refusal.startswith(("NOAUTH", "WRONGPASS", "NOPERM"))
        cause = ", because its users or passwords differ" if is_login else ""
        text = f"{title} cannot be checked{cause}: {node.refusal.rstrip('.')}"
        yield ACCESS_DENIED.found([member], text, *_maxclients_remedies(report, text))
    if node.is_loading:
        yield (PRIMARY_LOADING if member.slots else NODE_LOADING).found(
            [member], f"{title} is loading its data"
        )
    if member.sickness:
        yield _sick(report, member)
    elif "cluster_node_health" not in node.fields and (misconf := [*_misconf(member, node)]):
        yield from misconf
    else:
        yield from _failed_saves(member, node)
    if reason := node.fields.get("tls_reload_error", "").rstrip("."):
        yield CERTIFICATE_REFUSED.found(
            [member], f"{member.name} keeps its previous TLS certificate: {reason}"
        )


def _maxclients_remedies(report: ClusterReport, error: str) -> Iterator[Remedy]:
    """A shared value travels on the cluster bus, so it reaches a node that accepts no connection."""
    if "max number of clients" not in error:
        return
    is_starling = "starling_version" in report.best.fields
    command = report.set_command("maxclients COUNT") if is_starling else ""
    yield Remedy("It rejects new clients: close idle connections, or raise maxclients", command)


def _misconf(member: MemberStatus, node: NodeReport) -> Iterator[Finding]:
    """Redis does not report its health, so this applies its conditions for MISCONF."""
    stops_writes = bool(node.directive("save")) and node.directive("stop-writes-on-bgsave-error") == "yes"
    needs_save = stops_writes and node.fields.get("rdb_last_bgsave_status") == "err"
    if needs_save or (node.number("aof_enabled") and node.fields.get("aof_last_write_status") == "err"):
        cause = "its last save has failed" if needs_save else "the AOF cannot be written"
        yield (SICK_PRIMARY if member.slots else SICK_NODE).found(
            [member], f"{member.name} is sick: {cause}", disk_repair(member, needs_save=needs_save)
        )


def _failed_saves(member: MemberStatus, node: NodeReport) -> Iterator[Finding]:
    """INFO keeps an error after snapshots or the AOF have been turned off, when it no longer matters."""
    if node.directive("save") and node.fields.get("rdb_last_bgsave_status") == "err":
        text = f"the last snapshot of {member.name} has failed, so its RDB file is outdated or missing"
        yield PERSISTENCE_FAILING.found([member], text, command=on_node(member, "BGSAVE SCHEDULE"))
    if node.number("aof_enabled") and node.fields.get("aof_last_bgrewrite_status") == "err":
        text = f"the last AOF rewrite of {member.name} has failed, so its AOF keeps growing or is incomplete"
        yield PERSISTENCE_FAILING.found([member], text, command=on_node(member, "BGREWRITEAOF"))


def _sick(report: ClusterReport, member: MemberStatus) -> Finding:
    text, fields = f"{member.name} is sick: {member.sickness}", report.of(member).fields
    synced = [each for each in report.live_replicas(member) if each.link == "up"]
    if ENDED_BY in fields:
        remedies = script_remedies(member, fields[ENDED_BY], synced)
    else:
        remedies = disk_remedies(member, report.of(member), synced)
    return (SICK_PRIMARY if member.slots else SICK_NODE).found([member], text, *remedies)
