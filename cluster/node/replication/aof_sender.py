"""Sends a replica the stream that it has missed from the AOF, until the backlog in memory can take over.

Meanwhile the replica has no `next_offset`, so it keeps nothing in the backlog, however far behind it is.

After every 256 kB of the AOF, the next trailer is also a checkpoint. The primary verifies and sends one
segment between two checkpoints at a time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from starling.cluster.node.persistence.aof.segments import WINDOW_BYTES
from starling.cluster.node.replication.channel import ReplicaChannel
from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.node.replication.sync_sender import POLL_MS
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text, run_guarded

UNSENT_BYTES_PAUSE = 1 << 20
SLICE_NS = 5_000_000


@dataclass(eq=False, slots=True)
class AofSender:
    """Serves one replica, which has been sent the stream up to `_offset`."""

    _host: ReplicaHost
    _channel: ReplicaChannel
    _offset: int
    _can_apply: Callable[[ReplicaChannel, int], bool]
    _drop: Callable[[ReplicaChannel, str], None]
    _on_caught_up: Callable[[], None]
    _parts: Iterator[bytes] | None = None

    def start(self) -> None:
        self._host.server.primary_side.migration_buffers.add(self._buffered_bytes)
        self._schedule(0)

    def _buffered_bytes(self) -> int:
        """An estimate of the memory for a segment and its deltas, which must not cause eviction."""
        return 0 if self._parts is None else 2 * WINDOW_BYTES

    def _schedule(self, delay_ms: int) -> None:
        self._host.world.call_at(self._host.world.now_ms() + delay_ms, self._step)

    def _step(self) -> None:
        if not run_guarded(self._host.world, "sending the AOF", self._send):
            self._fail("internal error")

    def _send(self) -> None:
        host, channel = self._host, self._channel
        end_ns = host.world.stopwatch_ns() + SLICE_NS
        while channel.replica in host.server.primary_side.links and not channel.is_dropped:
            if host.replication.backlog is not None and host.replication.backlog.covers(self._offset + 1):
                channel.replica.next_offset = self._offset + 1
                self._on_caught_up()
                break
            if not host.persistence.aof.backlog.covers(self._offset):
                self._fail("it no longer has the replica's offset")
                return
            if host.world.stopwatch_ns() > end_ns:
                self._schedule(0)
                return
            is_full = channel.connection.unsent_bytes() >= UNSENT_BYTES_PAUSE
            if is_full or not self._can_apply(channel, self._offset + 1) or not self._send_part():
                self._schedule(POLL_MS)
                return
        self._end()

    def _send_part(self) -> bool:
        """Returns whether it has made progress."""
        aof = self._host.persistence.aof
        if self._parts is None:
            if not aof.backlog.is_indexed(self._offset):
                aof.annotations.checkpoint()
                self._host.before_reply()
            if (segment := aof.backlog.segment(self._offset)) is None:
                return False
            self._parts = segment.stream(self._offset)
        try:
            part = next(self._parts, None)
        except (*RESOURCE_ERRORS, ValueError) as error:
            self._fail(error_text(error))
            return False
        if part is None:
            self._parts = None
        elif part:
            self._offset += len(part)
            self._channel.connection.write(part)
        return True

    def _fail(self, reason: str) -> None:
        """Disconnects the replica, whose next PSYNC then gets a full sync."""
        self._end()
        self._host.persistence.aof.backlog.forget_through(self._offset)
        address = self._channel.replica.address
        self._drop(self._channel, f"Disconnecting replica {address}: can't serve it from the AOF: {reason}")

    def _end(self) -> None:
        self._parts = None
        self._host.server.primary_side.migration_buffers.discard(self._buffered_bytes)
