"""Pairs each primary with the replicas that must have its data."""

from __future__ import annotations

from contextlib import closing

from starling.tools.lib.client.connection import Access, Address, ServerError
from starling.tools.lib.console.output import print_error
from starling.tools.lib.nodes.layout import Shard
from starling.tools.lib.nodes.standalone import find_servers, path_from_primary, primary_behind
from starling.tools.lib.nodes.topology import Cluster

UNKNOWN: Address = ("", 0)


def connect(entry: Address, access: Access) -> Cluster:
    """Like Cluster(), but also takes a plain server, or the standalone port of a cluster."""
    cluster = Cluster(entry, access, report=print_error, allows_standalone=True)
    if not cluster.is_standalone:
        return cluster
    with closing(cluster):
        try:
            return Cluster(primary_behind(cluster.client(entry), access), access, report=print_error)
        except ServerError as error:
            if error.code != "ERR":
                raise
    return cluster


def find_shards(cluster: Cluster) -> list[Shard]:
    """Includes the servers that do not answer, which the comparison reports."""
    if cluster.is_standalone:
        top, *below = find_servers(cluster.client, path_from_primary(cluster.client, cluster.entry))
        return [Shard(top, below)]
    members = {member.id: member for member in cluster.members} | cluster.absent
    # The node that describes a dead primary may not know yet that it was replaced.
    served = frozenset().union(*(each.slots for each in cluster.members))
    owners = [each for each in cluster.members if each.slots]
    owners += [each for each in cluster.absent.values() if each.slots - served]
    replicas: dict[Address, list[Address]] = {each.address: [] for each in owners}
    for member in members.values():
        if "slave" in member.flags:
            primary = members.get(member.primary_id or "")
            replicas.setdefault(primary.address if primary else UNKNOWN, []).append(member.address)
    return [Shard(primary, sorted(replicas[primary])) for primary in sorted(replicas)]
