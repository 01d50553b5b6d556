"""Connections to the nodes of a cluster, for comparisons during a slot migration."""

from __future__ import annotations

from starling.protocol.keyslot import key_slot
from tests.e2e.cluster import RunningCluster
from tests.support.oracle import Connection

SLOT = key_slot(b"t2")
HOST = "127.0.0.1"
SOURCE, TARGET, THIRD = "source", "target", "third"


class Shards:
    """Connections to the three primaries of a cluster, named by their role in a slot migration: source,
    target and third (not involved).

    In requests and replies, a name such as `source` stands for that node's ID, and `source-port` for its
    port.
    """

    def __init__(self, cluster: RunningCluster) -> None:
        members = sorted(cluster.primaries(), key=lambda member: SLOT not in member.slots)
        self._names: dict[str, str] = {}
        self._connections: dict[str, Connection] = {}
        for name, member in zip((SOURCE, TARGET, THIRD), members, strict=True):
            self._names |= {f"{name}-port": str(member.address[1]), name: member.id}
            self._connections[name] = Connection(member.address[1])

    def do(self, name: str, request: str) -> str:
        """Sends a request to the named node ("source", "target" or "third") and returns the reply. Two single
        quotes in the request stand for an empty argument.
        """
        args = [self._names.get(arg, arg).replace("''", "") for arg in request.split()]
        reply = self._connections[name].raw(*args).decode()
        for shown, real in self._names.items():
            reply = reply.replace(real, shown)
        return reply

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()
