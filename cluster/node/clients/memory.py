"""Client eviction: limits the memory used by all clients together (maxmemory-clients).

As in Redis, the largest clients are disconnected until the total is within the limit, so a client that reads
too slowly or sends huge requests does not hurt the others. Replicas, the link to the primary and clients with
CLIENT NO-EVICT are never evicted.

A client's usage is updated when it sends data, when it leaves output unread, and once a second.

Source: https://redis.io/docs/latest/develop/reference/clients/ ("Client Eviction")
"""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter
from typing import Protocol

from starling.cluster.node.clients.account import MemoryAccount
from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.server.client_info import describe
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.options import ServerOptions

_NORMAL, _PUBSUB = Kind.NORMAL, Kind.PUBSUB
LIMIT_BYTES_MIN = 128 << 10
"""Lower values of maxmemory-clients are raised to this. With less, no client could connect, not even to raise
the limit.
"""


class Connection(Protocol):
    session: Session
    account: MemoryAccount

    def abort(self) -> None: ...


class MemoryHost(Protocol):
    log: Log
    options: ServerOptions
    server: Server


class ClientMemory:
    """Tracks each client's memory to enforce maxmemory-clients. If `limit_bytes` is 0, there is no limit and
    nothing is tracked.
    """

    def __init__(self, host: MemoryHost, log_throttled: Throttle) -> None:
        self._host = host
        self._log_throttled = log_throttled
        self._tracked: dict[MemoryAccount, Connection] = {}
        self._with_replies: set[MemoryAccount] = set()
        """The clients whose counted usage includes replies that have probably been sent since."""
        self.total_bytes = 0
        self.limit_bytes = 0

    def update_limit(self, connections: Iterable[Connection]) -> None:
        """Recomputes the maxmemory-clients limit in bytes, and every client's memory usage, after
        CONFIG SET.
        """
        options = self._host.options
        limit = options.maxmemory_clients
        # A percentage is stored as a negative number. It has no effect unless maxmemory is set.
        is_limited = limit > 0 or (limit < 0 and options.maxmemory > 0)
        wanted_bytes = limit if limit >= 0 else options.maxmemory * -limit // 100
        self.limit_bytes = min(max(wanted_bytes, LIMIT_BYTES_MIN), 1 << 62) if is_limited else 0
        for account in list(self._tracked):
            self.forget(account)
        if self.limit_bytes:
            for connection in connections:
                self.track(connection)

    def track(self, connection: Connection) -> None:
        """Starts counting a new client's memory toward maxmemory-clients."""
        account = connection.account
        self._tracked[account], account.counted_bytes = connection, 0
        self.update_usage(account)

    def update_usage(self, account: MemoryAccount) -> bool:
        """Updates a client's usage, evicts clients if the total exceeds the limit, and returns whether this
        client is still connected. An evicted client is not counted again, even if more of its input arrives.
        """
        if account.counted_bytes >= 0:
            self._count(account)
            if self.total_bytes > self.limit_bytes:
                self._evict()
        return account.counted_bytes >= 0

    def _count(self, account: MemoryAccount) -> None:
        size = 0
        if _is_counted(account.session):
            if size := account.waiting_reply_bytes():
                self._with_replies.add(account)
            size += account.session.memory_bytes()
        self.total_bytes += size - account.counted_bytes
        account.counted_bytes = size

    def forget(self, account: MemoryAccount) -> None:
        """Stops tracking a disconnected client."""
        if self._tracked.pop(account, None) is not None:
            self.total_bytes -= account.counted_bytes
            account.counted_bytes = -1
            self._with_replies.discard(account)

    def _evict(self) -> None:
        outdated, self._with_replies = self._with_replies, set()
        for account in outdated:
            self._count(account)
        if self.total_bytes <= self.limit_bytes:
            return
        for account in sorted(self._tracked, key=attrgetter("counted_bytes"), reverse=True):
            session, connection = account.session, self._tracked.get(account)
            if self.total_bytes <= self.limit_bytes:
                break
            if connection is None or session.no_evict or not _is_counted(session):
                continue
            description = describe(session.context, session).decode(errors="replace").rstrip()
            log = self._host.log if session.authenticated else self._log_throttled
            log("notice", f"Evicting client: {description}")
            self._host.server.statistics.evicted_clients += 1
            self.forget(account)
            connection.abort()


def _is_counted(session: Session) -> bool:
    return session.kind is _NORMAL or session.kind is _PUBSUB
