"""Checks that all running nodes agree that the cluster is healthy. Messages name nodes by port."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from starling.cluster.spec.uncertain import Uncertain
from starling.tools.lib.client.connection import Client, ServerError, UnreachableError, checked
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.health import settling
from starling.tools.lib.health.findings import Finding
from starling.tools.lib.health.reports import NodeReport
from starling.tools.lib.nodes.keyspace import in_database
from starling.tools.lib.nodes.replicas import missing
from starling.tools.lib.nodes.slots import ALL_SLOTS, from_ranges, ranges, show_ranges
from starling.tools.lib.nodes.spread import spread_of
from starling.tools.lib.nodes.topology import Member

_RANGES_MAX = 3


class NodeView(NamedTuple):
    """What one node reports in CLUSTER NODES. `problem` says why it is unhealthy (such as
    cluster_state:fail), or is empty.
    """

    members: dict[str, Member]
    me: Member
    problem: str = ""


def fetch_view(client: Client) -> NodeView:
    """Returns a node's CLUSTER NODES table and whether it is healthy. Raises ServerError or
    UnreachableError.
    """
    node = settling.read_briefly(client)
    problems = map(_problem, settling.find(settling.report_of([node])))
    return NodeView({member.id: member for member in node.view}, node.view[0], next(problems, ""))


def closed_slots(me: Member) -> frozenset[int]:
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
    # Only in a spread database does the key's hash decide which node accepts it.
    database = min(spread_of(client).listed or [0])
    try:
        checked(in_database(client, database, [("SET", key, ""), ("DEL", key)]))
    except ServerError as error:
        if not Refusal.UNKNOWN_COMMAND.matches(error):
            raise
        checked(in_database(client, database, [("GETDEL", key)]))  # Hardening guides disable DEL.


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
    are lacking, and likewise if they have not acknowledged it.
    """
    port = client.address[1]
    if error.code != "NOREPLICAS" and not Uncertain.NOT_ACKNOWLEDGED.matches(error.reply.encode()):
        return f"{port} rejects writes: {error.reply}"
    return f"{port} rejects writes (NOREPLICAS): {missing(client) or 'its replicas have only just synced'}"


def health_problems(views: Sequence[NodeView]) -> str:
    """Compares the nodes' CLUSTER NODES tables (`views`). Returns a description of each disagreement,
    unhealthy node and unserved slot range, or "" if the cluster is healthy.

    Dead nodes may be absent from `views`, provided that they own no slots.
    """
    report = settling.report_of(NodeReport(view=[each.me, *each.members.values()]) for each in views)
    problems = [(each.me.id, each.problem) for each in views if each.problem]
    problems += [(each.nodes[0], _problem(each)) for each in settling.find(report)]
    found: dict[str, list[str]] = {}
    for node_id, text in problems:
        found.setdefault(text, []).append(str(report.nodes[node_id].view[0].address[1]))
    lines = [f"{', '.join(ports)}: {text}" for text, ports in found.items()]
    if missing := ALL_SLOTS.difference(*(each.me.slots for each in views)):
        some = from_ranges(ranges(missing)[:_RANGES_MAX])
        more = " and others" if len(some) < len(missing) else ""
        lines.append(f"{len(missing)} slots are not served: {show_ranges(some)}{more}")
    return "; ".join(lines)


def _problem(finding: Finding) -> str:
    """Returns the text without the node that reports it, and with ports instead of addresses."""
    text = re.sub(r"\S+:(\d+)\b", r"\1", finding.text.partition(": ")[2])
    return re.sub(r"reports that the \w+ (\d+) .*", r"\1 does not answer", text)
