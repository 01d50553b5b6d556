"""A simulated disk whose files survive a process crash, and whose unsynced data a power cut can lose."""

from __future__ import annotations

import errno
import os
import random
import zlib
from collections.abc import Callable, Iterable, Iterator
from typing import Final, Literal

from starling.cluster.node.runtime.errors import error_text
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.injection import ErrorInjector, injected

DiskFault = Literal["full", "read-only", "fsync-errors", "slow", "hanging-fsync", "hanging"]

_SYNCS = frozenset(
    (
        *("file.sync", "file.sync_soon", "files.sync_soon"),
        *("files.write_atomically", "files.truncate", "files.rename"),
    )
)
_ALLOCATES = frozenset(("file.write", "files.write_atomically", "files.replace"))
_CHANGES = _SYNCS | _ALLOCATES | {"open_append", "files.remove"}
_ERRORS: Final[dict[DiskFault, tuple[int, frozenset[str]]]] = {
    "full": (errno.ENOSPC, _ALLOCATES),
    "read-only": (errno.EROFS, _CHANGES),
    "fsync-errors": (errno.EIO, _SYNCS),
}
_DELAYS: Final[dict[DiskFault, frozenset[str]]] = {
    "slow": _SYNCS,
    "hanging-fsync": _SYNCS,
    "hanging": _CHANGES,
}


class SimDisk:
    """The files of one simulated machine, which persist when its node restarts.

    - `unsynced` maps each file with unsynced changes to its last synced content (None if it did not exist).
    - `replaced` names the unsynced files that were replaced or removed. The others were appended to.
    - `changes_left` is the number of changes that succeed before the power fails during the next one. None
      disables this.
    - `errors` injects failures into the machine's system calls, including those that do not touch the disk.
    - `rewrite_ms` is the time that an AOF rewrite takes, as with a large data set.
    - `fault` lasts until it is set to None. A "slow" disk takes `slow_ms` for each fsync, and a "hanging" one
      completes no change. Such a call blocks the whole node, unless a thread or a child makes it.
    """

    def __init__(self) -> None:
        self.errors = ErrorInjector()
        self.rewrite_ms = 0
        self.fault: DiskFault | None = None
        self.slow_ms = 500
        self.contents: dict[str, bytes] = {}
        self.locks: set[str] = set()
        self.unsynced: dict[str, bytes | None] = {}
        self.replaced: set[str] = set()
        self.changes_left: int | None = None
        self.power_fails: Callable[[], None] = lambda: None
        self.block: Callable[[str], None] = lambda _call: None

    def delays(self, call: str, waited_ms: int = 0) -> bool:
        """Returns whether a system call is still waiting for the disk after `waited_ms`."""
        if self.fault is None or call not in _DELAYS.get(self.fault, ()):
            return False
        return self.fault != "slow" or waited_ms < self.slow_ms

    def check(self, call: str) -> None:
        """Blocks the node for as long as a system call takes, and raises its error if it fails."""
        self.block(call)
        self.errors.check(call)
        if error := self.fault_error(call):
            raise error

    def fault_error(self, call: str) -> Exception | None:
        """Returns the error that `fault` causes in a system call."""
        if self.fault is None:
            return None
        number, calls = _ERRORS.get(self.fault, (0, ()))
        return injected(OSError(number, os.strerror(number))) if call in calls else None

    def count_change(self) -> None:
        """Decrements `changes_left`, the number of disk modifications allowed before a simulated power cut.
        If none was left, the power fails now.

        This lets a test cut the power in the middle of a sequence of file operations.
        """
        if self.changes_left is not None:
            self.changes_left -= 1
            if self.changes_left < 0:
                self.power_fails()

    def mark_unsynced(self, name: str, *, replaced: bool) -> None:
        """Saves a file's last fsynced content before the file is modified, so that a simulated power cut can
        restore it.
        """
        self.unsynced.setdefault(name, self.contents.get(name))
        if replaced:
            self.replaced.add(name)

    def synced(self, name: str) -> None:
        """Marks the file's current content as durable."""
        self.unsynced.pop(name, None)
        self.replaced.discard(name)

    def cut_power(self, rng: random.Random) -> None:
        """Simulates a power cut by randomly discarding changes that were not fsynced.

        Appended data is truncated at a random byte. A replacement or removal is either kept or undone
        entirely.
        """
        for name, before in sorted(self.unsynced.items()):
            now = self.contents.get(name, b"")
            if before is not None and name not in self.replaced and now.startswith(before):
                self.contents[name] = now[: rng.randint(len(before), len(now))]
            elif rng.random() < 0.5:
                if before is None:
                    self.contents.pop(name, None)
                else:
                    self.contents[name] = before
        self.unsynced.clear()
        self.replaced.clear()


class SimFiles:
    """The file operations of a node (the `cluster.node.world.Files` interface), performed on a simulated
    disk.
    """

    def __init__(self, simulation: Simulation, host: str, disk: SimDisk) -> None:
        self._simulation = simulation
        self._host = host
        self._disk = disk
        self._check = disk.check

    def read(self, name: str) -> bytes | None:
        self._check("files.read")
        return self._disk.contents.get(name)

    def write_atomically(self, name: str, chunks: bytes | Iterable[bytes], *, private: bool = False) -> None:  # noqa: ARG002
        self._check("files.write_atomically")
        self._write("file", name, chunks if isinstance(chunks, bytes) else b"".join(chunks))
        self._check("files.sync_folder")
        self._disk.synced(name)

    def replace(self, name: str, data: bytes, *, durable: bool) -> None:
        if durable:
            self.write_atomically(name, data)
        else:
            self._check("files.replace")
            self._write("unsynced file", name, data)

    def _write(self, kind: str, name: str, data: bytes) -> None:
        self._simulation.note(self._host, f"{kind} {name} {len(data)} {zlib.crc32(data):08x}")
        self._disk.mark_unsynced(name, replaced=True)
        self._disk.contents[name] = data
        self._disk.count_change()

    def sync_soon(self, name: str) -> None:
        self._disk.errors.check("files.sync_soon")
        if not self._disk.delays("files.sync_soon") and not self._disk.fault_error("files.sync_soon"):
            self._disk.synced(name)

    def enter(self, folder: str) -> str:
        """Simulates chdir. It changes nothing, because the simulated disk has only one directory."""
        self._check("files.enter")
        return folder

    def read_parts(self, name: str, part_bytes: int) -> Iterator[bytes]:
        self._check("files.read_parts")
        data = self._disk.contents.get(name)
        if data is None:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", name)
        for at in range(0, len(data), part_bytes):
            yield data[at : at + part_bytes]
            self._check("files.read_parts")

    def size_bytes(self, name: str) -> int | None:
        self._check("files.size_bytes")
        data = self._disk.contents.get(name)
        return None if data is None else len(data)

    def truncate(self, name: str, size_bytes: int) -> None:
        self._check("files.truncate")
        self._disk.count_change()
        self._disk.contents[name] = self._disk.contents[name][:size_bytes]
        self._disk.synced(name)

    def rename(self, old: str, new: str) -> None:
        self._check("files.rename")
        self._disk.count_change()
        # A directory is renamed in one step, with all its files.
        names = [name for name in self._disk.contents if name == old or name.startswith(f"{old}/")]
        if not names:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", old)
        for name in names:
            self._rename_file(name, new + name.removeprefix(old))
        self._check("files.sync_folder")

    def _rename_file(self, old: str, new: str) -> None:
        before = self._disk.unsynced.get(old)
        self._disk.synced(old)
        self._disk.synced(new)
        if before is not None:
            self._disk.unsynced[new] = before
        self._disk.contents[new] = self._disk.contents.pop(old)

    def make_folder(self, name: str) -> None:
        """Creates nothing, because a directory is only a prefix of file names on the simulated disk."""
        del name
        self._check("files.make_folder")

    def remove(self, name: str) -> None:
        self._check("files.remove")
        if name in self._disk.contents:
            self._disk.mark_unsynced(name, replaced=True)
            del self._disk.contents[name]
            self._disk.count_change()

    def lock(self, name: str) -> bool:
        self._check("files.lock")
        if name in self._disk.locks:
            return False
        self._disk.locks.add(name)
        return True


class SimAppendFile:
    """A file opened for appending, such as the AOF, on a simulated disk. Implements
    `cluster.node.world.AppendFile`.
    """

    def __init__(
        self, in_background: Callable[[str, Callable[[], None]], None], disk: SimDisk, name: str
    ) -> None:
        disk.check("open_append")
        self._in_background = in_background
        self._disk = disk
        self._name = name
        if name not in disk.contents:
            disk.count_change()
            disk.contents[name] = b""
            disk.synced(name)

    @property
    def size_bytes(self) -> int:
        return len(self._disk.contents.get(self._name, b""))

    def write(self, data: bytes | bytearray) -> None:
        self._disk.check("file.write")
        if self._name not in self._disk.contents:
            return  # An open file that has been removed still takes writes.
        self._disk.mark_unsynced(self._name, replaced=False)
        self._disk.contents[self._name] += data
        self._disk.count_change()

    def sync(self) -> None:
        self._disk.check("file.sync")
        self._sync()

    def _sync(self) -> None:
        self._disk.count_change()
        self._disk.synced(self._name)

    def sync_soon(self, done: Callable[[str], None]) -> None:
        """Starts a background fsync, which covers only the data written before this call."""
        covered = self._disk.contents.get(self._name, b"")

        def end() -> None:
            error = self._disk.fault_error("file.sync_soon")
            if failure := error_text(error) if error else self._disk.errors.reason("file.sync_soon"):
                done(failure)
                return
            now = self._disk.contents.get(self._name, b"")
            if now == covered:
                self._sync()
            elif self._name in self._disk.unsynced:
                self._disk.unsynced[self._name] = covered
            done("")

        self._in_background("file.sync_soon", end)

    def close(self) -> None:
        """Does nothing, because a simulated file holds no descriptor."""
