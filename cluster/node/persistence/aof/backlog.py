"""The AOF as a second replication backlog: where its checkpoints are, and which old files must stay for it.

A rewrite makes the incremental file obsolete, but a replica may still lack its writes. The file then stays in
the manifest as a history file, which Redis deletes at startup.
"""

from __future__ import annotations

import contextlib
from array import array
from bisect import bisect_left, bisect_right
from typing import NamedTuple

from starling.cluster.node.persistence.aof.segments import Segment, read_trailer
from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.aof_manifest import AofFile
from starling.protocol.aof_trailers import FileLink, Trailer

UNSYNCED_MS = 2000
"""How long a replica may take to fsync what it has received. Until then, a power cut can make it need those
writes again.
"""


class _Increment(NamedTuple):
    file: AofFile
    start_at: int
    since_ms: int


class AofBacklog:
    """Indexes the AOF's checkpoints. Names that end in `_at` are byte positions on the scale of
    `AofBuffer.appended_bytes`, and are negative for what an earlier run wrote.
    """

    def __init__(self, world: World, server: Server, folder: AofFolder) -> None:
        self._world = world
        self._server = server
        self._replication = server.replication
        self._folder = folder
        self._increments: list[_Increment] = []
        self._offsets, self._positions, self._crcs = array("q"), array("q"), array("q")
        """The replication offset, position and CRC at the end of each checkpoint."""
        self._data_offsets = array("q")
        self._replicas_max = 1

    @property
    def end_at(self) -> int:
        return self._positions[-1]

    @property
    def _oldest_offset(self) -> int:
        return self._replication.offset - self._server.options.repl_backlog_aof_size

    def covers(self, offset: int) -> bool:
        """Returns whether the stream after `offset` can be served."""
        if not (self._increments and self._offsets) or self._server.aof_buffer.error:
            return False
        return max(self._offsets[0], self._oldest_offset) <= offset <= self._replication.offset

    def idle_start(self) -> range:
        """Returns the offsets just before the AOF's first one that no write separates from it."""
        return range(self._data_offsets[0], self._offsets[0]) if self._offsets else range(0)

    def is_indexed(self, offset: int) -> bool:
        """Returns whether a checkpoint follows a covered offset."""
        return offset < self._offsets[-1]

    def segment(self, offset: int) -> Segment | None:
        """Returns the segment with the stream after `offset`, or None if it is not written yet."""
        last = bisect_right(self._offsets, offset)
        written_bytes = self._server.aof_buffer.submitted_bytes - self._server.aof_buffer.storing_bytes
        if not 0 < last < len(self._offsets) or self._positions[last] > written_bytes:
            return None
        start, end = self._positions[last - 1 : last + 1]
        file, origin, _ = next(each for each in reversed(self._increments) if each.start_at <= start)
        return Segment(
            self._world.files,
            self._folder.path(file.name),
            (start - origin, end - origin),
            (self._offsets[last - 1], self._offsets[last]),
            (self._crcs[last - 1], self._crcs[last]),
        )

    def link(self) -> FileLink:
        """Returns a reference to the last checkpoint, for the next file."""
        if not self._offsets:
            return FileLink()
        file, origin, _ = self._increments[-1]
        return FileLink(file.sequence, self.end_at - origin, self._crcs[-1])

    # Growing

    def add(self, offset: int, data_offset: int, at: int, crc: int) -> None:
        """Adds a checkpoint. If the stream was rewound, earlier checkpoints are lowered to `offset`, so that
        the dropped part is never served.
        """
        for index in range(bisect_right(self._offsets, offset), len(self._offsets)):
            self._offsets[index] = offset
        self._offsets.append(offset)
        self._data_offsets.append(data_offset)
        self._positions.append(at)
        self._crcs.append(crc)

    def add_file(self, start_at: int) -> None:
        """Continues in the last file of the manifest."""
        self._increments.append(
            _Increment(self._folder.manifest.increments[-1], start_at, self._world.now_ms())
        )
        self.trim()

    def restore(self, last: Trailer) -> None:
        """Finds the checkpoints of the loaded files, going back from the last one."""
        found: list[tuple[int, int, int, int]] = []
        oldest_offset = last.offset - self._server.options.repl_backlog_aof_size
        trailer: Trailer | None = last
        with contextlib.suppress(OSError):
            while trailer is not None and (checkpoint := trailer.checkpoint) is not None:
                file, origin, _ = self._increments[0]
                found.append((trailer.offset, trailer.data_offset, origin + trailer.end, trailer.crc))
                if trailer.follows_gap or trailer.offset <= oldest_offset:
                    break
                if end := trailer.start - checkpoint.distance:
                    trailer = read_trailer(self._world.files, self._folder.path(file.name), end)
                else:
                    trailer = self._restore_file(checkpoint.link)
        for each in reversed(found):
            self.add(*each)
        self._forget(0)

    def _restore_file(self, link: FileLink) -> Trailer | None:
        later = self._increments[0]
        for file in self._folder.manifest.history:
            if file.sequence == link.sequence < later.file.sequence and file.name.endswith(".incr.aof"):
                trailer = read_trailer(self._world.files, self._folder.path(file.name), link.end)
                if trailer is not None and trailer.crc == link.crc:
                    self._increments.insert(0, _Increment(file, later.start_at - link.end, later.since_ms))
                    return trailer
        return None

    # Shrinking

    def clear(self) -> None:
        self._forget(len(self._offsets))

    def close(self) -> None:
        self._increments.clear()
        self.clear()

    def forget_through(self, offset: int) -> None:
        """Gives up the segment after `offset`, and all earlier ones."""
        self._forget(bisect_right(self._offsets, offset))

    def free_disk(self) -> bool:
        """Deletes the old files at once, because the disk may be full. Returns whether there were any."""
        has_freed = self._folder.free_history()
        if self._increments:
            self._forget(bisect_left(self._positions, self._increments[-1].start_at))
        return has_freed

    def trim(self) -> None:
        """Gives up what exceeds `repl-backlog-aof-size`, and the old files that no replica needs."""
        replicas = self._server.primary_side.replicas
        if len(replicas) > self._replicas_max:
            self._replicas_max = max(self._replicas_max, sum(each.is_online for each in replicas))
        outdated = bisect_right(self._offsets, self._oldest_offset) - 1
        if outdated <= 0 and len(self._increments) <= 1 and not self._folder.retained:
            return
        self._forget(max(0, outdated))
        ttl_ms = self._server.options.repl_backlog_ttl * 1000
        while len(self._increments) > 1:
            successor = self._increments[1]
            count = bisect_left(self._positions, successor.start_at)
            is_expired = 0 < ttl_ms < self._world.now_ms() - successor.since_ms
            is_usable = count < len(self._offsets) and not is_expired
            if is_usable and self._is_needed(self._offsets[count], successor.since_ms + UNSYNCED_MS):
                return
            self._forget(count)

    def _is_needed(self, offset: int, synced_ms: int) -> bool:
        """Returns whether another node may still need the stream up to `offset`: it has not reached that
        offset, or has not answered since `synced_ms`, by when it would have fsynced it. An archiver may need
        it until it has a later restore point.
        """
        core, replication = self._server.core, self._replication
        archived_ms = self._server.primary_side.archive.point_ms
        if archived_ms is not None and archived_ms < synced_ms:
            return True
        if core is None:
            count = sum(
                each.ack_offset >= offset and each.ack_ms >= synced_ms
                for each in self._server.primary_side.replicas
            )
            return replication.primary is None and count < self._replicas_max
        shard = (each for each in core.members.others if core.members.same_shard(each, core.me))
        return any(each.replication_offset < offset or each.pong_received_ms < synced_ms for each in shard)

    def _forget(self, count: int) -> None:
        """Drops the oldest checkpoints, and the files that have no segment left."""
        del self._offsets[:count], self._data_offsets[:count], self._positions[:count], self._crcs[:count]
        increments = self._increments
        while len(increments) > 1 and (not self._positions or self._positions[0] >= increments[1].start_at):
            del increments[0]
        self._folder.retain({each.file.name for each in increments[:-1]})
