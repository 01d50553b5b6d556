"""Decides how long a full sync waits for more replicas, and when one of them holds up the others.

A shared sync runs at the pace of its slowest replica. So the primary disconnects a replica that holds up
another one. That replica's next sync is not shared, and is allowed to finish. Replicas that need different
snapshot versions get separate syncs.
"""

from __future__ import annotations

from dataclasses import dataclass

from starling.cluster.replication.primary import WAIT_BGSAVE, Replica
from starling.cluster.server.server import Server

KEYS_PER_MS, BYTES_PER_MS = 400, 400_000
"""The rates from which the duration of a full sync is estimated, including the load. The time for the keys
and the time for the bytes are added.
"""
WAIT_MS_MAX = 5000
"""Redis's default for repl-diskless-sync-delay."""
PATIENCE_MS = 2000


def is_server(replica: Replica) -> bool:
    """Returns False for a tool that only fetches a snapshot. Such a tool must not be delayed or disconnected,
    because it may have paused writes and does not retry.
    """
    return bool(replica.port) and not replica.rdb_only


def gathering_ms(server: Server, waiting: list[Replica]) -> int:
    """Returns how long these replicas wait for others: a tenth of the sync's duration if another one is
    expected, and otherwise a fiftieth. A node that seems dead counts, because it is silent while it loads.
    """
    if not all(map(is_server, waiting)):
        return 0
    sync_ms = sum(map(len, server.databases)) // KEYS_PER_MS + server.memory.used_bytes() // BYTES_PER_MS
    members = server.core.members.replicas_of(server.core.me.node_id) if server.core is not None else []
    present = {
        each.node_id for each in server.primary_side.replicas if each.state != WAIT_BGSAVE or each in waiting
    }
    expects_more = any(each.node_id not in present for each in members)
    return min(sync_ms // (10 if expects_more else 50), WAIT_MS_MAX)


@dataclass
class Lag:
    """How long a snapshot has been paused for one replica. It counts polls instead of reading the clock, so
    that a replica is not blamed for the primary's own pauses.
    """

    _unsent_bytes: int = 0
    _stalled_ms: int = 0
    _held_others_ms: int = 0

    def add(self, poll_ms: int, unsent_bytes: int, *, holds_others: bool) -> None:
        self._stalled_ms = self._stalled_ms + poll_ms if unsent_bytes == self._unsent_bytes else 0
        self._unsent_bytes = unsent_bytes
        self._held_others_ms += poll_ms if holds_others else 0

    def resumed(self) -> None:
        self._stalled_ms = 0

    def is_excessive(self, elapsed_ms: int) -> bool:
        """Whether the replica has stopped reading, or has kept another one idle for most of the sync."""
        return self._stalled_ms > PATIENCE_MS or self._held_others_ms > max(PATIENCE_MS, elapsed_ms // 2)
