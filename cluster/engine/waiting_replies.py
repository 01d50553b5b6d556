"""The connections that hold replies until the disk or the replicas have the writes that these depend on."""

from __future__ import annotations

from starling.cluster.engine.requirement import NEVER
from starling.cluster.session.session import Connection


class WaitingConnection(Connection):
    def send(self) -> None:
        """Sends the replies that are ready."""

    def release(self, overdue_ms: int = 0) -> None:
        """Sends the held replies whose wait is over. With `overdue_ms`, all with that deadline or an earlier
        one become errors.
        """

    def held_bytes(self) -> int:
        return 0


class WaitingReplies:
    def __init__(self) -> None:
        self.connections: dict[WaitingConnection, None] = {}

    def add(self, connection: WaitingConnection) -> None:
        self.connections[connection] = None

    def forget(self, connection: WaitingConnection) -> None:
        self.connections.pop(connection, None)

    def release(self, overdue_ms: int = 0) -> None:
        if self.connections:
            for connection in [each for each in self.connections]:  # noqa: C416 - list() needs an iterator
                connection.release(overdue_ms)

    def abort(self) -> None:
        """Replaces every reply that still needs replicas with an error."""
        self.release(NEVER - 1)

    def size_bytes(self) -> int:
        return sum([each.held_bytes() for each in self.connections])
