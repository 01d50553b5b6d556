"""Gathers and prints the report of `starling status`."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from starling.protocol.gossip.autopilot_state import Shape
from starling.tools.lib.autopilot.control import HOW_TO_TURN_ON
from starling.tools.lib.client.connection import Access, Client, key_count
from starling.tools.lib.console.units import counted, show_bytes
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.archive import archive_status
from starling.tools.lib.health.autopilot_status import AutopilotStatus, MemberStatus
from starling.tools.lib.health.findings import Severity
from starling.tools.lib.health.node_state import node_state
from starling.tools.lib.health.output import labelled, status_rows
from starling.tools.lib.health.reading import ask_members, read_findings
from starling.tools.lib.nodes.slot_usage import measured_bytes
from starling.tools.lib.nodes.slots import SLOT_COUNT

_MEASURED_KEYS_MAX = 1_000_000
_HEADINGS = ("shard", "node", "id", "role", "zone", "slots", "keys", "data", "indexes", "version", "state")
_NUMERIC = {"slots", "keys", "data", "indexes"}
_NEEDS_OPERATOR = "needs an operator"
_STATES = {
    "off": "off: this cluster does not manage itself",
    "founding": "founding or joining a cluster",
    "no-coordinator": "no coordinator",
    "paused": "paused: nothing changes until `starling resume`",
}


def read_overview(client: Client, access: Access, *, with_sizes: bool = True) -> AutopilotStatus:
    """Returns the coordinator's status, completed with the findings and each member's own answers."""
    report, findings = read_findings(client, access)
    lesser = (each.text for each in findings if each.severity in (Severity.ERROR, Severity.WARNING))
    status = replace(
        report.status, findings=tuple(findings), warnings=tuple(lesser), archive=archive_status(report)
    )
    if with_sizes:
        answering = (each for each in status.members if each.answers)
        sized, _ = ask_members(
            client, access, status, answering, lambda own, each: _with_size(own, each, report.of(each).fields)
        )
        status = replace(status, members=tuple(sized.get(each.id, each) for each in status.members))
    # The coordinator does not know whether what it waits for can happen.
    if status.problems and status.state in ("waiting", "founding", "no-coordinator"):
        status = replace(status, reason=f"{_NEEDS_OPERATOR}: {status.problems[0].text}")
    return status


def _with_size(client: Client, member: MemberStatus, fields: Mapping[str, str]) -> MemberStatus:
    """Measures a primary's keys as `rebalance --by memory` does. The coordinator's figure is usually the
    node's `used_memory`, which is close enough only when the keys outweigh the node's overhead.
    """
    if member.role != "primary" or "used_memory" not in fields:
        return member
    keys = key_count(fields)
    if keys > _MEASURED_KEYS_MAX:
        return replace(member, keys=keys)
    with suppress(AdminError):
        sizes = measured_bytes(client, range(SLOT_COUNT)) if keys else {}
        return replace(
            member, keys=keys, data_bytes=member.data_bytes if sizes is None else sum(sizes.values())
        )
    return member


def describe_shape(shape: Shape) -> str:
    """Returns a phrase such as "3 shards with 1 replica each (6 nodes)"."""
    replicas = f"with {counted(shape.replicas, 'replica')} each" if shape.replicas else "without replicas"
    limit = f"; nodes with ordinal {shape.nodes} or higher are drained" if shape.nodes else ""
    if shape.is_unsharded:
        members = f"1 primary with {counted(shape.replicas, 'replica')}"
        return f"unsharded, {members} ({counted(shape.size, 'node')}){limit}"
    return f"{shape.shards} shards {replicas} ({shape.size} nodes){limit}"


def describe_spread(spread: str) -> str:
    if spread == "all":
        return "all databases are spread"
    listed = f"databases {spread} are" if "," in spread else f"database {spread} is"
    return f"{listed} spread, and the others are whole on the shard of slot 0"


def overview_lines(status: AutopilotStatus) -> list[str]:
    """Returns the summary, followed by a table of the members."""
    summary = labelled(_summary(status))
    return [*summary, "", *_aligned(list(_rows(status)))] if _has_cluster(status) else summary


def _has_cluster(status: AutopilotStatus) -> bool:
    return len(status.members) > (1 if status.state == "founding" else 0)


def _summary(status: AutopilotStatus) -> Iterator[tuple[str, str]]:
    yield "Autopilot", _STATES.get(status.state, status.state)
    yield "Step", status.step.text if status.step else ""
    yield "Reason", _NEEDS_OPERATOR if status.reason.startswith(_NEEDS_OPERATOR) else status.reason
    if status.shape.shards:
        yield "Wanted", describe_shape(status.shape)
    if status.spread not in ("", "all", "none"):
        yield "Databases", describe_spread(status.spread)
    if _has_cluster(status):
        yield "Actual", _actual(status)
    elif me := status.member(status.myself):
        yield "This node", f"{me.name} ({me.id[:8]})" + (f", zone {me.zone}" if me.zone else "")
    yield "Voters", _voters(status)
    yield "Indexes", _indexes(status)
    yield "Archive", status.archive.summary if status.archive else ""
    if status.cluster_state != "ok":
        yield "Clients", "not served (cluster_state:fail)"
    if coordinator := status.member(status.coordinator):
        yield "Coordinator", f"{coordinator.name} ({coordinator.id[:8]}), term {status.term}"
    yield "Cluster id", status.cluster_id
    if status.paused and status.state != "paused":
        yield "Note", "no new step starts until `starling resume`"
    if not status.is_managed and not status.problems:
        yield "Note", f"{HOW_TO_TURN_ON}."
    for finding in status.findings:
        yield from status_rows(finding)


def _actual(status: AutopilotStatus) -> str:
    members = status.members
    roles = Counter(each.role for each in members if each.health != "fail" and not _is_drained(each))
    parts = [counted(status.shards, "shard"), counted(roles["replica"], "replica")]
    parts.append(counted(roles["spare"], "spare"))
    others = {
        "draining": sum(each.leaving and not _is_drained(each) for each in members),
        "drained": sum(map(_is_drained, members)),
        "failed": sum(each.health == "fail" for each in members),
    }
    parts += [f"{count} {name}" for name, count in others.items() if count]
    return f"{', '.join(parts)} ({counted(len(members), 'node')})"


def _voters(status: AutopilotStatus) -> str:
    members = {node_id: status.member(node_id) for node_id in status.voters}
    names = sorted(each.name if each else node_id[:8] for node_id, each in members.items())
    up = sum(each is not None and each.health in ("ok", "loading") for each in members.values())
    return f"{', '.join(names)} ({up} reachable, {len(names) // 2 + 1} needed)" if names else ""


def _indexes(status: AutopilotStatus) -> str:
    """Adds up the primaries only, because a replica indexes the same documents."""
    primaries = [each for each in status.members if each.slots]
    found = [each.indexes for each in primaries if each.indexes]
    if not found:
        return ""
    documents = counted(sum(each.documents for each in found), "document")
    size = show_bytes(sum(each.memory_bytes for each in found))
    where = counted(len(primaries), "primary", "primaries")
    if len(found) < len(primaries):
        where = f"{len(found)} of {where}"
    return f"{max(each.count for each in found):,} with {documents}, about {size} on {where}"


def _is_drained(member: MemberStatus) -> bool:
    return member.leaving and member.role == "spare"


def _rows(status: AutopilotStatus) -> Iterator[tuple[str, ...]]:
    """Yields each primary followed by its replicas, and then the members outside the shards.

    Shards are numbered in the order of their ids, which no failover or slot move changes.
    """
    members = sorted(status.members, key=lambda each: (len(each.name), each.name, each.id))
    if len({each.version for each in members} - {""}) == 1:
        members = [replace(each, version="") for each in members]
    primaries = [each for each in members if each.role == "primary"]
    ids = {each.id for each in primaries}
    successors = {each.shard: each.id for each in primaries if each.shard}
    by_primary: dict[str, list[MemberStatus]] = defaultdict(list)
    for member in members:
        if member.role == "spare" and member.health == "fail" and member.shard in successors:
            by_primary[successors[member.shard]].append(replace(member, role="ex-primary"))
        elif member.role != "primary":
            by_primary[member.primary if member.primary in ids else ""].append(member)
    for number, primary in enumerate(sorted(primaries, key=lambda each: (not each.slots, each.shard)), 1):
        yield _row(str(number), primary)
        yield from (_row("", replica) for replica in by_primary[primary.id])
    yield from (_row("-", member) for member in sorted(by_primary[""], key=_is_drained))


def _row(shard: str, member: MemberStatus) -> tuple[str, ...]:
    states = [node_state(member)]
    if member.leaving:
        states.append("drained" if _is_drained(member) else "draining")
    is_primary = member.role == "primary"
    return (
        *(shard, member.name, member.id[:8], member.role, member.zone or ""),
        str(member.slots) if is_primary else "",
        f"{member.keys:,}" if is_primary and member.keys is not None else "",
        show_bytes(member.data_bytes) if is_primary and member.data_bytes is not None else "",
        show_bytes(member.indexes.memory_bytes) if member.indexes else "",
        member.version,
        ", ".join(states),
    )


def _aligned(rows: list[tuple[str, ...]]) -> list[str]:
    """Lays out the columns that have a value. A Rich table would cut long hostnames to fit the terminal."""
    columns = []
    for heading, *cells in zip(_HEADINGS, *rows, strict=True):
        if any(cells):
            width = max(map(len, (heading, *cells)))
            pad = str.rjust if heading in _NUMERIC else str.ljust
            columns.append([pad(cell, width) for cell in (heading, *cells)])
    return ["  ".join(line).rstrip() for line in zip(*columns, strict=True)]
