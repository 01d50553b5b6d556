"""One shard's replication stream, from whichever node is its primary. Its commands are never parsed."""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise

from starling.protocol import slot_records
from starling.protocol.archiving import ALIASES_DIRECTIVE, MOVED_DEL, NodeState
from starling.tools.lib.archiver.context import Context, failure_of
from starling.tools.lib.archiver.outside import Feed
from starling.tools.lib.archives.points import ShardPoint, Snapshot
from starling.tools.lib.archives.segments import Piece
from starling.tools.lib.bulk.reading.snapshot import Position
from starling.tools.lib.client.connection import Address, show
from starling.tools.lib.nodes.slots import ALL_SLOTS, from_ranges, ranges

BUFFER_BYTES_MAX = 64 << 20
"""Beyond this, a stream is no longer read, and the node's output buffer limit applies."""
_PING = b"*1\r\n$4\r\nPING\r\n"
_DEPARTURE = b"\n%b\r" % MOVED_DEL
_IDLE_BYTES_MAX = 4096


class Stream:
    """`last` is the newest reading that the stream has reached. A new stream has `received` -1."""

    def __init__(self, context: Context, last: ShardPoint) -> None:
        self._context = context
        self.last, self.replication_id = last, last.stream_id
        self.received = self.stored = last.stream_end
        self.horizon = last.stream_end
        """What lies beyond this offset may have been written after the time of the next point."""
        self.snapshot, self.earlier = last.snapshot, last.earlier
        self.offered: Snapshot | None = None
        """A new snapshot, which no reading has reached yet."""
        self.address: Address | None = None
        """The node from which the stream is arriving."""
        self.refused_by = ""
        """The replication id of a primary that could not continue it."""
        self._feed: Feed | None = None
        self._attempt: tuple[Address, NodeState] | None = None
        self._buffer, self._tail = bytearray(), b""
        self._arrivals: dict[int, int] = {}
        """For each millisecond of the buffer, the offset that the stream had then reached."""
        self._changes = [last.state.offset] * (last.stream_end > last.state.offset)
        """The offsets after `last` at which a slot's state may have changed, or keys may have left."""
        self._counted: NodeState | None = None
        self._flushes = self._deletions = 0

    @property
    def buffered_bytes(self) -> int:
        return len(self._buffer)

    @property
    def is_connecting(self) -> bool:
        return self._attempt is not None

    def continues_in(self, state: NodeState) -> bool:
        """Whether a primary has this stream's history. A replica that has left its shard does not count."""
        if state.replication_id == self.refused_by:
            return False
        if state.replication_id == self.replication_id:
            return True
        if state.earlier_id != self.replication_id:
            return False
        return state.node_id == self.last.state.node_id or bool(self.last.claim & from_ranges(state.slots))

    def connect(self, address: Address, state: NodeState) -> None:
        self.stop()
        is_successor = state.replication_id != self.replication_id
        offset = min(self.received, state.earlier_offset) if is_successor else self.received
        after = None if self.received < 0 else Position(self.replication_id, offset)
        self._feed = self._context.outside.open_stream(address, after, self._context.objects.identity)
        self._attempt = address, state

    def stop(self) -> None:
        if self._feed is not None:
            self._feed.is_open = False
        self._feed = self._attempt = self.address = None

    def poll(self) -> None:
        if self._attempt is not None and self._feed is not None and self._feed.start.done():
            self._finish_attempt(self._feed, *self._attempt)
        if (feed := self._feed) is not None and self._attempt is None:
            was_open = feed.is_open
            while feed.chunks and len(self._buffer) <= BUFFER_BYTES_MAX:
                self._keep(*feed.chunks.popleft())
            if not (was_open or feed.chunks):
                self.stop()

    def _finish_attempt(self, feed: Feed, address: Address, state: NodeState) -> None:
        warnings, self._attempt = self._context.warnings, None
        problem = failure_of(feed.start)
        start = None if problem else feed.start.result()
        if start is not None and start.id != state.replication_id and self.received >= 0:
            # `state` does not say where the node's latest history has branched off.
            start, problem = None, f"{show(address)} has changed its role"
        warnings.report(show(address), problem)
        if start is not None:
            self._continue_at(start, state)
            self.address = address
            return
        if not problem:
            self.refused_by = state.replication_id
            warnings.warn(f"{show(address)} no longer has the rest of its stream, and needs a new snapshot")
        self.stop()

    def _continue_at(self, start: Position, state: NodeState) -> None:
        """After a failover, it discards whatever has writes that the successor lacks."""
        if self.received < 0:
            self.stored = start.offset
            self._changes = [self.last.state.offset] * (start.offset > self.last.state.offset)
        elif start.id != self.replication_id:
            if self.snapshot is not None and self.snapshot.offset > state.earlier_offset:
                self.drop_snapshots()
            if self.offered is not None and self.offered.offset > state.earlier_offset:
                self.offered = None
            if start.offset < self.last.state.offset:
                self.lose(ALL_SLOTS)
                self.last.state.offset, self.last.state.importing = start.offset, {}
                self.last.reading = 0  # It may lack keys that had arrived by then.
            self.stored = min(self.stored, start.offset)
            self._changes = [each for each in self._changes if each < start.offset] + [start.offset]
        self._arrivals = {at_ms: min(end, start.offset) for at_ms, end in self._arrivals.items()}
        del self._buffer[start.offset - self.stored :]
        self.replication_id, self.received = start

    def _keep(self, data: bytes, arrived_ms: int) -> None:
        text = self._tail + data
        self._note_changes(text, slot_records.PREFIX)
        if self._changes or self.last.state.migrating:
            self._note_changes(text, _DEPARTURE)
        self._tail = text[1 - len(slot_records.PREFIX) :]
        self._buffer += data
        self.received += len(data)
        self._arrivals[arrived_ms] = self.received

    def _note_changes(self, text: bytes, marker: bytes) -> None:
        at = max(len(self._tail) - len(marker), -1)
        while (at := text.find(marker, at + 1)) >= 0:
            self._changes.append(self.received - len(self._tail) + at)

    def drop_snapshots(self) -> None:
        self.snapshot = self.earlier = None

    def reach(self, reading: ShardPoint) -> ShardPoint:
        """Takes a reading up to which the stream has arrived, and returns it with its snapshots."""
        state, counted = reading.state, self._counted
        if counted is not None and counted.replication_id == state.replication_id:
            self._flushes += max(0, state.flushes - counted.flushes)
            self._deletions += max(0, state.deletions - counted.deletions)
        self._counted = state
        # After a restart or failover, a replay would not know the names that the earlier writes have.
        if not _aliases(self.last.state) <= _aliases(state):
            self.snapshot = self.earlier = self.offered = None
        if self.offered is not None and self.offered.offset <= state.offset:
            self.snapshot, self.earlier, self.offered = self.offered, self.snapshot, None
        last, later = self.last, [each for each in self._changes if each >= state.offset]
        is_quiet = later == self._changes and last.state.replication_id == state.replication_id
        # Without an open slot, the search for departures is off.
        since = last.last_departure if is_quiet and last.state.migrating else None
        self._changes = later
        self.last = replace(reading, quiet_since=since, snapshot=self.snapshot, earlier=self.earlier)
        return self.last

    def as_stale(self) -> ShardPoint:
        """It has what has arrived since the last reading, such as a dead primary's last writes, but only
        while the slots of that reading hold. Otherwise keys that have moved away would be in no shard.
        """
        state = self.last.state
        is_open = state.migrating or state.importing
        end = state.offset if is_open else min(self.received, self.horizon, *self._changes)
        state = replace(state, replication_id=self.replication_id, offset=max(end, state.offset))
        return replace(self.last, state=state, is_stale=True, snapshot=self.snapshot, earlier=self.earlier)

    def lose(self, slots: frozenset[int]) -> None:
        """Later owners have these slots, so this stream's keys of them must never fill a hole in a point."""
        kept = [[*each] for each in ranges(self.last.claim - slots)]
        self.last = replace(self.last, state=replace(self.last.state, slots=kept))

    def is_idle(self) -> bool:
        return len(self._buffer) < _IDLE_BYTES_MAX and not self._buffer.replace(_PING, b"")

    def take(self, shard: ShardPoint) -> tuple[ShardPoint, Piece]:
        """Returns the shard as a point records it, and all that has arrived since the last point."""
        sizes = [end - start for start, end in pairwise((self.stored, *self._arrivals.values()))]
        times_ms = [end - start for start, end in pairwise((self._context.clock.point_ms, *self._arrivals))]
        piece = Piece(shard.stream, self.stored, bytes(self._buffer), sizes, times_ms)
        self._arrivals = {}
        recorded = replace(
            shard,
            stream_id=self.replication_id,
            stream_end=self.received,
            flushes=self._flushes,
            deletions=self._deletions,
        )
        self._buffer, self.stored, self._flushes, self._deletions = bytearray(), self.received, 0, 0
        return recorded, piece


def _aliases(state: NodeState) -> set[str]:
    return {*state.settings.get(ALIASES_DIRECTIVE, "").split(",")} - {""}
