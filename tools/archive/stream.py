"""Receives one shard's replication stream, from whichever node is its primary, without parsing it."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable
from dataclasses import replace
from threading import Condition, Event, Thread

from starling.protocol.archiving import NodeState
from starling.tools.lib.archives.points import ShardPoint, Snapshot
from starling.tools.lib.archives.segments import Piece
from starling.tools.lib.bulk.reading.snapshot import Position, SnapshotConnection
from starling.tools.lib.client.connection import Access, Address, UnreachableError, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import from_ranges, ranges

BUFFER_BYTES_MAX = 64 << 20
"""Beyond this, a stream is no longer read, and the node's output buffer limit applies."""
_HANDSHAKE_S = 2.0
_PING = b"*1\r\n$4\r\nPING\r\n"
_IDLE_BYTES_MAX = 4096


class Stream:
    """`last` is the shard's newest state. Only the archiver's main thread calls the methods."""

    def __init__(self, last: ShardPoint, changed: Condition) -> None:
        self.last = last
        self.snapshot: Snapshot | None = last.snapshot
        self.address: Address | None = None
        """The node from which the stream is arriving."""
        self.replication_id = last.stream_id
        self.received = self._stored = self._marked = last.stream_end
        self._buffer = bytearray()
        self._changed, self._is_stopped = changed, Event()
        self._thread: Thread | None = None

    @classmethod
    def begin(cls, shard: ShardPoint, changed: Condition) -> Stream:
        return cls(
            replace(shard, stream=secrets.token_hex(6), stream_id=shard.state.replication_id, stream_end=-1),
            changed,
        )

    @property
    def buffered_bytes(self) -> int:
        return len(self._buffer)

    def continues_in(self, state: NodeState) -> bool:
        """Whether a primary has this stream's history. A replica that has left its shard does not count."""
        if state.replication_id == self.replication_id:
            return True
        if state.earlier_id != self.replication_id:
            return False
        return state.node_id == self.last.state.node_id or bool(self.last.claim & from_ranges(state.slots))

    def connect(self, address: Address, state: NodeState, access: Access, archive: str) -> bool:
        """Returns False if the node no longer has the rest of the stream. Raises AdminError."""
        self.stop()
        is_successor = state.replication_id != self.replication_id
        offset = min(self.received, state.earlier_offset) if is_successor else self.received
        connection = SnapshotConnection(address, access, timeout_s=_HANDSHAKE_S)
        try:
            wanted = None if self.received < 0 else Position(self.replication_id, offset)
            position = connection.stream_for_archive(archive, wanted, _deadline(address))
        except AdminError:
            connection.close()
            raise
        # With another id, the node has changed its role again, and `state` no longer says where it branched.
        if position is None or (wanted is not None and position.id != state.replication_id):
            connection.close()
            if position is not None:
                raise UnreachableError(f"{show(address)} has changed its role")
            return False
        if is_successor and self.snapshot is not None and self.snapshot.offset > state.earlier_offset:
            self.snapshot = None  # It has writes that the failover has lost.
        self._stored = position.offset if wanted is None else min(self._stored, position.offset)
        del self._buffer[position.offset - self._stored :]
        self.replication_id, self.received, self.address = position.id, position.offset, address
        self.mark()
        self._is_stopped.clear()
        self._thread = Thread(target=self._receive, args=(connection,), daemon=True)
        self._thread.start()
        return True

    def stop(self) -> None:
        if self._thread is not None:
            self._is_stopped.set()
            self._thread.join()
            self._thread = None

    def _tick(self) -> None:
        if self._is_stopped.is_set():
            raise AdminError("the stream was stopped")

    def _receive(self, connection: SnapshotConnection) -> None:
        try:
            for data in connection.stream(self._tick):
                with self._changed:
                    self._buffer += data
                    self.received += len(data)
                    self._changed.notify()
                while len(self._buffer) > BUFFER_BYTES_MAX and not self._is_stopped.wait(0.01):
                    pass
        except AdminError:
            pass  # The next reading of the nodes shows where the stream goes on.
        finally:
            connection.close()
            with self._changed:
                self.address = None
                self._changed.notify()

    def is_idle(self) -> bool:
        with self._changed:
            return len(self._buffer) < _IDLE_BYTES_MAX and not self._buffer.replace(_PING, b"")

    def take(self, end: int) -> Piece:
        """Removes the bytes up to an offset, as far as they have arrived."""
        with self._changed:
            size = max(0, min(end, self.received) - self._stored)
            piece = Piece(self.last.stream, self._stored, bytes(memoryview(self._buffer)[:size]))
            del self._buffer[:size]
        self._stored += size
        return piece

    def mark(self) -> None:
        """Call it before the nodes are read: a key that leaves a stale shard later would be in no shard."""
        self._marked = self.received

    def as_stale(self) -> ShardPoint:
        """Its offset includes what has arrived since the last state, such as a dead primary's last writes."""
        state = replace(self.last.state, replication_id=self.replication_id, offset=self._marked)
        return replace(self.last, state=state, is_stale=True, snapshot=self.snapshot)

    def lose(self, slots: frozenset[int]) -> None:
        """Later owners have these slots, so this stream's keys of them must never fill a hole in a point."""
        kept = [[*each] for each in ranges(self.last.claim - slots)]
        self.last = replace(self.last, state=replace(self.last.state, slots=kept))


def _deadline(address: Address) -> Callable[[], None]:
    end_s = time.monotonic() + _HANDSHAKE_S

    def tick() -> None:
        if time.monotonic() > end_s:
            raise UnreachableError(f"{show(address)} does not answer")

    return tick
