"""Finds what running nodes lack for a moment after a change. Tools wait for these findings to pass."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from starling.tools.lib.client.connection import Client, parse_fields, show
from starling.tools.lib.client.waiting import loaded_cluster_text
from starling.tools.lib.health import writes
from starling.tools.lib.health.bus import BUS_UNREACHABLE
from starling.tools.lib.health.copies import awaited_copy
from starling.tools.lib.health.findings import Finding, Kind, of_kinds
from starling.tools.lib.health.links import REPLICA_SYNCING
from starling.tools.lib.health.nodes import NOT_READY
from starling.tools.lib.health.reports import ClusterReport, NodeReport, status_from_view
from starling.tools.lib.health.slots import VIEWS_DIFFER
from starling.tools.lib.nodes.link_errors import explain_link
from starling.tools.lib.nodes.topology import LineCache, Member, parse_nodes


def read_briefly(client: Client, cache: LineCache | None = None) -> NodeReport:
    """Unlike read_node(), it raises every error, so that a wait can follow a node's load."""
    view = parse_nodes(loaded_cluster_text(client, "NODES"), client.address, cache)
    texts = client.call_all([("CLUSTER", "INFO"), ("INFO", "replication")])
    return NodeReport(parse_fields(b"\n".join(texts).decode(errors="replace").splitlines()), view)


def report_of(nodes: Iterable[NodeReport]) -> ClusterReport:
    """Returns a report whose only members are these nodes."""
    by_id = {each.view[0].id: each for each in nodes}
    return ClusterReport(status_from_view([each.view[0] for each in by_id.values()]), by_id, {})


def unsettled(clients: Iterable[Client], *kinds: Kind) -> str:
    """Returns the text of these nodes' first finding of the given kinds, or ""."""
    cache: LineCache = {}
    found = find(report_of(read_briefly(each, cache) for each in clients))
    return next((each.text for each in found if each.kind in kinds), "")


def find(report: ClusterReport) -> Iterator[Finding]:
    views = {key: {each.id: each for each in node.view} for key, node in report.nodes.items()}
    for node in report.nodes.values():
        me = node.view[0]
        for kind, text in _lacks(node, views):
            yield kind.found([me], f"{show(me.address)}: {text}")
    shortages = of_kinds(writes.find(report), writes.WRITES_AWAIT_SYNC, writes.TOO_FEW_REPLICAS)
    refusing = {each.nodes[0] for each in shortages}
    for primary in report.owners:  # A wait would not bring a replica that is gone.
        node = report.of(primary)
        required = node.write_acks.required
        if primary.id in refusing and 0 < required <= len(report.replicas(primary)):
            text = f"{primary.name} has too few in-sync replicas to accept writes"
            yield writes.WRITES_AWAIT_SYNC.found([primary], text)
        elif not required and node.fields.get("write_acks_status", "ok") != "ok":
            text = f"{primary.name} accepts no writes until the voters have stored its in-sync set"
            yield writes.WRITES_AWAIT_SYNC.found([primary], text)
        elif text := awaited_copy(report, primary):
            yield REPLICA_SYNCING.found([primary], text)


def _lacks(node: NodeReport, views: Mapping[str, Mapping[str, Member]]) -> Iterator[tuple[Kind, str]]:
    view = views[node.view[0].id]
    for key, theirs in views.items():
        own, seen = theirs[key], view.get(key)
        if seen is None or seen.flags & {"handshake", "noaddr"}:
            yield BUS_UNREACHABLE, f"{show(own.address)} is not known"
        elif key in node.suspects:
            yield BUS_UNREACHABLE, f"reports that {replace(seen, address=own.address).condition}"
        elif (seen.primary_id, seen.slots) != (own.primary_id, own.slots):
            here, there = _role(seen, view), _role(own, theirs)
            text = (
                f"{show(own.address)} is {here}, but reports {there if here != there else 'different slots'}"
            )
            # A replica cannot be elected before the others know its role.
            yield VIEWS_DIFFER if seen.primary_id == own.primary_id else REPLICA_SYNCING, text
    if node.fields.get("master_link_status") == "down":
        reason = f": {cause.text}" if (cause := explain_link(node.fields)) else ""
        yield REPLICA_SYNCING, f"{_role(node.view[0], view)}, but not in sync with it{reason}"
    if node.fields and not node.is_ok:
        yield NOT_READY, "cluster_state:fail"


def _role(member: Member, view: Mapping[str, Member]) -> str:
    if member.primary_id is None:
        return f"a primary with {len(member.slots)} slots"
    primary = view.get(member.primary_id)
    return f"a replica of {show(primary.address) if primary else 'an unknown node'}"
