"""Finds the running primaries that refuse writes: for lack of replicas or memory, or during an import."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

from starling.tools.lib.client.connection import key_count
from starling.tools.lib.client.refusals import unfinished_import
from starling.tools.lib.console.units import counted
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.links import link_fault, link_remedy
from starling.tools.lib.health.reports import ClusterReport, NodeReport, are_down, names
from starling.tools.lib.nodes.index_usage import index_memory_note

TOO_FEW_REPLICAS = Kind(
    "too-few-replicas",
    Severity.CRITICAL,
    "A primary refuses writes because of `cluster-write-acks` or `min-replicas-to-write`, and no replica is "
    "on its way",
    "Start or reconnect its replicas, or add a node",
    is_rechecked=True,
)
OUT_OF_MEMORY = Kind(
    "out-of-memory",
    Severity.CRITICAL,
    "A primary has reached `maxmemory`, and its policy finds no key to evict",
    "Raise `maxmemory`, delete keys or add a shard",
    is_rechecked=True,
)
WRITES_AWAIT_SYNC = Kind(
    "writes-await-sync",
    Severity.WARNING,
    "A primary refuses writes until a replica or spare has synced",
    "Wait for the sync",
    is_rechecked=True,
)
IMPORT_INTERRUPTED = Kind(
    "import-interrupted",
    Severity.CRITICAL,
    "A primary refuses writes, and the `starling import` that it waits for is gone",
    "Run the same `starling import` again",
    is_rechecked=True,
)
IMPORT_RUNNING = Kind(
    "import-running",
    Severity.WARNING,
    "A primary refuses writes until `starling import` has finished",
    "Wait for the import",
)
NO_EXTRA_REPLICA = Kind(
    "no-extra-replica",
    Severity.WARNING,
    "`cluster-write-acks` needs every replica of a shard, so losing any of its nodes stops writes",
    "Give each such shard one more replica",
)


def find(report: ClusterReport) -> Iterator[Finding]:
    if report.status.state == "founding":
        return
    reserve, at_risk = _reserve(report), []
    for primary in report.owners:
        node = report.of(primary)
        if primary.health == "ok" and not primary.failover_blocked and node.fields.get("role") != "slave":
            yield from _shortage(report, primary, reserve)
        yield from _refusals(report, primary)
        if 0 < node.write_acks.required == node.number("connected_slaves") >= len(report.replicas(primary)):
            at_risk.append(primary)
    if at_risk:
        yield _no_extra_replica(report, at_risk)


def find_refusals(report: ClusterReport) -> Iterator[Finding]:
    """Leaves out the findings about replicas."""
    for primary in report.owners:
        yield from _refusals(report, primary)


def _refusals(report: ClusterReport, primary: MemberStatus) -> Iterator[Finding]:
    node = report.of(primary)
    if is_out_of_memory(node):
        text = f"{primary.name} refuses writes with OOM: it has reached maxmemory, and can evict no key"
        action = "Raise `maxmemory`, or delete keys" if report.is_standalone else OUT_OF_MEMORY.remedy
        remedy = Remedy(action, report.set_command("maxmemory SIZE"))
        yield OUT_OF_MEMORY.found([primary], text + index_memory_note(node.fields), remedy)
    if "import_stage" in node.fields:
        kind = IMPORT_RUNNING if node.number("import_connected", 1) else IMPORT_INTERRUPTED
        yield kind.found([primary], unfinished_import(primary.name))


def _no_extra_replica(report: ClusterReport, primaries: list[MemberStatus]) -> Finding:
    text = (
        f"cluster-write-acks needs every replica of {names(primaries)}. After a failover or the loss of a "
        "replica, such a shard refuses writes until another node has synced"
    )
    # Under the autopilot, all shards have the same remedy.
    first, *rest = dict.fromkeys(
        replica_addition(report, each, report.of(each).write_acks.required + 1) for each in primaries
    )
    return NO_EXTRA_REPLICA.found(primaries, text, first, *(replace(each, follows=True) for each in rest))


def required_replicas(node: NodeReport) -> tuple[int, str]:
    """Returns how many replicas this node needs to accept writes as a primary, and the directive."""
    acks = node.write_acks.required
    # Without CONFIG, INFO shows only that at least one replica is needed.
    good = int(node.directive("min-replicas-to-write") or 1) if "min_slaves_good_slaves" in node.fields else 0
    return (acks, "cluster-write-acks") if acks >= good else (good, "min-replicas-to-write")


def _shortage(report: ClusterReport, primary: MemberStatus, reserve: int) -> Iterator[Finding]:
    node, replicas = report.of(primary), report.replicas(primary)
    needed, directive = required_replicas(node)
    if primary.id not in report.nodes:
        needed, directive = max((required_replicas(report.of(each)) for each in replicas), default=(0, ""))
    if not needed:
        return
    refuses = node.fields.get("write_acks_status") == "noreplicas"
    refuses |= node.number("min_slaves_good_slaves", needed) < needed
    others = report.other_copies(primary)
    # A member that has just died is not flagged yet, but its primary has lost the link.
    lacks_links = node.number("connected_slaves", needed) < needed
    away = [each for each in others if report.is_down(each) or (lacks_links and not each.answers)]
    causes = [are_down(away)] if away else []
    remedies = [Remedy(f"Start {names(away)} again")] if away else []
    usable = 0
    for member in (each for each in others if each not in away):
        if cause := link_fault(report, primary, member):
            causes.append(f"{member.name} cannot sync: {cause.text.rstrip('.')}")
            remedies.append(link_remedy(report, member, cause))
        elif member.role == "spare":
            causes.append(f"{member.name} has not rejoined its shard")
        elif refuses and member.sickness:
            causes.append(f"{member.name} is sick")
            remedies.append(Remedy(f"Repair the disk of {member.name}, or free some space"))
        else:
            usable += 1
    if usable >= needed and not refuses:
        return
    text = f"{primary.name} refuses writes, because {directive} is {needed}: "
    # The autopilot replaces only the members that fail on the cluster bus.
    kept = sum(each not in away and each.health != "fail" for each in replicas)
    if usable + max(0, min(reserve, report.status.shape.replicas - kept)) >= needed:
        yield WRITES_AWAIT_SYNC.found([primary], f"{text}too few replicas are in sync yet")
        return
    if kept < needed:
        remedies.append(replica_addition(report, primary, needed))
    text += "; ".join(causes) or f"it has {counted(usable, 'replica')}"
    yield TOO_FEW_REPLICAS.found([primary, *others], text, *dict.fromkeys(remedies))


def _reserve(report: ClusterReport) -> int:
    """Returns the number of nodes that the autopilot can give to a shard that lacks replicas."""
    status = report.status
    if not status.is_managed or status.paused:
        return 0
    fit = [each for each in report.members if each.health == "ok" and not (each.leaving or each.sickness)]
    fit = [each for each in fit if each.answers]
    kept = Counter(each.primary for each in fit)
    spares = sum(each.role == "spare" and not key_count(report.of(each).fields) for each in fit)
    wanted = {each.id: status.shape.replicas for each in report.owners}
    return spares + sum(max(0, kept[each.id] - wanted.get(each.id, 0)) for each in fit)


def replica_addition(report: ClusterReport, primary: MemberStatus, needed: int) -> Remedy:
    status = report.status
    if not status.is_managed:  # Without the flag, the node would become a primary.
        command = f"starling add-node NEW-HOST:PORT {report.entry} --primary-id {primary.id}"
        return Remedy("Add a replica", command)
    if status.shape.replicas < needed:
        command = f"starling scale {report.entry} --replicas {needed}"
        if not status.revision:  # The autopilot has refused the configured shape.
            command = f"starling call {report.entry} CONFIG SET cluster-replicas {needed}"
        return Remedy("Start more nodes, and give each shard more replicas", command)
    if status.paused:
        return Remedy(
            "Start a spare if there is none, and resume the autopilot", f"starling resume {report.entry}"
        )
    return Remedy("Start a new node with the same config file, which the autopilot then adds as a replica")


def is_out_of_memory(node: NodeReport) -> bool:
    policy = node.fields.get("maxmemory_policy", "")
    has_ttls = any(name.startswith("db") and ",expires=0," not in text for name, text in node.fields.items())
    can_evict = policy.startswith("allkeys") or (policy.startswith("volatile") and has_ttls)
    return (
        node.number("maxmemory") > 0 and node.number("current_eviction_exceeded_time") > 0 and not can_evict
    )
