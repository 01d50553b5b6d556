"""`appendonly.aof.0.synced`, which shows a standalone node that its AOF has lost fsynced writes.

The file's extended attribute has the same size without delay, but most copies drop it. The record is never
fsynced, and never ahead of the AOF, so a power cut can only make it prove less.
"""

from __future__ import annotations

from zlib import crc32

from starling.cluster.node.persistence.aof.cut import start_work
from starling.cluster.node.persistence.aof.writer import AofWriter
from starling.cluster.node.persistence.directory.owner_file import fingerprint
from starling.cluster.node.world import Files, Wait, World

SUFFIX = ".0.synced"
"""This sorts before the data files, so that rsync does not copy a record that is ahead of them."""
_INTERVAL_MS = 1000


def _record(files: Files, paths: list[str], size_bytes: int) -> bytes:
    """The checksum also covers which AOF this is, because file names repeat in one that replaces it."""
    about = f"{fingerprint(files, paths[0])} {paths[-1].rpartition('.incr')[0].rpartition('.')[2]}"
    return b"%d %08x\n" % (size_bytes, crc32(f"{size_bytes} {about}".encode()))


def missing_bytes(files: Files, name: str, paths: list[str]) -> int:
    """Returns how much the last of the AOF's files lacks, by the record `name`. Raises OSError."""
    data = files.read(name) or b""
    number, size_bytes = data[:20].partition(b" ")[0], files.size_bytes(paths[-1])
    if size_bytes is None or not number.isdigit() or data != _record(files, paths, int(number)):
        return 0
    if size_bytes == int(number) > 0:  # A backup that is copied over the files leaves their attributes.
        return 0
    return max(0, max(int(number), files.synced_bytes(paths[-1]) or 0) - size_bytes)


class SyncedEnd:
    """Writes the record on a thread, at most once a second. A failure is retried in silence."""

    def __init__(self, world: World, aof: AofWriter) -> None:
        self._world, self._aof, self._folder = world, aof, aof.folder
        self._wait: Wait = lambda _: None
        self._is_running, self._due_ms = False, 0
        self._settled: tuple[str, int] | None = None
        """The last file and the AOF's size when there was last nothing more to record."""

    def tick(self) -> None:
        if self._world.now_ms() >= self._due_ms:
            self._start(is_final=False)

    def close(self) -> None:
        self._wait(_INTERVAL_MS)
        self._start(is_final=True)
        self._wait(_INTERVAL_MS)

    def _start(self, *, is_final: bool) -> None:
        files, folder = self._world.files, self._folder
        if self._is_running or not folder.manifest.increments or not self._aof.size_bytes:
            return
        paths = [folder.path(each.name) for each in folder.manifest.files]
        name, state = folder.path(folder.prefix + SUFFIX), (paths[-1], self._aof.size_bytes)
        if state == self._settled and not is_final:
            return
        is_settled = False

        def work() -> None:
            nonlocal is_settled
            size_bytes, synced_bytes = files.size_bytes(paths[-1]), files.synced_bytes(paths[-1])
            if synced_bytes is None and is_final:  # The file system has no extended attributes.
                files.sync(paths[-1])
                synced_bytes = size_bytes
            if synced_bytes is not None and files.read(name) != (data := _record(files, paths, synced_bytes)):
                files.replace(name, data, durable=False)
            is_settled = synced_bytes in (None, size_bytes)

        def ended(_failure: str) -> None:
            self._is_running, self._settled = False, state if is_settled else None

        self._is_running, self._due_ms = True, self._world.now_ms() + _INTERVAL_MS
        self._wait = start_work(self._world, work, ended)
