"""The system calls on files of one simulated process."""

from __future__ import annotations

import errno
import itertools
import os
import stat
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from starling.tools.sim.nodes.filesystem import File, Folder, Links, os_error
from starling.tools.sim.nodes.scheduler import Scheduler

_BLOCK_BYTES = 4096


@dataclass(slots=True)
class _OpenFile:
    inode: File | Folder
    appends: bool
    offset: int = 0


class SimFileCalls:
    """Implements `cluster.node.os.file_calls.FileCalls` on a simulated disk, which has no permissions."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._disk = scheduler.disk
        self._tree = scheduler.disk.contents
        self._open: dict[int, _OpenFile] = {}
        self._numbers = itertools.count(3)

    def _find(self, name: str) -> File | Folder:
        inode = self._tree.find(name)
        if inode is None:
            raise os_error(errno.ENOENT, name)
        return inode

    def _file(self, descriptor: int) -> File:
        inode = self._open[descriptor].inode
        if not isinstance(inode, File):
            raise os_error(errno.EISDIR)
        return inode

    def _link(self, links: Links) -> None:
        self._tree.link(links)
        for (_, name), inode in links.items():
            if isinstance(inode, File) and (data := inode.data):
                self._scheduler.simulation.note(
                    self._scheduler.host, f"file {name} {len(data)} {zlib.crc32(data):08x}"
                )
        self._disk.count_change()

    def open(self, name: str, flags: int, /) -> int:
        if flags & (os.O_WRONLY | os.O_RDWR):
            self._scheduler.use_disk("change")
        if flags & os.O_CREAT and self._tree.find(name) is None:
            self._link({self._tree.entry(name): File(self._tree.clock)})
        elif flags & os.O_EXCL:
            raise os_error(errno.EEXIST, name)
        descriptor = next(self._numbers)
        self._open[descriptor] = _OpenFile(self._find(name), bool(flags & os.O_APPEND))
        return descriptor

    def close(self, descriptor: int) -> None:
        del self._open[descriptor]

    def read(self, descriptor: int, size_bytes: int) -> bytes:
        opened = self._open[descriptor]
        part = self._file(descriptor).data[opened.offset : opened.offset + size_bytes]
        opened.offset += len(part)
        return part

    def pread(self, descriptor: int, size_bytes: int, offset: int) -> bytes:
        return self._file(descriptor).data[offset : offset + size_bytes]

    def write(self, descriptor: int, data: bytes | bytearray | memoryview) -> int:
        opened, file = self._open[descriptor], self._file(descriptor)
        end = opened.offset + len(data)
        allocated_bytes = -(-len(file.data) // _BLOCK_BYTES) * _BLOCK_BYTES
        self._scheduler.use_disk("allocate" if opened.appends or end > allocated_bytes else "change")
        if opened.appends or opened.offset == len(file.data):
            file.append(bytes(data))
        else:
            file.overwrite(file.data[: opened.offset] + data + file.data[end:])
        opened.offset = end
        self._disk.count_change()
        return len(data)

    def ftruncate(self, descriptor: int, size_bytes: int) -> None:
        self._scheduler.use_disk("change")
        file = self._file(descriptor)
        file.overwrite(file.data[:size_bytes].ljust(size_bytes, b"\0"))
        self._disk.count_change()

    def fchmod(self, descriptor: int, mode: int) -> None:
        pass

    def begin_sync(self, descriptor: int) -> Callable[[], None]:
        """Returns the function that ends the fsync. Changes in between are not covered."""
        inode = self._open[descriptor].inode
        if isinstance(inode, File):
            return partial(inode.sync, inode.data, inode.version)
        return partial(self._tree.sync_folder, inode, self._tree.changes())

    def fsync(self, descriptor: int) -> None:
        end = self.begin_sync(descriptor)
        self._scheduler.use_disk("sync")
        end()
        self._disk.count_change()

    fdatasync = fsync

    def stat(self, file: str | int) -> os.stat_result:
        inode = self._find(file) if isinstance(file, str) else self._open[file].inode
        mode, size = (stat.S_IFREG, len(inode.data)) if isinstance(inode, File) else (stat.S_IFDIR, 0)
        links = sum(each is inode for _, each in self._tree.root.walk())
        times = {"st_ctime_ns": inode.changed_ns if isinstance(inode, File) else 0}
        return os.stat_result((mode | 0o600, 0, 0, links, 0, 0, size, 0, 0, 0), times)

    def is_at(self, descriptor: int, name: str, size_bytes: int) -> bool:
        file = self._file(descriptor)
        return self._tree.find(name) is file and len(file.data) >= size_bytes

    def rename(self, old: str, new: str) -> None:
        self._scheduler.use_disk("change")
        inode, replaced = self._find(old), self._tree.find(new)
        if isinstance(replaced, Folder) and replaced.entries:
            raise os_error(errno.ENOTEMPTY, new)
        if inode is not replaced:
            self._link({self._tree.entry(old): None, self._tree.entry(new): inode})

    def swap(self, one: str, other: str) -> bool:
        try:
            self._scheduler.use_disk("change")
            links: Links = {
                self._tree.entry(one): self._find(other),
                self._tree.entry(other): self._find(one),
            }
        except OSError:
            return False
        self._link(links)
        return True

    def unlink(self, name: str) -> None:
        if self._tree.find(name) is not None:
            self._scheduler.use_disk("change")
        if isinstance(self._find(name), Folder):
            raise os_error(errno.EISDIR, name)
        self._link({self._tree.entry(name): None})

    def mkdir(self, name: str) -> None:
        self._scheduler.use_disk("change")
        if self._tree.find(name) is not None:
            raise os_error(errno.EEXIST, name)
        self._link({self._tree.entry(name): Folder()})

    def chdir(self, folder: str) -> str:
        """Changes nothing: a simulated machine has one working directory."""
        return folder

    def lock(self, name: str) -> bool:
        is_free = name not in self._disk.locks
        self._disk.locks.add(name)
        return is_free

    def reserve(self, _name: str) -> Callable[[], None] | None:
        """Always succeeds: a simulated machine runs one node."""
        return lambda: None

    def listdir(self) -> list[str]:
        return list(self._tree.root.entries)

    def set_synced_size(self, descriptor: int, size_bytes: int) -> None:
        self._file(descriptor).synced_size = size_bytes

    def synced_size(self, name: str) -> int | None:
        file = self._tree.find(name)
        return file.synced_size if isinstance(file, File) else None

    def free_bytes(self) -> int | None:
        return 0 if self._disk.fault == "full" else None

    def getpid(self) -> int:
        return self._scheduler.pid

    def is_main_thread(self) -> bool:
        return self._scheduler.is_main_thread()

    def start_thread(self, work: Callable[[], None]) -> None:
        self._scheduler.in_background(work, lambda _error: None)
