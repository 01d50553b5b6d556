"""Keeps the replay up with the present: from the archive, and for busy keys from the primaries' streams."""

from __future__ import annotations

import math
import time

from starling.tools.lib.archiver.connections import node_state
from starling.tools.lib.archives.arrivals import Chunk
from starling.tools.lib.archives.catalog import open_catalog
from starling.tools.lib.archives.points import Point, ShardPoint
from starling.tools.lib.archives.writes import StreamParser, writes_after
from starling.tools.lib.bulk.reading.snapshot import Position, SnapshotConnection
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.client.connection import Access, Client
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import Location
from starling.tools.undo.period import current_point
from starling.tools.undo.replay import Replay

_CLOSE_S = 0.02
_LAG_S_MAX = 2.0


class _Tail:
    """A primary's stream after a point. The node takes the connection for an archiver's."""

    def __init__(self, primary: Client, access: Access, shard: ShardPoint) -> None:
        self.primary, self.shard, self.offset = primary, shard, shard.state.offset
        self.parser = StreamParser(shard)
        self.connection = SnapshotConnection(primary.address, access)
        self.chunks = self.connection.stream(lambda: None)

    def connect(self) -> bool:
        return bool(self.connection.resume(Position(self.shard.stream_id, self.offset), lambda: None, "undo"))


class Follower:
    """`point` is the last one that it has replayed. `failure` says why it cannot follow the primaries."""

    def __init__(
        self, location: Location, target: Target, access: Access, replay: Replay, point: Point
    ) -> None:
        self.point, self.failure = point, ""
        self._location, self._target, self._access, self._replay = location, target, access, replay
        self._tails: list[_Tail] = []

    @property
    def is_live(self) -> bool:
        return bool(self._tails) and not self.failure

    def close(self) -> None:
        for each in self._tails:
            each.connection.close()

    def read_archive(self) -> None:
        """Raises AdminError, or OSError for the storage."""
        self._replay.reach(self.point)
        catalog = open_catalog(self._location)
        for point, batches in writes_after(catalog, self.point.time_ms, sources_first=True):
            for batch in batches:
                self._replay.apply(batch)
            if point.serial > self.point.serial:
                self._replay.reach(point)
                self.point = point

    def catch_up(self) -> bool:
        """Returns whether the replay has all writes that were made before the call."""
        if not self._tails:
            is_current = current_point(self._location, self._target) is not None
            self.read_archive()
            self._connect()
            if not self._tails:
                return is_current
        try:
            if not self.failure:
                self._drain_all()
        except AdminError as error:  # The archive lags, so the replay cannot go on from it.
            self.failure = str(error)
            say(f"warning: {error}")
        return self.is_live

    def _connect(self) -> None:
        shards = {each.stream_id: each for each in self.point.shards if not each.is_stale}
        self.failure = ""
        try:
            for primary in self._target.primaries():
                state = node_state(primary, "none")
                if shard := shards.get(state.replication_id) or shards.get(state.earlier_id):
                    self._tails.append(tail := _Tail(primary, self._access, shard))
                    if not tail.connect():
                        raise AdminError("a primary no longer has the writes after the archive's end")
                elif state.slots:
                    raise AdminError("the archive lacks a primary's stream")
        except AdminError as error:
            self.close()
            self._tails, self.failure = [], str(error)

    def _drain_all(self) -> None:
        """Clients write meanwhile, so it repeats that for as long as it gains on them."""
        before_s = math.inf
        while True:
            began_s = time.monotonic()
            for tail in self._tails:
                self._drain(tail)
            spent_s = time.monotonic() - began_s
            if spent_s > max(before_s, _LAG_S_MAX):
                raise AdminError("the clients write faster than the undo can replay their writes")
            if spent_s < _CLOSE_S or spent_s > before_s:
                return
            before_s = spent_s

    def _drain(self, tail: _Tail) -> None:
        end = node_state(tail.primary, "none").offset
        while tail.offset < end:
            data = next(tail.chunks)
            batch = tail.parser.parse(Chunk(self._target.now_ms(), tail.shard, tail.offset, data))
            tail.offset += len(data)
            self._replay.apply(batch, is_archived=False)
