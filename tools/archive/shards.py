"""Keeps a stream for each primary, through failovers and changes of the cluster's shape."""

from __future__ import annotations

from dataclasses import replace
from threading import Condition

from starling.protocol.archiving import NodeState
from starling.tools.archive.stream import Stream
from starling.tools.archive.warning_log import WarningLog
from starling.tools.lib.archives.catalog import now_ms
from starling.tools.lib.archives.points import ShardPoint, owners
from starling.tools.lib.archives.segments import Header, Piece
from starling.tools.lib.client.connection import Access, Address, show
from starling.tools.lib.errors import AdminError

_FORGET_MS = 60_000
"""A stream without slots and without a primary is kept this long, since its node may be importing slots."""


class Shards:
    def __init__(
        self, archive: str, access: Access, changed: Condition, warnings: WarningLog, last: Header | None
    ) -> None:
        self._archive, self._access, self._changed, self._warnings = archive, access, changed, warnings
        self.streams = [Stream(each, changed) for each in (last.shards if last else ())]

    @property
    def buffered_bytes(self) -> int:
        return sum(each.buffered_bytes for each in self.streams)

    def stop(self) -> None:
        for each in self.streams:
            each.stop()

    def mark(self) -> None:
        for each in self.streams:
            each.mark()

    def connect(self, states: dict[Address, NodeState], reading: int) -> dict[Address, ShardPoint]:
        """Returns the primaries whose streams are arriving. A successor goes before its predecessor."""
        live: dict[Address, ShardPoint] = {}
        for address, state in sorted(states.items(), key=lambda each: -each[1].config_epoch):
            if state.is_primary and not any(_is_replaced(state, each.state) for each in live.values()):
                shard = ShardPoint("", show(address), state, now_ms(), reading)
                try:
                    live[address] = replace(shard, stream=self._stream_of(address, shard, live).last.stream)
                    self._warnings.report(shard.address, "")
                except AdminError as error:
                    self._warnings.report(shard.address, str(error))
        return live

    def _stream_of(self, address: Address, shard: ShardPoint, live: dict[Address, ShardPoint]) -> Stream:
        state, taken = shard.state, {each.stream for each in live.values()}
        found = [each for each in self.streams if each.continues_in(state) and each.last.stream not in taken]
        found.sort(key=lambda each: (each.replication_id == state.replication_id, each.last.read_ms))
        for stream in found[-1:]:
            if (stream.address, stream.replication_id) == (address, state.replication_id):
                return stream
            if stream.connect(address, state, self._access, self._archive):
                return stream
            self._warnings.warn(
                f"{shard.address} no longer has the rest of its stream, and needs a new snapshot"
            )
        stream = Stream.begin(shard, self._changed)
        if not stream.connect(address, state, self._access, self._archive):
            raise AdminError(f"{shard.address} refuses to send its stream")
        self.streams.append(stream)
        return stream

    def _find(self, shard: ShardPoint) -> Stream:
        return next(each for each in self.streams if each.last.stream == shard.stream)

    def behind(self, live: dict[Address, ShardPoint]) -> dict[Address, Stream]:
        streams = {address: self._find(each) for address, each in live.items()}
        return {
            address: each for address, each in streams.items() if each.received < live[address].state.offset
        }

    def complete(self, live: dict[Address, ShardPoint]) -> list[ShardPoint]:
        """Returns the live shards with their snapshots, and the other streams as stale ones."""
        shards = {each.last.stream: each.as_stale() for each in self.streams}
        for each in live.values():
            stream = self._find(each)
            each.snapshot = stream.snapshot
            shards[each.stream] = stream.last = each
        shares = owners([*shards.values()]) if any(each.is_stale for each in shards.values()) else []
        won = frozenset().union(*(each.owned for each in shares if not each.shard.is_stale))
        for name, each in list(shards.items()):
            if each.is_stale:
                (stream := self._find(each)).lose(won)
                shards[name] = stream.as_stale()
                if not stream.last.state.slots and now_ms() - each.read_ms > _FORGET_MS:
                    stream.stop()
                    self.streams.remove(stream)
                    del shards[name]
        return [*shards.values()]

    def take(self, shards: list[ShardPoint]) -> tuple[list[ShardPoint], list[Piece]]:
        """Returns the shards as a segment records them, and their streams since the last segment."""
        pieces = [self._find(each).take(each.state.offset) for each in shards]
        recorded = [
            replace(
                each, stream_id=self._find(each).replication_id, stream_end=piece.offset + len(piece.data)
            )
            for each, piece in zip(shards, pieces, strict=True)
        ]
        return recorded, [each for each in pieces if each.data]


def _is_replaced(state: NodeState, other: NodeState) -> bool:
    """A primary may not know yet that it has been replaced, and a node may have two addresses."""
    is_successor = other.earlier_id == state.replication_id and other.slots and other.slots == state.slots
    return bool(is_successor) or other.replication_id == state.replication_id
