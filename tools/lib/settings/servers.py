"""Finds the servers that should have the same settings: a cluster, or a plain server and its replicas."""

from __future__ import annotations

from contextlib import closing, suppress

from starling.protocol.data_check import OPTION
from starling.tools.lib.client.connection import Access, Address, Client, ServerError, info
from starling.tools.lib.client.refusals import hidden_cluster
from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.identity import ClusterIdentity, ReplicationIdentity
from starling.tools.lib.nodes.replicas import listed_replicas
from starling.tools.lib.nodes.topology import Cluster
from starling.tools.lib.settings.state import NodeSettings, read_settings


def member_address(client: Client, access: Access) -> Address:
    """Returns the primary's own port for a standalone port, and otherwise the client's address."""
    with suppress(ServerError):
        if info(client, "cluster").get("cluster_enabled") == "1":
            return client.address
    if not (advice := hidden_cluster(client)):
        return client.address
    with suppress(AdminError):
        host, port = client.call("REPLCONF", OPTION, "address")
        with closing(Client((host.decode() or client.address[0], port), access)) as member:
            # From outside the cluster's network, that address may belong to another server.
            if info(member, "replication")["master_replid"] == info(client, "replication")["master_replid"]:
                return member.address
    raise AdminError(advice)


class Servers:
    """`clients` has the servers that answer, and `lost` says why the others do not.

    `primaries` and `owners` have the addresses of the primaries, and of those with slots.
    """

    def __init__(self, entry: Client, access: Access) -> None:
        cluster = Cluster(
            entry.address, access, report=print_error, allows_standalone=True, allows_errors=True
        )
        self.close = cluster.close
        addresses = sorted(each.address for each in cluster.members)
        identity: ClusterIdentity | ReplicationIdentity
        if cluster.members[0].is_standalone:
            addresses += listed_replicas(cluster.client(entry.address))
            identity = ReplicationIdentity(cluster.client(entry.address))
        else:
            identity = ClusterIdentity(entry.address)
            identity.expect(cluster.members)
        for member in cluster.members:
            if member.id not in cluster.views:
                cluster.client(member).close()  # It has answered with an error instead of its id.
        self.clients = [*map(cluster.client, addresses)]
        for client in self.clients:
            client.identify = identity.check
        self.primaries = {each.address for each in cluster.primaries}
        self.owners = {each.address for each in cluster.primaries if each.slots}
        self.lost = [*cluster.lost.values()]
        self.lost_owners = [cluster.lost[each.id] for each in cluster.absent.values() if each.slots]

    def read(self) -> list[NodeSettings]:
        return [read_settings(each, with_libraries=each.address in self.owners) for each in self.clients]
