"""The node's real file operations on simulated system calls, with the errors of injection.py added."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

from starling.cluster.node.os.append import OsAppendFile
from starling.cluster.node.os.files import OsFiles
from starling.cluster.node.runtime.errors import error_text
from starling.tools.sim.nodes.file_calls import SimFileCalls

if TYPE_CHECKING:
    from starling.tools.sim.nodes.world import SimWorld


class SimFiles(OsFiles):
    calls: SimFileCalls

    def __init__(self, world: SimWorld) -> None:
        super().__init__(SimFileCalls(world, world.disk))
        self._check = world.errors.check

    def read(self, name: str) -> bytes | None:
        self._check("files.read")
        return super().read(name)

    def read_parts(self, name: str, part_bytes: int) -> Iterator[bytes]:
        self._check("files.read_parts")
        for part in super().read_parts(name, part_bytes):
            yield part
            self._check("files.read_parts")

    def read_range(self, name: str, start: int, end: int) -> bytes:
        self._check("files.read_parts")
        return super().read_range(name, start, end)

    def size_bytes(self, name: str) -> int | None:
        self._check("files.size_bytes")
        return super().size_bytes(name)

    def write_atomically(self, name: str, chunks: bytes | Iterable[bytes], *, private: bool = False) -> None:
        self._check("files.write_atomically")
        super().write_atomically(name, chunks, private=private)

    def replace(self, name: str, data: bytes, *, durable: bool) -> None:
        self._check("files.write_atomically" if durable else "files.replace")
        super().replace(name, data, durable=durable)

    def sync_folder(self, name: str) -> None:
        self._check("files.sync_folder")
        super().sync_folder(name)

    def truncate(self, name: str, size_bytes: int) -> None:
        self._check("files.truncate")
        super().truncate(name, size_bytes)

    def rename(self, old: str, new: str, *, durable: bool = True) -> None:
        self._check("files.rename")
        super().rename(old, new, durable=durable)

    def make_folder(self, name: str, *, durable: bool = True) -> None:
        self._check("files.make_folder")
        super().make_folder(name, durable=durable)

    def remove(self, name: str, *, frees_now: bool = False) -> None:
        self._check("files.remove")
        super().remove(name, frees_now=frees_now)

    def enter(self, folder: str) -> str:
        self._check("files.enter")
        return super().enter(folder)

    def lock(self, name: str) -> bool:
        self._check("files.lock")
        return super().lock(name)


class SimAppendFile(OsAppendFile):
    def __init__(self, world: SimWorld, name: str, *, durable: bool) -> None:
        world.errors.check("open_append")
        super().__init__(world.files, world.in_background, name, durable=durable)
        self._world = world

    def write(self, data: bytes | bytearray) -> None:
        self._world.errors.check("file.write")
        super().write(data)

    def sync(self) -> None:
        self._world.errors.check("file.sync")
        super().sync()

    def sync_soon(self, done: Callable[[str], None]) -> None:
        """Uses events instead of a thread. Most runs end during such an fsync, and a suspended greenlet would
        keep the whole simulation from being freed.
        """
        world, calls, size_bytes = self._world, self._world.files.calls, self.size_bytes
        make_durable = calls.begin_sync(self._descriptor)

        def end() -> None:
            error = world.disk.fault_error("sync")
            failure = error_text(error) if error else world.errors.reason("file.sync_soon")
            if not failure:
                make_durable()
                world.disk.count_change()
                calls.set_synced_size(self._descriptor, size_bytes)
            self._end_sync()
            world.run(lambda: done(failure))

        self._syncs += 1
        world.after_sync(end)
