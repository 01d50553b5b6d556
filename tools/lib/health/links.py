"""Finds the replicas that are not in sync, although their primary is there to serve them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, names
from starling.tools.lib.nodes.link_errors import Cause, explain_link

REPLICA_REFUSED = Kind(
    "replica-refused",
    Severity.CRITICAL,
    "A primary rejects the login of its replicas",
    "Correct `masterauth`, `masteruser` or that user's permissions",
    is_rechecked=True,
)
REPLICATION_BLOCKED = Kind(
    "replication-blocked",
    Severity.ERROR,
    "A replica cannot reach the client port of its running primary",
    "Open the primary's client port to its replicas, and check `tls-replication` and the certificates",
    is_rechecked=True,
)
SYNC_FAILING = Kind(
    "sync-failing",
    Severity.ERROR,
    "A replica's last attempt to sync has failed for another reason",
    "Correct the cause, which the logs of both nodes show; the replica retries by itself",
    is_rechecked=True,
)
REPLICA_SYNCING = Kind(
    "replica-syncing", Severity.WARNING, "A replica is not in sync yet", "Wait for its sync to finish"
)

_SILENCE_S = 3
"""A replica sends an ack every second. A link on which packets are dropped stays up until repl-timeout."""
_PING_PERIOD_S = 10


def find(report: ClusterReport) -> Iterator[Finding]:
    refused = defaultdict(list)
    for primary in report.members:
        for replica in report.replicas(primary):
            cause = link_fault(report, primary, replica)
            if cause is None:
                if replica.link in ("down", "syncing") and _serves_replicas(report, primary, replica):
                    text = f"{replica.name} is not in sync yet: its sync is under way"
                    yield REPLICA_SYNCING.found([replica], text)
            elif cause.is_refusal:
                refused[cause].append(replica)
            else:
                yield _failing(report, primary, replica, cause)
    for cause, replicas in refused.items():
        text = f"{names(replicas)} cannot sync: {cause.text}"
        yield REPLICA_REFUSED.found(replicas, text, link_remedy(report, replicas[0], cause))


def _failing(report: ClusterReport, primary: MemberStatus, replica: MemberStatus, cause: Cause) -> Finding:
    kind = REPLICATION_BLOCKED if cause.is_blocked else SYNC_FAILING
    text = f"{replica.name} cannot sync: {cause.text.rstrip('.')}"
    return kind.found([replica, primary], text, link_remedy(report, replica, cause))


def link_remedy(report: ClusterReport, replica: MemberStatus, cause: Cause) -> Remedy:
    action = "Correct this on all nodes, and in their configuration files"
    if cause.is_local:
        return Remedy(f"{action}, from each node's own machine", f"redis-cli -p PORT {cause.command}")
    if cause.is_refusal:
        return Remedy(action, f"starling call {report.entry} {cause.command}")
    if cause.is_blocked:
        fields = report.of(replica).fields
        return Remedy(
            f"Let {replica.name} connect to TCP port {fields.get('master_port')} of "
            f"{fields.get('master_host')}: replication uses the client port, not the cluster bus"
        )
    return Remedy(SYNC_FAILING.remedy)


def link_fault(report: ClusterReport, primary: MemberStatus, replica: MemberStatus) -> Cause | None:
    """Returns what keeps the replica from syncing, or None if it is in sync, on its way there or unknown."""
    node = report.of(replica)
    if error := node.fields.get("slave_apply_error"):  # Its link is up, but it sends no acks.
        return Cause(f"it could not apply a command ({error}); upgrade it if its primary's version is later")
    cause = explain_link(node.fields) if replica.link != "up" else None
    if cause is not None and cause.is_local:  # A primary in protected mode does not answer us either.
        return cause
    if not _serves_replicas(report, primary, replica):
        return None
    links = report.of(primary).links
    is_preparing = any(each["state"].startswith(("wait_", "send_")) for each in links)
    limit_s: float = _SILENCE_S
    if is_preparing and replica.link == "syncing":  # A snapshot pauses for a huge key or a slower replica.
        limit_s = max(limit_s, 1.5 * node.node_timeout_s)
    if replica.link in ("up", "syncing") and (silent_s := _silent_s(report, primary, replica)) >= limit_s:
        text = f"its link to the client port of {primary.name} has been silent for {silent_s} s"
        return Cause(text, is_blocked=True)
    if cause is None and replica.link == "down" and not is_preparing:  # Redis never reports the cause.
        return Cause("see its log, and check masterauth and the network")
    return cause


def _serves_replicas(report: ClusterReport, primary: MemberStatus, replica: MemberStatus) -> bool:
    if primary.id in report.nodes:
        node = report.of(primary)
        return not primary.failover_blocked and bool(node.view or node.refusal)
    # A firewall may stop us too. A dead primary would have been flagged by now.
    node = report.of(replica)
    down_s = node.number("master_link_down_since_seconds")
    lasted_s = (
        node.number("uptime_in_seconds") if down_s < 0 else down_s or _silent_s(report, primary, replica)
    )
    return primary.health == "ok" and primary.id not in node.suspects and lasted_s > 1.5 * node.node_timeout_s


def _silent_s(report: ClusterReport, primary: MemberStatus, replica: MemberStatus) -> int:
    """Returns for how long the primary has had no ack, or else the replica has missed its pings."""
    node, links = report.of(replica), report.of(primary).links
    if replica.link == "syncing":  # So is a replica that has heard on the bus that it lacks writes.
        return 0 if node.is_loading or replica.sickness else node.number("master_sync_last_io_seconds_ago")
    idle_s = node.number("master_last_io_seconds_ago")
    if "connected_slaves" not in report.of(primary).fields:
        return idle_s - int(node.directive("repl-ping-replica-period") or _PING_PERIOD_S)
    # Behind NAT the primary lists other addresses, and then the best link that may be this one counts.
    others = {each.address for each in report.replicas(primary)} - {replica.address}
    own = (each for each in links if (each["ip"], int(each["port"])) not in others)
    return min((int(each["lag"]) if each["state"] == "online" else 0 for each in own), default=idle_s)
