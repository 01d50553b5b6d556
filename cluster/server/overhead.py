"""What memory is used for beside the data: for INFO memory, MEMORY STATS and eviction."""

from __future__ import annotations

from dataclasses import dataclass

from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind
from starling.cluster.store.footprint import TABLE_SHARE_BYTES


@dataclass(frozen=True, slots=True)
class Overhead:
    """In bytes. The stream is in memory once for the backlog and all replicas: `backlog` is its part up to
    the backlog's size, `replicas` what is there beyond that because they have not taken it."""

    backlog: int
    replicas: int
    clients: int
    append_only: int
    tables: int

    @property
    def total(self) -> int:
        return self.backlog + self.replicas + self.clients + self.append_only + self.tables


def overhead(server: Server) -> Overhead:
    """As it is now."""
    places = sum(len(each) + len(each.expiry) for each in server.databases)
    return Overhead(
        backlog=min(server.replication.stream_bytes(), server.options.repl_backlog_size),
        replicas=server.replication.surplus_bytes(),
        clients=sum(
            each.memory_bytes() for each in server.sessions.values() if each.kind is not Kind.REPLICA
        ),
        append_only=len(server.aof_buffer.pending),
        tables=TABLE_SHARE_BYTES * places,
    )
