"""Keeps a stream for each primary, through failovers and changes of the cluster's shape."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from starling.protocol.archiving import NodeState
from starling.tools.lib.archiver.context import Context
from starling.tools.lib.archiver.stream import Stream
from starling.tools.lib.archives.points import Point, ShardPoint, owners
from starling.tools.lib.archives.segments import Piece
from starling.tools.lib.client.connection import Address
from starling.tools.lib.nodes.topology import Member

_FORGET_MS = 60_000
"""A stream without slots and without a primary is kept this long, since its node may be importing slots."""

Readings = dict[Address, ShardPoint]


class Shards:
    def __init__(self, context: Context, last: Point | None) -> None:
        self._context = context
        self.streams = {each.stream: Stream(context, each) for each in (last.shards if last else ())}

    @property
    def buffered_bytes(self) -> int:
        return sum(each.buffered_bytes for each in self.streams.values())

    @property
    def is_connecting(self) -> bool:
        return any(each.is_connecting for each in self.streams.values())

    def poll(self) -> None:
        for name, each in list(self.streams.items()):
            each.poll()
            if each.received < 0 and not each.is_connecting:
                del self.streams[name]

    def stop(self) -> None:
        for each in self.streams.values():
            each.stop()

    def begin_point(self) -> None:
        for each in self.streams.values():
            each.horizon = each.received

    def follow(self, readings: Readings, *, connects: bool) -> Readings:
        """Returns the primaries whose streams are arriving, with their names. It may connect the others."""
        live: Readings = {}
        chosen: dict[str, NodeState] = {}
        # A successor goes before its predecessor.
        for address, reading in sorted(readings.items(), key=lambda each: -each[1].state.config_epoch):
            state = reading.state
            if not state.is_primary or any(_is_replaced(state, each) for each in chosen.values()):
                continue
            found = [
                each for name, each in self.streams.items() if each.continues_in(state) and name not in chosen
            ]
            if not (found or connects):
                continue
            found.sort(key=lambda each: (each.replication_id == state.replication_id, each.last.reading))
            stream = found[-1] if found else self._begin(reading)
            chosen[stream.last.stream] = state
            if (stream.address, stream.replication_id) == (address, state.replication_id):
                live[address] = replace(reading, stream=stream.last.stream)
                stream.horizon = state.offset
            elif connects and not stream.is_connecting:
                stream.connect(address, state)
        return live

    def _begin(self, reading: ShardPoint) -> Stream:
        name = self._context.outside.token()
        first = replace(reading, stream=name, stream_id=reading.state.replication_id, stream_end=-1)
        self.streams[name] = Stream(self._context, first)
        return self.streams[name]

    def behind(self, live: Readings) -> dict[Address, Stream]:
        streams = {address: self.streams[each.stream] for address, each in live.items()}
        return {
            address: each for address, each in streams.items() if each.received < live[address].state.offset
        }

    def as_stale(self) -> list[ShardPoint]:
        return [each.as_stale() for each in self.streams.values() if each.received >= 0]

    def complete(self, live: Collection[ShardPoint], members: Mapping[str, Member]) -> list[ShardPoint]:
        """Returns the live shards with their snapshots, and the other streams as stale ones."""
        shards = {each.stream: each for each in self.as_stale()}
        shards |= {each.stream: self.streams[each.stream].reach(each) for each in live}
        stale = [each for each in shards.values() if each.is_stale]
        shares = owners([*shards.values()]) if stale else []
        won = frozenset().union(*(each.owned for each in shares if not each.shard.is_stale))
        for each in stale:
            stream = self.streams[each.stream]
            stream.lose(won | _reassigned(each, live, members))
            shards[each.stream] = stream.as_stale()
            if not stream.last.state.slots and abs(self._context.clock.time_ms - each.read_ms) > _FORGET_MS:
                stream.stop()
                del self.streams[each.stream], shards[each.stream]
        return [*shards.values()]

    def take(self, shards: list[ShardPoint]) -> tuple[list[ShardPoint], list[Piece]]:
        """Returns the shards as a point records them, and their streams since the last point."""
        taken = [self.streams[each.stream].take(each) for each in shards]
        return [shard for shard, _ in taken], [piece for _, piece in taken if piece.data]


def _is_replaced(state: NodeState, other: NodeState) -> bool:
    """A primary may not know yet that it has been replaced, and a node may have two addresses."""
    is_successor = other.earlier_id == state.replication_id and other.slots and other.slots == state.slots
    return bool(is_successor) or other.replication_id == state.replication_id


def _reassigned(
    stale: ShardPoint, live: Collection[ShardPoint], members: Mapping[str, Member]
) -> frozenset[int]:
    """Returns the slots that live shards have got after the cluster gave up on a stale one. ADDSLOTS takes
    no new config epoch. A view with an older epoch of the stale shard may be that of its predecessor.
    """
    listed = members.get(stale.state.node_id)
    if listed is not None and not ("fail" in listed.flags and listed.epoch >= stale.state.config_epoch):
        return frozenset()
    known = [each for each in live if each.state.node_id in members]
    return frozenset().union(*(each.claim & members[each.state.node_id].slots for each in known))
