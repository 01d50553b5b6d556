"""Breaks down the memory that is not used by the dataset, for INFO memory and MEMORY STATS."""

from __future__ import annotations

from starling.cluster.server.server import Server
from starling.cluster.session.session import SESSION_BYTES, Kind
from starling.cluster.store.footprint import TABLE_SHARE_BYTES

_REPLICA = Kind.REPLICA

MEASURED_CLIENTS_MAX = 8
"""With more clients, their memory is as the cron measured it within the last second, as in Redis."""


class Overhead:
    """The bytes that the server uses for things other than data, by purpose.

    The backlog and all replicas share one copy of the replication stream. `backlog` is the part up to
    `repl-backlog-size`, and `replicas` is the excess kept for replicas that lag.
    """

    def __init__(self, server: Server) -> None:
        self._measure(server)

    def _measure(self, server: Server) -> None:
        entries = self.functions = 0
        for database in server.databases:
            entries += len(database) + database.expiry.count
        self.tables = TABLE_SHARE_BYTES * entries
        for library in server.scripting.libraries.by_name.values():
            self.functions += len(library.code)
        self.backlog = min(server.replication.stream_bytes(), server.options.repl_backlog_size)
        self.replicas = server.primary_side.surplus_bytes()
        self.clients = _client_bytes(server)
        self.append_only = server.aof_buffer.memory_bytes()
        self.cluster_links = SESSION_BYTES * server.host.bus_link_count() + server.bus_bytes()
        self.scripts = server.scripting.scripts.text_bytes
        self.tracking = server.tracking.size_bytes()
        self.write_acks = server.buffers.held_reply_bytes()
        self.total = self.tables + self.functions + self.backlog + self.replicas + self.clients
        self.total += self.append_only + self.cluster_links + self.scripts + self.tracking + self.write_acks


def _client_bytes(server: Server) -> int:
    if len(server.sessions) > MEASURED_CLIENTS_MAX:
        clients = len(server.sessions) - len(server.primary_side.links)
        return clients * SESSION_BYTES + server.statistics.client_excess_bytes
    total = 0
    for session in server.sessions.values():
        if session.kind is not _REPLICA:
            total += session.memory_bytes()
    return total
