"""Receives one shard's replication stream, from whichever node is its primary, without parsing it."""

from __future__ import annotations

import secrets
import time
from contextlib import ExitStack
from dataclasses import replace
from threading import Condition

from starling.protocol.archiving import NodeState
from starling.tools.lib.archives.points import ShardPoint, Snapshot
from starling.tools.lib.archives.segments import Piece
from starling.tools.lib.bulk.reading.receiver import Receiver
from starling.tools.lib.bulk.reading.snapshot import Position, SnapshotConnection
from starling.tools.lib.client.connection import Access, Address, UnreachableError, show
from starling.tools.lib.nodes.slots import from_ranges, ranges

BUFFER_BYTES_MAX = 64 << 20
"""Beyond this, a stream is no longer read, and the node's output buffer limit applies."""
_HANDSHAKE_S = 2.0
_PING = b"*1\r\n$4\r\nPING\r\n"
_IDLE_BYTES_MAX = 4096


class Stream(Receiver):
    """`last` is the shard's newest state. Only the archiver's main thread calls the methods."""

    def __init__(self, last: ShardPoint, changed: Condition) -> None:
        super().__init__(Position(last.stream_id, last.stream_end), changed)
        self.last = last
        self.snapshot: Snapshot | None = last.snapshot
        self._stored = self._marked = last.stream_end
        self._buffer = bytearray()

    @classmethod
    def begin(cls, shard: ShardPoint, changed: Condition) -> Stream:
        name, history = secrets.token_hex(6), shard.state.replication_id
        return cls(replace(shard, stream=name, stream_id=history, stream_end=-1), changed)

    @property
    def address(self) -> Address | None:
        """The node from which the stream is arriving."""
        return self._connection.address if self.is_streaming else None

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
        end_s = time.monotonic() + _HANDSHAKE_S

        def tick() -> None:
            if time.monotonic() > end_s:
                raise UnreachableError(f"{show(address)} does not answer")

        is_successor = state.replication_id != self.replication_id
        offset = min(self.received, state.earlier_offset) if is_successor else self.received
        wanted = None if self.received < 0 else Position(self.replication_id, offset)
        connection = SnapshotConnection(address, access, timeout_s=_HANDSHAKE_S)
        with ExitStack() as on_failure:
            on_failure.callback(connection.close)
            if (position := connection.resume(wanted, tick, archive)) is None:
                return False
            # With another id, the node has changed its role again, so `state` does not say where it branched.
            if wanted is not None and position.id != state.replication_id:
                raise UnreachableError(f"{show(address)} has changed its role")
            on_failure.pop_all()
        if is_successor and self.snapshot is not None and self.snapshot.offset > state.earlier_offset:
            self.snapshot = None  # It has writes that the failover has lost.
        self._stored = position.offset if wanted is None else min(self._stored, position.offset)
        del self._buffer[position.offset - self._stored :]
        self.replication_id, self.received, self.is_streaming = position.id, position.offset, True
        self.mark()
        self._start(connection)
        return True

    def _keep(self, data: bytes) -> None:
        while len(self._buffer) > BUFFER_BYTES_MAX and not self._is_stopped.is_set():
            self._changed.wait(0.01)
        self._buffer += data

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
