"""Gathers and prints the report of `starling status`."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from functools import partial

from starling.protocol.gossip.autopilot_state import Shape
from starling.tools.admin.autopilot.control import HOW_TO_TURN_ON, NODE_TIMEOUT_S
from starling.tools.admin.autopilot.status import AutopilotStatus, MemberStatus, read_status
from starling.tools.admin.client import Access, AdminError, Client, info
from starling.tools.admin.units import counted, show_bytes

_THREADS_MAX = 32
_HEADINGS = ("shard", "node", "id", "role", "zone", "slots", "keys", "memory", "state")
_NUMERIC = {"slots", "keys", "memory"}
_STATES = {
    "off": "off: this cluster does not manage itself",
    "founding": "founding or joining a cluster",
    "no-coordinator": "no coordinator",
    "paused": "paused: nothing changes until `starling resume`",
}
_HEALTH = {"fail": "FAIL", "pfail": "PFAIL", "loading": "syncing"}


def read_overview(client: Client, access: Access) -> AutopilotStatus:
    """Returns the status with all that can be known about the members.

    The coordinator has their zones and sizes. If there is none, the members are asked for their zones.
    """
    status = read_status(client, with_members=True)
    coordinator = status.member(status.coordinator)
    if coordinator is None:
        with ThreadPoolExecutor(_THREADS_MAX) as pool:
            members = tuple(pool.map(partial(_with_zone, access), status.members))
        status = replace(status, members=members)
    elif coordinator.id != status.myself:
        status = _from_coordinator(status, coordinator, access)
    # A node that has met no other does not know its own IP address.
    host = client.address[0]
    named = (
        replace(each, ip=each.ip or host) if each.id == status.myself else each for each in status.members
    )
    return replace(status, members=tuple(named))


def _from_coordinator(status: AutopilotStatus, coordinator: MemberStatus, access: Access) -> AutopilotStatus:
    try:
        with closing(Client(coordinator.address, access, timeout_s=NODE_TIMEOUT_S)) as client:
            theirs = read_status(client, with_members=True)
    except AdminError as error:
        return replace(
            status, warnings=(*status.warnings, f"only the coordinator knows zones and sizes: {error}")
        )
    if not theirs.myself == theirs.coordinator == coordinator.id:
        return status
    # Some warnings are about one node, such as those about its seeds.
    warnings = tuple(dict.fromkeys((*theirs.warnings, *status.warnings)))
    return replace(theirs, myself=status.myself, warnings=warnings)


def _with_zone(access: Access, member: MemberStatus) -> MemberStatus:
    if member.zone is not None or member.health in ("fail", "pfail") or not member.ip:
        return member
    try:
        with closing(Client(member.address, access, timeout_s=NODE_TIMEOUT_S)) as client:
            return replace(member, zone=info(client, "server").get("availability_zone", ""))
    except AdminError:
        return member


def describe_shape(shape: Shape) -> str:
    """Returns a phrase such as "3 shards with 1 replica each (6 nodes)"."""
    replicas = f"with {counted(shape.replicas, 'replica')} each" if shape.replicas else "without replicas"
    limit = f"; nodes with ordinal {shape.nodes} or higher are drained" if shape.nodes else ""
    return f"{shape.shards} shards {replicas} ({shape.size} nodes){limit}"


def overview_lines(status: AutopilotStatus) -> list[str]:
    """Returns the summary, followed by a table of the members."""
    summary = [f"{name + ':':<13}{text}" for name, text in _summary(status) if text]
    return [*summary, "", *_aligned(list(_rows(status)))] if _has_cluster(status) else summary


def _has_cluster(status: AutopilotStatus) -> bool:
    return len(status.members) > (1 if status.state == "founding" else 0)


def _summary(status: AutopilotStatus) -> Iterator[tuple[str, str]]:
    yield "Autopilot", _STATES.get(status.state, status.state)
    yield "Step", status.step.text if status.step else ""
    yield "Reason", status.reason
    if status.shape.shards:
        yield "Wanted", describe_shape(status.shape)
    if _has_cluster(status):
        yield "Actual", _actual(status)
    elif me := status.member(status.myself):
        yield "This node", f"{me.name} ({me.id[:8]})" + (f", zone {me.zone}" if me.zone else "")
    if status.cluster_state != "ok":
        yield "Clients", "not served (cluster_state:fail)"
    if coordinator := status.member(status.coordinator):
        yield "Coordinator", f"{coordinator.name} ({coordinator.id[:8]}), term {status.term}"
    yield "Cluster id", status.cluster_id
    if status.paused and status.state != "paused":
        yield "Note", "no new step starts until `starling resume`"
    if not status.is_managed:
        yield "Note", f"{HOW_TO_TURN_ON}."
    yield from (("Warning", warning) for warning in status.warnings)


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


def _is_drained(member: MemberStatus) -> bool:
    return member.leaving and member.role == "spare"


def _rows(status: AutopilotStatus) -> Iterator[tuple[str, ...]]:
    """Yields each primary followed by its replicas, and then the members outside the shards."""
    members = sorted(status.members, key=lambda each: (len(each.name), each.name, each.id))
    primaries = [each for each in members if each.role == "primary"]
    ids = {each.id for each in primaries}
    successors = {each.shard: each.id for each in primaries if each.shard}
    by_primary: dict[str, list[MemberStatus]] = defaultdict(list)
    for member in members:
        if member.role == "spare" and member.health == "fail" and member.shard in successors:
            by_primary[successors[member.shard]].append(replace(member, role="ex-primary"))
        elif member.role != "primary":
            by_primary[member.primary if member.primary in ids else ""].append(member)
    for number, primary in enumerate(sorted(primaries, key=lambda each: not each.slots), 1):
        yield _row(str(number), primary)
        yield from (_row("", replica) for replica in by_primary[primary.id])
    yield from (_row("-", member) for member in sorted(by_primary[""], key=_is_drained))


def _row(shard: str, member: MemberStatus) -> tuple[str, ...]:
    states = [_HEALTH.get(member.health) or ("syncing" if member.in_sync is False else "ok")]
    if member.leaving:
        states.append("drained" if _is_drained(member) else "draining")
    is_primary = member.role == "primary"
    return (
        *(shard, member.name, member.id[:8], member.role, member.zone or ""),
        str(member.slots) if is_primary else "",
        f"{member.keys:,}" if is_primary and member.keys is not None else "",
        show_bytes(member.data_bytes) if is_primary and member.data_bytes is not None else "",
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
