"""Breaks down the memory that is not used by the dataset, for INFO memory and MEMORY STATS."""

from __future__ import annotations

from typing import NamedTuple

from starling.cluster.server.server import Server
from starling.cluster.session.session import SESSION_BYTES, Kind
from starling.cluster.store.footprint import TABLE_SHARE_BYTES

_REPLICA = Kind.REPLICA

MEASURED_CLIENTS_MAX = 64
"""With more clients, their memory is as the cron measured it within the last second, as in Redis."""


class Overhead(NamedTuple):
    """Memory overhead by purpose, in bytes.

    The backlog and all replicas share one copy of the replication stream. `backlog` is the part up to
    `repl-backlog-size`, and `replicas` is the excess kept for replicas that lag.
    """

    backlog: int
    replicas: int
    clients: int
    append_only: int
    tables: int
    cluster_links: int
    scripts: int
    functions: int
    tracking: int
    write_acks: int

    @property
    def total(self) -> int:
        return sum(self)


def overhead(server: Server) -> Overhead:
    """Returns the memory that the server uses for things other than data."""
    entries = 0
    for database in server.databases:
        entries += len(database) + database.expiry.count
    return Overhead(
        backlog=min(server.replication.stream_bytes(), server.options.repl_backlog_size),
        replicas=server.replication.surplus_bytes(),
        clients=_client_bytes(server),
        append_only=len(server.aof_buffer.pending),
        tables=TABLE_SHARE_BYTES * entries,
        cluster_links=SESSION_BYTES * server.host.bus_link_count() + server.bus_bytes(),
        scripts=server.scripting.scripts.text_bytes,
        functions=sum([len(each.code) for each in server.scripting.libraries.by_name.values()]),
        tracking=server.tracking.size_bytes(),
        write_acks=server.buffers.write_ack_bytes(),
    )


def _client_bytes(server: Server) -> int:
    if len(server.sessions) > MEASURED_CLIENTS_MAX:
        clients = len(server.sessions) - len(server.replication.replicas)
        return clients * SESSION_BYTES + server.statistics.client_excess_bytes
    total = 0
    for session in server.sessions.values():
        if session.kind is not _REPLICA:
            total += session.memory_bytes()
    return total
