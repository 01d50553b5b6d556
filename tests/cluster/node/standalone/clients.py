"""A simulated unsharded cluster with standalone ports, and clients of those ports."""

from tests.cluster.node.endpoints import Connection
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import info_fields

STANDALONE = 6379
BUS = 17000


class Client(Connection):
    """A client of the standalone port by default. On the bus port, it collects raw bytes in `data`."""

    def __init__(self, cluster, host, port=STANDALONE, source=None):
        self._is_raw = port == BUS
        super().__init__(cluster, host, port, source)

    def received(self, data):
        if self._is_raw:
            self.data += data
        else:
            super().received(data)

    def info(self):
        return info_fields(self.call("INFO"))

    @property
    def address(self):
        return b"%b:%d" % (self.link.local_address[0].encode(), self.link.local_address[1])


def unsharded(count=3, **settings):
    return Unsharded(count, standalone_port=str(STANDALONE), **settings)


def connect_everywhere(cluster):
    clients = [Client(cluster, host) for host in cluster.hosts]
    assert [client.call("PING") for client in clients] == [b"PONG"] * len(clients)
    return clients
