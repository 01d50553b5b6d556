"""Summarises the latest polled state and metrics of each node as one row, for `top` and the dashboard."""

from __future__ import annotations

import re
from typing import NamedTuple

from starling.tools.lib.client.connection import Address, key_count, show
from starling.tools.lib.health.slow_disks import OWN_DISK, write_waits_ms
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.nodes.index_usage import IndexUsage, index_usage
from starling.tools.lib.nodes.topology import Member


class NodeRow(NamedTuple):
    """The state and metrics of one node. `node` and a replica's `primary` are announced names.

    None marks a number that is unknown or does not apply. The lag is in bytes of the replication stream. The
    last three fields are set only in a self-managing cluster.
    """

    id: str
    node: Address
    primary: Address | None
    state: str
    slots: int | None
    keys: int | None
    memory_bytes: int | None
    requests: int | None
    lag_bytes: int | None
    zone: str = ""
    indexes: IndexUsage | None = None
    wait_ms: int | None = None
    """How long the shard's writes have lately waited for this node's copy."""
    is_spare: bool = False
    is_drained: bool = False
    is_coordinator: bool = False

    @property
    def name(self) -> str:
        return show(self.node) if self.node[0] else self.id[:8]


def address_sort_key(address: Address) -> tuple[list[tuple[int, str]], int]:
    """Returns a sort key that compares addresses numerically, so that 10.0.0.10 comes after 10.0.0.9."""
    host, port = address
    return [(int(part) if part.isdecimal() else 0, part) for part in re.split("[.-]", host)], port


def rows_of(monitor: ClusterMonitor) -> list[NodeRow]:
    """Returns the latest state and metrics of each node in the monitored cluster."""
    members = {member.id: member for member in monitor.members}
    rows = [_row(monitor, member, members.get(member.primary_id or "")) for member in members.values()]
    if (status := monitor.autopilot) is None:
        return rows
    followed = {member.primary_id for member in members.values()}
    drained = {member.id for member in status.members if member.leaving}
    return [
        row._replace(
            is_spare=row.slots == 0 and row.id not in followed,
            is_drained=row.id in drained,
            is_coordinator=row.id == status.coordinator,
        )
        for row in rows
    ]


def _row(monitor: ClusterMonitor, member: Member, primary: Member | None) -> NodeRow:
    node = monitor.of(member)
    answers = not node.error and bool(node.fields)
    lag_bytes = None
    if primary is not None and answers:
        source = monitor.of(primary)
        if source.fields.get("master_replid") == node.fields.get("master_replid"):
            lag_bytes = max(0, source.number("master_repl_offset") - node.number("slave_repl_offset"))
    waits_ms = write_waits_ms(monitor.of(primary or member).fields) if answers else {}
    return NodeRow(
        id=member.id,
        node=monitor.announced(member),
        primary=monitor.announced(primary) if primary else None,
        state=monitor.state(member),
        slots=len(member.slots) if member.is_primary and not member.is_standalone else None,
        keys=key_count(node.fields) if answers else None,
        memory_bytes=node.number("used_memory") if answers else None,
        requests=node.requests.per_second if answers else None,
        lag_bytes=lag_bytes,
        zone=node.fields.get("availability_zone", ""),
        indexes=index_usage(node.fields) if answers else None,
        wait_ms=waits_ms.get(member.id if primary else OWN_DISK),
    )
