"""The replica's side of Redis 8's RDB channel.

The snapshot of a full sync arrives on a second connection, while the first already carries the writes after
it. The replica buffers those until the snapshot is loaded, so they do not count toward the primary's output
buffer limit. They are neither part of the replication offset nor acknowledged before they are applied.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.node.world import Link
from starling.cluster.replication.backlog import Backlog


class RdbChannel:
    """The connection for the snapshot. The callbacks wait for a running script, and stop after close()."""

    def __init__(
        self,
        host: ReplicaHost,
        connected: Callable[[], None],
        received: Callable[[bytes], None],
        closed: Callable[[str], None],
    ) -> None:
        self._host = host
        self._connected, self._received, self._closed = connected, received, closed
        self._is_closed = False
        self.link: Link | None = None

    def connected(self, link: Link) -> None:
        self.link = link
        if self._is_closed:
            link.abort()
        self._notify(self._connected)

    def received(self, data: bytes) -> None:
        self._host.clients.traffic.count_primary_read(len(data))
        self._notify(lambda: self._received(data))

    def closed(self, reason: str) -> None:
        self._notify(lambda: self._closed(reason))

    def close(self) -> None:
        self._is_closed = True
        if self.link is not None:
            self.link.abort()

    def _notify(self, call: Callable[[], None]) -> None:
        self._host.engine.when_idle(lambda: None if self._is_closed else call())


class StreamBuffer:
    """Holds the stream from `link`. While it is full, reading pauses and the primary buffers the rest."""

    def __init__(self, host: ReplicaHost, link: Link) -> None:
        self._replica_side = host.server.replica_side
        self._link = link
        self._blocks = Backlog(0, 0)
        self._is_paused = False
        self._replica_side.sync_buffer_peak_bytes = 0

    @property
    def size_bytes(self) -> int:
        return len(self._blocks)

    def append(self, data: bytes) -> None:
        self._blocks.append(data)
        self._resized()

    def take_block(self) -> bytes:
        data = self._blocks.read_block(self._blocks.first_offset)
        self._blocks.trim(self._blocks.first_offset + len(data))
        self._resized()
        return data

    def _resized(self) -> None:
        replica_side = self._replica_side
        replica_side.sync_buffer_bytes = self.size_bytes
        replica_side.sync_buffer_peak_bytes = max(replica_side.sync_buffer_peak_bytes, self.size_bytes)
        is_full = self.size_bytes >= replica_side.sync_buffer_limit_bytes
        if is_full != self._is_paused:
            self._is_paused = is_full
            (self._link.pause_reading if is_full else self._link.resume_reading)()
