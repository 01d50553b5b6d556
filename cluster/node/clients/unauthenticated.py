"""Keeps clients that have no password from using up the connections and the memory that others need.

These are the clients that have not authenticated, and all clients of sentinel-port.
"""

from __future__ import annotations

from typing import Final, Protocol

from starling.cluster.node.clients.memory import Connection
from starling.cluster.session.session import SESSION_BYTES, Kind
from starling.cluster.spec.options import ServerOptions

ALLOWANCE_BYTES: Final = SESSION_BYTES + 2048
"""The memory that each client may always use. It is enough for a handshake or a few subscriptions."""
SHARED_BYTES_MAX: Final = 4 << 20
"""What all of them together may use beyond that. It counts toward maxmemory, so more would evict keys."""


class Evictable(Connection, Protocol):
    last_read_ms: int

    def evict(self) -> None: ...


class UnauthenticatedClients:
    """Chooses which of these clients to disconnect. Each group is an ordered set, oldest first."""

    def __init__(self, options: ServerOptions) -> None:
        self._options = options
        self._data: dict[Evictable, None] = {}
        self._sentinel: tuple[dict[Evictable, None], ...] = ({}, {}, {})
        """The clients of sentinel-port that were not served yet, that were served, and that subscribe."""
        self.groups = (self._data, *self._sentinel)
        self._excess_bytes: dict[Evictable, int] = {}
        self._shared_bytes = 0

    def sentinel_count(self) -> int:
        return sum(map(len, self._sentinel))

    def update(self, connection: Evictable) -> None:
        """Regroups and measures a client that has connected or sent something."""
        session, group = connection.session, self._data
        if session.origin.is_sentinel:
            new, served, subscribers = self._sentinel
            may_ask = session.authenticated or not self._options.sentinel_require_auth
            group = new
            if may_ask and connection.last_read_ms:
                group = subscribers if session.kind is Kind.PUBSUB else served
            if not (group is new and connection in new):
                self.forget(connection)
        group[connection] = None
        names_bytes = len(session.name) + len(session.lib_name) + len(session.lib_version)
        excess_bytes = session.memory_bytes() + names_bytes - ALLOWANCE_BYTES
        self._shared_bytes -= self._excess_bytes.pop(connection, 0)
        if excess_bytes > 0:
            self._excess_bytes[connection] = excess_bytes
            self._shared_bytes += excess_bytes

    def forget(self, connection: Evictable) -> None:
        for group in self.groups:
            group.pop(connection, None)
        self._shared_bytes -= self._excess_bytes.pop(connection, 0)

    def over_budget(self) -> Evictable | None:
        """Returns the largest client if all together use too much memory."""
        if self._shared_bytes <= SHARED_BYTES_MAX:
            return None
        return max(self._excess_bytes, key=self._excess_bytes.__getitem__)

    def replaceable(self, *, is_sentinel: bool) -> Evictable | None:
        """Returns the client that a new one replaces at maxclients, if any."""
        group = self._data
        if is_sentinel:
            # A small group is spared. Otherwise new clients would replace each other while idle ones stay.
            group = next(each for each in self._sentinel if 4 * len(each) >= self.sentinel_count())
        return next(iter(group), None)
