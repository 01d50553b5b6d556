"""The system calls on files. The simulator replaces only these, and so runs the real code above them."""

# ruff: noqa: PTH102, PTH104, PTH108, PTH109, PTH116, PTH208

from __future__ import annotations

import contextlib
import fcntl
import os
import threading
import time
from collections.abc import Callable
from typing import Protocol

from starling.cluster.node.os.descriptors import open_file
from starling.cluster.node.os.reservations import Reservations
from starling.cluster.node.os.system import swap_names, sync_data, sync_file
from starling.cluster.node.os.threads import Threads

_SYNCED_SIZE = b"user.starling.synced"
_WAIT_INTERVAL_S = 0.02


class FileCalls(Protocol):
    """Each method is the system call of its name, and raises OSError. Only an fsync makes a change durable:
    that of a file for its data, and that of a directory for its names.
    """

    def open(self, name: str, flags: int, /) -> int:
        """Only the owner can use a file that this creates, because it may hold data or passwords."""

    def close(self, descriptor: int, /) -> None: ...

    def read(self, descriptor: int, size_bytes: int, /) -> bytes: ...

    def pread(self, descriptor: int, size_bytes: int, offset: int, /) -> bytes: ...

    def write(self, descriptor: int, data: bytes | bytearray | memoryview, /) -> int: ...

    def ftruncate(self, descriptor: int, size_bytes: int, /) -> None: ...

    def fchmod(self, descriptor: int, mode: int, /) -> None: ...

    def fsync(self, descriptor: int, /) -> None: ...

    def fdatasync(self, descriptor: int, /) -> None: ...

    def stat(self, file: str | int, /) -> os.stat_result: ...

    def rename(self, old: str, new: str, /) -> None: ...

    def swap(self, one: str, other: str, /) -> bool:
        """Swaps the names of two files atomically. Returns False if that fails or is not supported."""

    def unlink(self, name: str, /) -> None: ...

    def mkdir(self, name: str, /) -> None:
        """Only the owner can use the new directory."""

    def chdir(self, folder: str, /) -> str:
        """Returns the new absolute path."""

    def lock(self, name: str, /) -> bool:
        """Locks a file until exit, or returns False if another process holds the lock."""

    def reserve(self, name: str, /) -> Callable[[], None] | None:
        """Returns the function that releases the name, or None if another process has reserved it."""

    def listdir(self) -> list[str]: ...

    def set_synced_size(self, descriptor: int, size_bytes: int, /) -> None:
        """Stores the size in an extended attribute of the file, if that is possible. Never raises."""

    def synced_size(self, name: str, /) -> int | None:
        """Returns what set_synced_size() has stored, or None. Never raises."""

    def free_bytes(self) -> int | None:
        """Returns the free space of the working directory's disk, or None if unknown. Never raises."""

    def getpid(self) -> int: ...

    def is_main_thread(self) -> bool: ...

    def start_thread(self, work: Callable[[], None], /) -> None:
        """Runs `work` on a thread, whose relative names are not affected by a later chdir()."""


def set_synced_size(descriptor: int, size_bytes: int) -> None:
    if hasattr(os, "setxattr"):
        try:  # noqa: SIM105 - `appendfsync always` calls this for every batch
            # With a fixed width, an update needs no further space on a full disk.
            os.setxattr(descriptor, _SYNCED_SIZE, b"%016d" % size_bytes)
        except OSError:
            pass


class _ThreadState(threading.local):
    folder = ""
    """The working directory at the thread's start, or "" on the main thread."""


class OsFileCalls:
    """The `FileCalls` of the operating system."""

    def __init__(self) -> None:
        self._thread = _ThreadState()
        self._threads = Threads()
        self._reservations = Reservations()
        self._pid = 0
        self._on_wait: Callable[[int], bool] | None = None

    def while_syncing(self, on_wait: Callable[[int], bool]) -> None:
        """Has the event loop call `on_wait(waited_ms)` while it waits in fsync(), until that is False."""
        self._pid, self._on_wait = os.getpid(), on_wait

    def _path(self, name: str) -> str:
        folder = self._thread.folder
        return f"{folder}/{name}" if folder and name and name[0] != "/" else name

    def open(self, name: str, flags: int) -> int:
        return open_file(self._path(name), flags, 0o600)

    def close(self, descriptor: int) -> None:
        os.close(descriptor)

    def read(self, descriptor: int, size_bytes: int) -> bytes:
        return os.read(descriptor, size_bytes)

    def pread(self, descriptor: int, size_bytes: int, offset: int) -> bytes:
        return os.pread(descriptor, size_bytes, offset)

    write = staticmethod(os.write)  # OsAppendFile recognizes this function, and bypasses it.

    def ftruncate(self, descriptor: int, size_bytes: int) -> None:
        os.ftruncate(descriptor, size_bytes)

    def fchmod(self, descriptor: int, mode: int) -> None:
        os.fchmod(descriptor, mode)

    def fsync(self, descriptor: int) -> None:
        if self._on_wait is None or not self.is_main_thread() or os.getpid() != self._pid:
            sync_file(descriptor)
            return
        ended, began_ns = threading.Event(), time.monotonic_ns()
        errors: list[Exception] = []

        def work() -> None:
            try:
                sync_file(descriptor)
            except Exception as error:
                errors.append(error)
            ended.set()

        self.start_thread(work)
        while not ended.wait(_WAIT_INTERVAL_S):
            if not self._on_wait((time.monotonic_ns() - began_ns) // 1_000_000):
                ended.wait()
        if errors:
            raise errors.pop()

    def fdatasync(self, descriptor: int) -> None:
        sync_data(descriptor)

    def stat(self, file: str | int) -> os.stat_result:
        return os.stat(self._path(file) if isinstance(file, str) else file)

    def rename(self, old: str, new: str) -> None:
        os.rename(self._path(old), self._path(new))

    def swap(self, one: str, other: str) -> bool:
        return swap_names(self._path(one), self._path(other))

    def unlink(self, name: str) -> None:
        os.unlink(self._path(name))

    def mkdir(self, name: str) -> None:
        os.mkdir(self._path(name), 0o700)

    def chdir(self, folder: str) -> str:
        os.chdir(folder)
        return os.getcwd()

    def lock(self, name: str) -> bool:
        descriptor = self.open(name, os.O_CREAT | os.O_RDWR)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            return False
        return True

    def reserve(self, name: str) -> Callable[[], None] | None:
        return self._reservations.reserve(name)

    def listdir(self) -> list[str]:
        return os.listdir(self._path("."))

    def set_synced_size(self, descriptor: int, size_bytes: int) -> None:
        set_synced_size(descriptor, size_bytes)

    def synced_size(self, name: str) -> int | None:
        if hasattr(os, "getxattr"):
            with contextlib.suppress(OSError, ValueError):
                return int(os.getxattr(self._path(name), _SYNCED_SIZE))
        return None

    def free_bytes(self) -> int | None:
        try:
            status = os.statvfs(self._path("."))
        except OSError:
            return None
        return status.f_bavail * status.f_frsize if status.f_blocks else None  # ramfs has no size.

    def getpid(self) -> int:
        return os.getpid()

    def is_main_thread(self) -> bool:
        return threading.current_thread() is threading.main_thread()

    def start_thread(self, work: Callable[[], None]) -> None:
        try:
            folder = os.getcwd()
        except OSError:  # The directory has been deleted.
            folder = ""

        def run() -> None:
            # A process may lack the permission to reach its own directory by the absolute path.
            self._thread.folder = folder if os.access(folder, os.X_OK) else ""
            work()

        try:
            self._threads.run(run)
        except (RuntimeError, MemoryError):
            work()  # A pause is better than a skipped fsync.
