"""Checks that all running nodes agree that the cluster is healthy. Messages name nodes by port."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from starling.tools.admin.client import Client, ServerError, UnreachableError
from starling.tools.admin.common.refusals import Refusal
from starling.tools.admin.common.slots import SLOT_COUNT, ranges, show_ranges
from starling.tools.admin.common.waiting import loaded_cluster_text
from starling.tools.admin.nodes.replicas import missing
from starling.tools.admin.nodes.topology import Member, parse_nodes

_RANGES_MAX = 3


class NodeView(NamedTuple):
    """What one node reports in CLUSTER NODES. `problem` says why it is unhealthy (such as
    cluster_state:fail), or is empty.
    """

    members: dict[str, Member]
    me: Member
    problem: str = ""

    def role(self, node_id: str) -> str:
        """Returns a node's role as this node sees it, such as "a primary with 5461 slots" or "a replica of
        7000".
        """
        member = self.members[node_id]
        if member.primary_id is None:
            return f"a primary with {len(member.slots)} slots"
        primary = self.members.get(member.primary_id)
        return f"a replica of {_port(primary) if primary else 'an unknown node'}"


def fetch_view(client: Client) -> NodeView:
    """Returns a node's CLUSTER NODES table and whether it is healthy. Raises ServerError or
    UnreachableError.
    """
    nodes = loaded_cluster_text(client, "NODES")
    cluster, replication = client.call_all([("CLUSTER", "INFO"), ("INFO", "replication")])
    members = {member.id: member for member in parse_nodes(nodes, client.address)}
    found = NodeView(members, next(iter(members.values())))
    if b"master_link_status:down" in replication:
        return found._replace(problem=f"{found.role(found.me.id)}, but not in sync with it")
    return found if b"cluster_state:ok" in cluster else found._replace(problem="cluster_state:fail")


def closed_slots(me: Member) -> set[int]:
    """Returns the node's slots that are not migrating. Only those accept a write to a new key without an ASK
    redirect.
    """
    return me.slots - me.migrating.keys()


def write(client: Client, key: str) -> None:
    """Checks that a node accepts writes by setting and deleting a key. Raises ServerError or
    UnreachableError.

    DEL alone is not enough: deleting a missing key changes nothing, so it succeeds even on a primary that
    rejects writes with NOREPLICAS.
    """
    try:
        client.call_all([("SET", key, ""), ("DEL", key)])
    except ServerError as error:
        if not Refusal.UNKNOWN_COMMAND.matches(error):
            raise
        client.call("GETDEL", key)  # Hardening guides disable DEL.


def unserved(clients: Iterable[Client], key: str) -> str:
    """Tries to set and delete `key` on each node. Returns "" if one accepts the write, and otherwise the
    reason.
    """
    reason = "no other node serves them"
    for client in clients:
        with suppress(UnreachableError):
            try:
                write(client, key)
                return ""
            except ServerError as error:
                if error.code != "MOVED":
                    reason = refusal(client, error)
    return reason


def refusal(client: Client, error: ServerError) -> str:
    """Returns a message that explains why a primary rejected a write. For NOREPLICAS, it adds which replicas
    are lacking.
    """
    port = client.address[1]
    if error.code != "NOREPLICAS":
        return f"{port} rejects writes: {error.reply}"
    return f"{port} rejects writes (NOREPLICAS): {missing(client) or 'its replicas have only just synced'}"


def health_problems(views: Sequence[NodeView]) -> str:
    """Compares the nodes' CLUSTER NODES tables (`views`). Returns a description of each disagreement,
    unhealthy node and unserved slot range, or "" if the cluster is healthy.

    Dead nodes may be absent from `views`, provided that they own no slots.
    """
    found: dict[str, list[str]] = {}
    for view in views:
        for problem_text in _problems(view, views):
            found.setdefault(problem_text, []).append(str(_port(view.me)))
    lines = [f"{', '.join(ports)}: {problem_text}" for problem_text, ports in found.items()]
    served = {slot for view in views for slot in view.me.slots}
    if len(served) < SLOT_COUNT:
        missing = set(range(SLOT_COUNT)) - served
        some = [slot for first, last in ranges(missing)[:_RANGES_MAX] for slot in range(first, last + 1)]
        more = " and others" if len(some) < len(missing) else ""
        lines.append(f"{len(missing)} slots are not served: {show_ranges(some)}{more}")
    return "; ".join(lines)


def _problems(view: NodeView, others: Sequence[NodeView]) -> list[str]:
    """Lists what is wrong in one node's view of the cluster: its own unhealthy state, and each other node
    that it does not know, considers failed, or sees with the wrong role or slots.
    """
    found = [view.problem] if view.problem else []
    for other in others:
        port, seen = _port(other.me), view.members.get(other.me.id)
        if seen is None or seen.flags & {"handshake", "noaddr"}:
            found.append(f"{port} is not known")
        elif seen.flags & {"fail", "fail?"}:
            found.append(f"{port} does not answer")
        elif (seen.primary_id, seen.slots) != (other.me.primary_id, other.me.slots):
            here, there = view.role(other.me.id), other.role(other.me.id)
            found.append(f"{port} is {here}, but reports {there if here != there else 'different slots'}")
    return found


def _port(member: Member) -> int:
    return member.address[1]
