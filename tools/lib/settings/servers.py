"""The servers that should have the same settings: a cluster, or a plain server and all replicas below it."""

from __future__ import annotations

from starling.tools.lib.client.connection import Access, Address, Client
from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.identity import ClusterIdentity, ReplicationIdentity
from starling.tools.lib.nodes.standalone import find_servers
from starling.tools.lib.nodes.topology import Cluster
from starling.tools.lib.settings.state import NodeSettings, read_settings


class Servers:
    """`clients` has the servers that answer, and `lost` says why the others do not.

    `primaries` and `owners` have the addresses of the primaries, and of those with slots.
    """

    def __init__(self, entry: Client, access: Access) -> None:
        cluster = Cluster(
            entry.address, access, report=print_error, allows_standalone=True, allows_errors=True
        )
        self.close = cluster.close
        self.lost = [*cluster.lost.values()]
        addresses = sorted(each.address for each in cluster.members)
        identity: ClusterIdentity | ReplicationIdentity

        def checked(address: Address) -> Client:
            (client := cluster.client(address)).identify = identity.check
            return client

        if cluster.is_standalone:
            identity = ReplicationIdentity(cluster.client(entry.address))
            found = find_servers(checked, addresses, identity)
            addresses = [address for address, each in found.items() if isinstance(each, dict)]
            self.lost += [str(each) for each in found.values() if isinstance(each, AdminError)]
        else:
            identity = ClusterIdentity(entry.address)
            identity.expect(cluster.members)
        for member in cluster.members:
            if member.id not in cluster.views:
                cluster.client(member).close()  # It has answered with an error instead of its id.
        self.clients = [*map(checked, addresses)]
        self.primaries = {each.address for each in cluster.primaries}
        self.owners = {each.address for each in cluster.primaries if each.slots}
        self.lost_owners = [cluster.lost[each.id] for each in cluster.absent.values() if each.slots]

    def read(self) -> list[NodeSettings]:
        return [read_settings(each, with_libraries=each.address in self.owners) for each in self.clients]
