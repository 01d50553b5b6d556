"""Finds the primaries and their replicas, in a cluster or in plain replication."""

from __future__ import annotations

import re
from contextlib import closing, suppress
from typing import NamedTuple

from starling.protocol.data_check import OPTION
from starling.tools.lib.client.connection import Access, Address, ServerError, info
from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import Cluster

UNKNOWN: Address = ("", 0)


class Shard(NamedTuple):
    """A primary and its replicas, reachable or not. A chained replica comes after the one that feeds it."""

    primary: Address
    replicas: list[Address]


def connect(entry: Address, access: Access) -> Cluster:
    """Like Cluster(), but also takes a plain server, or the standalone port of an unsharded cluster."""
    cluster = Cluster(entry, access, report=print_error, allows_standalone=True)
    if not cluster.members[0].is_standalone:
        return cluster
    with closing(cluster.client(entry)) as client:
        try:
            host, port = client.call("REPLCONF", OPTION, "address")
        except ServerError as error:
            if error.code != "ERR":
                raise
            return cluster
    return Cluster((host.decode() or entry[0], port), access, report=print_error)


def find_shards(cluster: Cluster) -> list[Shard]:
    if cluster.members[0].is_standalone:
        return [_plain_shard(cluster)]
    members = {member.id: member for member in cluster.members} | cluster.absent
    # The node that describes a dead primary may not know yet that it was replaced.
    served: set[int] = set().union(*(each.slots for each in cluster.members))
    owners = [each for each in cluster.members if each.slots]
    owners += [each for each in cluster.absent.values() if each.slots - served]
    replicas: dict[Address, list[Address]] = {each.address: [] for each in owners}
    for member in members.values():
        if "slave" in member.flags:
            primary = members.get(member.primary_id or "")
            replicas.setdefault(primary.address if primary else UNKNOWN, []).append(member.address)
    return sorted(Shard(primary, sorted(addresses)) for primary, addresses in replicas.items())


def _plain_shard(cluster: Cluster) -> Shard:
    """Goes up from the entry to its primary, and then down through all connected replicas."""
    path, fields = [cluster.entry], info(cluster.client(cluster.entry), "replication")
    while (
        "master_host" in fields and (above := (fields["master_host"], int(fields["master_port"]))) not in path
    ):
        path.insert(0, above)
        fields = _info(cluster, above)
    found: dict[str | Address, Address] = {}
    for address in path:  # The path grows.
        fields = _info(cluster, address)
        identity = fields.get("run_id", address)  # One server can have several addresses.
        if identity not in found:
            found[identity] = address
            matches = (re.match(r"ip=([^,]+),port=([1-9]\d*),state=", text) for text in fields.values())
            path += [(match[1], int(match[2])) for match in matches if match]
    primary, *replicas = found.values()
    return Shard(primary, replicas)


def _info(cluster: Cluster, address: Address) -> dict[str, str]:
    with suppress(AdminError):  # The comparison reports the error.
        return info(cluster.client(address))
    return {}
