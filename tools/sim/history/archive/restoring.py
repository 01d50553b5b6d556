"""Restores points with the product's code, but on simulated temporary nodes."""

from __future__ import annotations

import io
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any

from starling.cluster.node.persistence.start.aof_replay import AofReplay
from starling.cluster.server.migration.slot_keys import used_databases
from starling.cluster.store.json.document import Document
from starling.protocol.aof import AofReader
from starling.protocol.position import Position
from starling.protocol.resp.primitives import encode_command
from starling.protocol.slot_records import DatabaseKey
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.download import BASE, MANIFEST, STREAM, write_streams
from starling.tools.lib.archives.objects import Extent, Objects, damage_of, read_identity
from starling.tools.lib.archives.points import Point, Share, Snapshot, choose_shares
from starling.tools.lib.archives.replay import left_to_sources
from starling.tools.lib.archives.segments import Segments, Summary
from starling.tools.lib.histories import json_lists
from starling.tools.sim.history.archive.storage import Storage
from starling.tools.sim.nodes.cluster import SimCluster

Values = dict[DatabaseKey, str]
"""A list has its elements joined by spaces, as in a history."""

_JSON_GET = "redis.call('SELECT', ARGV[1]) return redis.call('JSON.GET', KEYS[1])"
_STREAM_DATABASE = re.compile(rb"repl-stream-db\xc0([^\xff])")
_OPTIONS = {
    "cluster_enabled": "no",
    "appendonly": "yes",
    "archive_replay": "yes",
    "appenddirname": "aof",
    "appendfilename": "node.aof",
}


@dataclass
class Restored:
    point: Point
    shares: list[Share]
    values: Values = field(default_factory=dict)
    doubled: list[DatabaseKey] = field(default_factory=list)
    """The keys that two shards have contributed."""


class Restorer:
    """Reads the storage as it is at one instant, and restores the keys of `slots`."""

    def __init__(self, storage: Storage, slots: Sequence[int]) -> None:
        self._storage, self._slots = storage, slots
        self._objects = cache(lambda identity: _CachedObjects(storage, identity))
        self._nodes: dict[str, _TemporaryNode] = {}
        self._replayed: dict[tuple[str, bytes], Values] = {}

    def catalog(self) -> Catalog | None:
        identity = read_identity(self._storage)
        return None if identity is None else Catalog(self._objects(identity))

    def restore(self, catalog: Catalog, point: Point) -> Restored:
        """Corresponds to download() and restore_files(). Raises AdminError."""
        restored = Restored(point, shares := choose_shares(point.shards))
        files = {each.shard.stream: io.BytesIO() for each in shares}
        for _ in write_streams(catalog, [each.shard for each in shares], point, files):
            pass
        held = {}
        for shard in (each.shard for each in shares):
            assert shard.snapshot is not None
            held[shard.stream] = self._replay(catalog, shard.snapshot, files[shard.stream].getvalue())
        for share in shares:
            skipped, slots = left_to_sources(share, held.__getitem__), share.slots
            for key, value in held[share.shard.stream].items():
                if key not in skipped and share.spread.slot(*key) in slots:
                    restored.doubled += [key] * (key in restored.values)
                    restored.values[key] = value
        return restored

    def _replay(self, catalog: Catalog, snapshot: Snapshot, stream: bytes) -> Values:
        """A node goes on from the previous point, unless a failover has replaced the end of its stream."""
        name, base = snapshot.name, b"".join(catalog.objects.snapshot_chunks(snapshot))
        if (name, stream) not in self._replayed:
            if name not in self._nodes or not stream.startswith(self._nodes[name].stream):
                self._nodes[name] = _TemporaryNode(base)
            self._nodes[name].advance(stream)
            self._replayed[name, stream] = self._nodes[name].values(self._slots)
        return self._replayed[name, stream]


def offered_points(catalog: Catalog, first: Point, last: Point) -> Iterator[Point]:
    """Yields the points of a span. Raises BadObjectError."""
    for extent, whole in catalog.read(first.number, last.number):
        with damage_of(extent.name):
            yield from (each for each in whole.points() if first.serial <= each.serial <= last.serial)


class _CachedObjects(Objects):
    """Decodes each version of an object once. An extent has the object's stamp."""

    def __init__(self, storage: Storage, identity: str) -> None:
        super().__init__(storage, identity, lambda work, items: [*map(work, items)])
        self._segments, self._summary = cache(super().segments), cache(super().summary)

    def segments(self, extent: Extent) -> Segments:
        return self._segments(extent)

    def summary(self, extent: Extent) -> Summary:
        return self._summary(extent)


class _TemporaryNode:
    """A standalone node in a simulation of its own, which replays a stream as its AOF loader would."""

    def __init__(self, base: bytes) -> None:
        self.stream = b""
        files = {f"aof/{BASE}": base, f"aof/{STREAM}": b"", "aof/node.aof.manifest": MANIFEST.encode()}
        self._host = SimCluster(0, 0, **_OPTIONS).start_copy(files)  # type: ignore[arg-type]
        node, self._reader = self._host.node, AofReader(0)
        assert node.is_loaded
        self._replay = AofReplay(node.server, node.engine, STREAM, self._reader, Position())
        # After a replica's snapshot, the stream goes on without a SELECT.
        found = _STREAM_DATABASE.search(base)
        self._reader.feed(encode_command([b"SELECT", b"%d" % found[1][0] if found else b"0"]))

    def advance(self, stream: bytes) -> None:
        """A torn command or transaction waits for its rest, and so has no effect."""
        self._reader.feed(stream[len(self.stream) :])
        self.stream = stream
        while self._replay.step():
            pass

    def values(self, slots: Sequence[int]) -> Values:
        return {
            (database.index, key): self._text(database.index, key, entry.value)
            for database in used_databases(self._host.node.server.databases)
            for slot in slots
            for key in database.slot_keys(slot, database.slot_count(slot))
            if (entry := database.peek(key))
        }

    def _text(self, database: int, key: bytes, value: Any) -> str:
        if isinstance(value, Document):
            reply: Any = self._host.call("EVAL", _JSON_GET, "1", key, str(database))
            value = json_lists.elements(reply)
        return (value if isinstance(value, bytes | bytearray) else b" ".join(value)).decode()
