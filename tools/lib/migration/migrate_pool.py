"""Runs several MIGRATE commands at once, on connections of their own.

A source starts the next MIGRATE of a connection only when the target and its replicas have fsynced the keys
of the previous one. Commands on different connections share those fsyncs. That helps only with a Starling
source, because Redis blocks during a MIGRATE.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from starling.tools.lib.client.connection import Access, Arg, Client, ServerError
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.retry import UnstableClusterError
from starling.tools.lib.nodes.slot_usage import Volume

CONNECTIONS_MAX = 16
BYTES_IN_FLIGHT_MAX = 4 << 20
"""The source serializes all keys of a MIGRATE at once, so large values get fewer connections."""


def connections_for(volumes: Iterable[Volume], batch: int) -> int:
    """Returns how many MIGRATE commands of `batch` keys may run at once for slots with these contents."""
    batch_bytes = max((each.size * batch // max(each.keys, batch) for each in volumes), default=0)
    return max(1, min(CONNECTIONS_MAX, BYTES_IN_FLIGHT_MAX // max(batch_bytes, 1)))


def is_busy_key(reply: object) -> bool:
    return isinstance(reply, ServerError) and "BUSYKEY" in reply.reply


class MigratePool:
    """The extra connections to one source at a time.

    They may themselves cause an error, for example at `maxclients`. So after any error the caller is to retry
    on its own connection, which also shows whether the error lasts.
    """

    def __init__(self, access: Access) -> None:
        self.has_failed = False
        self._access = access
        self._clients: list[Client] = []

    def run(
        self,
        source: Client,
        database: int,
        requests: Sequence[Sequence[Arg]],
        connections: int,
        timeout_s: float,
    ) -> list[Any]:
        """Returns the replies in the order of the requests. Raises UnstableClusterError for any error but
        BUSYKEY.
        """
        count = min(connections, len(requests))
        replies: list[Any] = [None] * len(requests)
        try:
            reads = [
                client.begin(requests[index::count], timeout_s)
                for index, client in enumerate(self._connections(source, database, count))
            ]
            for index, read in enumerate(reads):
                replies[index::count] = read()
            for reply in replies:
                if isinstance(reply, ServerError) and not is_busy_key(reply):
                    raise reply
        except AdminError as error:
            self.has_failed = True
            self.close()
            raise UnstableClusterError(str(error)) from error
        return replies

    def _connections(self, source: Client, database: int, count: int) -> list[Client]:
        if self._clients and self._clients[0].address != source.address:
            self.close()
        while len(self._clients) < count:
            self._clients.append(Client(source.address, self._access))
            # With the same name, they keep `starling fix` away until their commands have ended.
            self._clients[-1].setup = source.setup
        setup = [*source.setup, ("SELECT", database)] if database else source.setup
        for client in self._clients[:count]:
            if client.setup != setup:
                client.call("SELECT", database)  # Errors of the setup are ignored.
                client.setup = setup
        return self._clients[:count]

    def close(self) -> None:
        while self._clients:
            self._clients.pop().close()
