"""A simulated disk whose files survive a process crash, and whose unsynced data a power cut can lose."""

from __future__ import annotations

import errno
import random
from collections.abc import Callable, Mapping
from typing import Final, Literal

from starling.tools.sim.nodes.filesystem import File, FileSystem, os_error
from starling.tools.sim.nodes.injection import ErrorInjector, injected

DiskFault = Literal["full", "read-only", "fsync-errors", "slow", "hanging-fsync", "hanging"]
DiskCall = Literal["sync", "allocate", "change"]
"""A kind of system call: an fsync, a write that needs space, or any other change."""

_ALL: Final = ("sync", "allocate", "change")
_ERRORS: Final[dict[DiskFault, tuple[int, tuple[DiskCall, ...]]]] = {
    "full": (errno.ENOSPC, ("allocate",)),
    "read-only": (errno.EROFS, _ALL),
    "fsync-errors": (errno.EIO, ("sync",)),
}
_DELAYS: Final[dict[DiskFault, tuple[DiskCall, ...]]] = {
    "slow": ("sync",),
    "hanging-fsync": ("sync",),
    "hanging": _ALL,
}


class SimDisk:
    """The files of one simulated machine, which persist when its node restarts.

    - `changes_left` makes the power fail right after a system call that changes or fsyncs something: the next
      one for 0, the one after that for 1, and so on. None disables this.
    - `errors` injects failures into the machine's system calls, including those that do not touch the disk.
    - `rewrite_ms` is the time that an AOF rewrite takes, as with a large data set.
    - `sync_us` is the time that a thread's fsync takes on the healthy disk.
    - `fault` lasts until it is set to None. A "slow" disk takes `slow_ms` for each fsync, and a "hanging" one
      completes no change. Such a call blocks the whole node, unless a thread or a child makes it.
    """

    def __init__(self, tree: FileSystem | None = None) -> None:
        self.errors = ErrorInjector()
        self.rewrite_ms = self.sync_us = 0
        self.fault: DiskFault | None = None
        self.slow_ms = 500
        self.locks: set[str] = set()
        self.changes_left: int | None = None
        self.power_fails: Callable[[], None] = lambda: None
        self._tree = FileSystem() if tree is None else tree

    @property
    def contents(self) -> FileSystem:
        """Maps each file's path to its data."""
        return self._tree

    @contents.setter
    def contents(self, files: Mapping[str, bytes]) -> None:
        if files is not self._tree:
            self._tree.clear()
            self._tree.update(files)

    def durable(self, name: str) -> bytes | None:
        """Returns a file's data as of the last fsyncs of the file and its directory, or None for no file."""
        file = self._tree.find(name, durable=True)
        return file.durable if isinstance(file, File) else None

    @property
    def unsynced(self) -> dict[str, bytes | None]:
        """Maps each file with unsynced changes to its durable data."""
        names = (*self._tree, *(name for name, _ in self._tree.root.walk(durable=True)))
        return {name: data for name in names if (data := self.durable(name)) != self._tree.get(name)}

    def delays(self, call: DiskCall, waited_ms: int = 0) -> bool:
        """Returns whether a system call is still waiting for the disk after `waited_ms`."""
        if self.fault is None or call not in _DELAYS.get(self.fault, ()):
            return False
        return self.fault != "slow" or waited_ms < self.slow_ms

    def fault_error(self, call: DiskCall) -> Exception | None:
        """Returns the error that `fault` causes in a system call."""
        if self.fault is None:
            return None
        number, calls = _ERRORS.get(self.fault, (0, ()))
        return injected(os_error(number)) if call in calls else None

    def count_change(self) -> None:
        """Counts a completed system call towards `changes_left`."""
        if self.changes_left is not None:
            self.changes_left -= 1
            if self.changes_left < 0:
                self.power_fails()

    def synced(self, name: str) -> None:
        """Makes a file's current data, or its absence, durable."""
        self._tree.sync_path(name)

    def cut_power(self, rng: random.Random) -> None:
        """Loses or damages a random part of what was not fsynced."""
        self._tree.cut_power(rng)
