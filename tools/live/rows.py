"""The figures of all nodes at one moment, a row each."""

from __future__ import annotations

from typing import NamedTuple

from starling.tools.admin.client import Address
from starling.tools.admin.topology import Member
from starling.tools.live.monitor import ClusterMonitor


class NodeRow(NamedTuple):
    """One node; `primary` is whose replica it is. None stands for a number that it does not have, or that is
    not known. The lag is in bytes of the replication stream."""

    id: str
    node: Address
    primary: Address | None
    state: str
    slots: int | None
    keys: int | None
    memory_bytes: int | None
    requests: int | None
    lag_bytes: int | None


def address_sort_key(address: Address) -> tuple[list[tuple[int, str]], int]:
    """To sort by: 10.0.0.10 comes after 10.0.0.9."""
    host, port = address
    return [(int(word) if word.isdecimal() else 0, word) for word in host.split(".")], port


def rows_of(monitor: ClusterMonitor) -> list[NodeRow]:
    """One for each member."""
    members = {member.id: member for member in monitor.members}
    return [_row(monitor, member, members.get(member.primary_id or "")) for member in members.values()]


def _row(monitor: ClusterMonitor, member: Member, primary: Member | None) -> NodeRow:
    node = monitor.of(member)
    answers = not node.error and bool(node.fields)
    lag_bytes = None
    if primary is not None and answers:
        source = monitor.of(primary)
        if source.fields.get("master_replid") == node.fields.get("master_replid"):
            lag_bytes = max(0, source.number("master_repl_offset") - node.number("slave_repl_offset"))
    return NodeRow(
        id=member.id,
        node=member.address,
        primary=primary.address if primary else None,
        state=monitor.state(member),
        slots=len(member.slots) if member.is_primary else None,
        keys=node.keys if answers else None,
        memory_bytes=node.number("used_memory") if answers else None,
        requests=node.number("instantaneous_ops_per_sec") if answers else None,
        lag_bytes=lag_bytes,
    )
