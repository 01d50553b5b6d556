"""A simulated cluster for each way in which a client can reach a key."""

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.standalone.clients import Client, unsharded
from tests.cluster.node.standalone.routing.cluster import Routed

KINDS = ["own", "standalone", "relayed", "routed", "routed to itself"]


class Port:
    """`owner` has `key`, and connect() enters through the port under test."""

    def __init__(self, kind):
        if kind.startswith("routed"):
            cluster = Routed(cluster_node_timeout="10000")
            self.entry, self.owner = cluster.shards[0], cluster.shards[kind == "routed"]
            self.key = cluster.key_on(self.owner)
        else:
            cluster = unsharded()
            self.entry = cluster.replica if kind == "relayed" else cluster.primary
            self.owner, self.key = cluster.primary, "k"
        self.cluster, self._port = cluster, [PORT] if kind == "own" else []
        self.admin = Client(cluster, self.owner, PORT)

    def connect(self):
        client = Client(self.cluster, self.entry, *self._port)
        assert client.call("EXISTS", self.key) in (0, 1)
        return client

    def rest(self, client):
        self.cluster.until(lambda: client.is_closed, 30_000)
        return client.replies
